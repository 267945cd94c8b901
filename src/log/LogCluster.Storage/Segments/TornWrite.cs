using System.Buffers.Binary;

namespace LogCluster.Storage.Segments;

/// <summary>
/// Distinguishes a write that a crash interrupted from the corruption of a complete write. The recovery point alone cannot, because its
/// checkpoint lags behind the flushes.
/// <para>
/// A crash leaves only two traces: the file ends inside a batch, or sectors that never reached the disk read as zeros. An invalid batch
/// without either trace was therefore written completely. Records may contain zeros too, so zeros count only if the checksum does not
/// show that the batch is complete.
/// </para>
/// </summary>
internal static class TornWrite
{
    private const int SectorBytes = 512;

    /// <summary>Returns whether a crash explains the invalid batch at a position.</summary>
    /// <param name="offset">The base offset that the batch should have.</param>
    /// <param name="soundPosition">The position of the next valid batch; -1 if there is none.</param>
    /// <param name="mayLackSectors">False after a clean shutdown, which flushed every write.</param>
    public static bool IsAt(IDiskFile file, int position, int fileBytes, long offset, int soundPosition, bool mayLackSectors)
    {
        Span<byte> bytes = stackalloc byte[RecordBatchLayout.HeaderSizeBytes];
        if (fileBytes - position < bytes.Length)
            return true;
        file.Read(position, bytes);
        var isReadable = RecordBatchHeader.TryRead(bytes, out var header) == BatchReadStatus.Complete;
        var stored = BinaryPrimitives.ReadUInt32BigEndian(bytes[RecordBatchLayout.CrcAt..]);
        var from = position + RecordBatchLayout.CrcCoveredFrom;
        if (isReadable && header.SizeBytes > fileBytes - position)
            return !HasOnlyWrongLength();

        var hasOwnOffset = BinaryPrimitives.ReadInt64BigEndian(bytes) == offset;
        // These bytes never were a batch of this log, and they hide none.
        if (!isReadable && !hasOwnOffset && soundPosition < 0)
            return true;
        var end = position + (isReadable ? header.SizeBytes : bytes.Length);
        // A batch after an offset gap is invalid if the next batch has lost its base offset.
        return mayLackSectors
            && (
                (StartsWithLostSector(file, position, fileBytes) && !(hasOwnOffset && BytesLeftInSector(position) <= sizeof(long)))
                || (HasLostSector(file, position + BytesLeftInSector(position), end) && !IsComplete())
                || (soundPosition == position && StartsWithLostSector(file, end, fileBytes))
            );

        // No checksum covers the length. If only the length is wrong, the checksum matches the bytes up to the next batch.
        bool HasOnlyWrongLength() => file.ChecksumOf(from, soundPosition > from ? soundPosition : fileBytes) == stored;

        bool IsComplete()
        {
            var computed = file.ChecksumOf(from, end);
            if (computed == stored || HasOnlyWrongLength())
                return true;
            // A lost sector rarely looks like a flipped bit. The usual trace of a crash, a file that ends in zeros, is exempt from that
            // risk.
            var endsInZeros = soundPosition < 0 && HasLostSector(file, (end - 1) / SectorBytes * SectorBytes, end);
            return !endsInZeros && Crc32C.FindFlippedBit(stored, computed, end - from) is not null;
        }
    }

    /// <summary>Checks only a batch header's part of its first sector, because a later write may have filled the rest.</summary>
    private static bool StartsWithLostSector(IDiskFile file, int position, int fileBytes) =>
        HasLostSector(
            file,
            position,
            Math.Min(fileBytes, position + Math.Min(BytesLeftInSector(position), RecordBatchLayout.HeaderSizeBytes))
        );

    /// <summary>Returns whether any sector's part of a byte range contains only zeros.</summary>
    private static bool HasLostSector(IDiskFile file, int from, int to)
    {
        Span<byte> sector = stackalloc byte[SectorBytes];
        for (var at = from; at < to; at += BytesLeftInSector(at))
        {
            var part = sector[..Math.Min(BytesLeftInSector(at), to - at)];
            if (!part[..file.Read(at, part)].ContainsAnyExcept((byte)0))
                return true;
        }

        return false;
    }

    private static int BytesLeftInSector(int position) => SectorBytes - (position % SectorBytes);
}
