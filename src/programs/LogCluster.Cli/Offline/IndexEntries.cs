using System.Buffers.Binary;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Segments;

namespace LogCluster.Cli.Offline;

/// <summary>
/// Reads index file entries without validating them. An active segment's index is padded with zeros, which mark the end of its entries.
/// </summary>
internal static class IndexEntries
{
    public const int OffsetEntryBytes = 8;
    public const int TimeEntryBytes = 12;

    /// <summary>Reads the (offset, position) entries of an offset index, ignoring an incomplete final entry.</summary>
    public static IEnumerable<(long Offset, int Position)> Offsets(byte[] file, long baseOffset)
    {
        for (var at = 0; at + OffsetEntryBytes <= UsedBytes(file, OffsetEntryBytes); at += OffsetEntryBytes)
            yield return (
                baseOffset + BinaryPrimitives.ReadInt32BigEndian(file.AsSpan(at)),
                BinaryPrimitives.ReadInt32BigEndian(file.AsSpan(at + sizeof(int)))
            );
    }

    public static IEnumerable<TimestampOffset> Times(byte[] file, long baseOffset)
    {
        for (var at = 0; at + TimeEntryBytes <= UsedBytes(file, TimeEntryBytes); at += TimeEntryBytes)
        {
            yield return new TimestampOffset(
                BinaryPrimitives.ReadInt64BigEndian(file.AsSpan(at)),
                baseOffset + BinaryPrimitives.ReadInt32BigEndian(file.AsSpan(at + sizeof(long)))
            );
        }
    }

    /// <summary>Reads a transaction index. An entry of an unknown version is null.</summary>
    public static IEnumerable<AbortedTransaction?> Transactions(byte[] file)
    {
        for (var at = 0; at + AbortedTransaction.EntryBytes <= file.Length; at += AbortedTransaction.EntryBytes)
            yield return AbortedTransaction.TryRead(file.AsSpan(at, AbortedTransaction.EntryBytes));
    }

    /// <summary>Reads the aborted transactions of a segment; null if their index is missing or damaged.</summary>
    public static IReadOnlyList<AbortedTransaction>? TransactionsOf(string segment)
    {
        var path = Path.ChangeExtension(segment, SegmentFile.TransactionIndex);
        if (!File.Exists(path))
            return null;
        var bytes = PosixDisk.Instance.ReadAllBytes(path);
        var entries = Transactions(bytes).OfType<AbortedTransaction>().ToList();
        return entries.Count * AbortedTransaction.EntryBytes == bytes.Length ? entries : null;
    }

    /// <summary>Returns the length of an index file in bytes, excluding its trailing zero padding.</summary>
    public static int UsedBytes(ReadOnlySpan<byte> file, int entryBytes)
    {
        var used = file.LastIndexOfAnyExcept((byte)0) + 1;
        return Math.Min(file.Length, (used + entryBytes - 1) / entryBytes * entryBytes);
    }
}
