using System.Buffers.Binary;

namespace LogCluster.Storage.Segments;

/// <summary>
/// Detects legacy message sets (magic 0 and 1) in logs from Kafka, whose compaction retains them until their keys are overwritten.
/// LogCluster cannot read them. They are valid records, so a node must not report them as corrupt, truncate them or replace them.
/// </summary>
public static class OldMessageSets
{
    /// <summary>The position of the checksum in both old formats. It covers everything from the magic on.</summary>
    private const int ChecksumAt = 12;

    /// <summary>The reversed polynomial of CRC-32, which newer batches do not use.</summary>
    private const uint Polynomial = 0xEDB88320;

    /// <summary>
    /// Returns the name of the first non-empty segment if it starts with a legacy message set; otherwise null. Legacy messages precede
    /// newer batches.
    /// </summary>
    /// <param name="names">The files of the partition, in order.</param>
    public static string? Find(IDisk disk, string directory, IEnumerable<string> names)
    {
        foreach (
            var name in names.Where(name =>
                name.EndsWith(SegmentFile.Log, StringComparison.Ordinal)
                || name.EndsWith(SegmentFile.Log + SegmentFile.Swap, StringComparison.Ordinal)
            )
        )
        {
            try
            {
                using var file = disk.Open(Path.Combine(directory, name), DiskOpen.ReadOnly);
                if (file.Length > 0)
                    return IsAt(file, 0) ? name : null;
            }
            catch (IOException)
            {
                // The error is reported when the records are read.
                return null;
            }
        }

        return null;
    }

    /// <summary>
    /// Returns whether a legacy message set starts at this position. The legacy checksum excludes newer batches with a corrupt magic byte.
    /// </summary>
    public static bool IsAt(IDiskFile file, long position)
    {
        Span<byte> start = stackalloc byte[RecordBatchLayout.MagicAt + 1];
        if (file.Read(position, start) < start.Length || RecordBatchHeader.TryRead(start, out _) != BatchReadStatus.UnsupportedMagic)
            return false;
        var covered =
            RecordBatchLayout.LogOverheadBytes
            + BinaryPrimitives.ReadInt32BigEndian(start[RecordBatchLayout.BatchLengthAt..])
            - RecordBatchLayout.MagicAt;
        if (covered > file.Length - position - RecordBatchLayout.MagicAt)
            return false;
        var message = new byte[covered];
        return file.Read(position + RecordBatchLayout.MagicAt, message) == covered
            && Checksum(message) == BinaryPrimitives.ReadUInt32BigEndian(start[ChecksumAt..]);
    }

    /// <summary>Computes a CRC-32 bit by bit, which is slow but rarely needed.</summary>
    private static uint Checksum(ReadOnlySpan<byte> message)
    {
        var rest = uint.MaxValue;
        foreach (var value in message)
        {
            rest ^= value;
            for (var bit = 0; bit < 8; bit++)
                rest = (rest >> 1) ^ ((rest & 1) * Polynomial);
        }

        return ~rest;
    }
}
