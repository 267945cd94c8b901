using System.Buffers.Binary;

namespace LogCluster.Storage.Segments;

/// <summary>
/// Finds message sets of magic 0 and 1 in logs that Kafka has written. Its compaction keeps them while their keys do not change, and this
/// program cannot read them. They are sound records, so a node must neither report them as damaged nor truncate or replace them.
/// </summary>
public static class OldMessageSets
{
    /// <summary>The position of the checksum in both old formats. It covers everything from the magic on.</summary>
    private const int ChecksumAt = 12;

    /// <summary>The reversed polynomial of CRC-32, which newer batches do not use.</summary>
    private const uint Polynomial = 0xEDB88320;

    /// <summary>
    /// The name of the file at the start of the log if it begins with an old message set; otherwise null. Newer batches come later.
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
                // A read of its records reports that.
                return null;
            }
        }

        return null;
    }

    /// <summary>
    /// True if a message set of an old format begins at this position. False also for a newer batch whose magic a disk has changed: then
    /// the checksum of the old formats is wrong.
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

    /// <summary>Slow, but hardly ever needed.</summary>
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
