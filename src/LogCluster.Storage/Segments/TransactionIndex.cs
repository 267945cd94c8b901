using System.Buffers.Binary;
using System.Runtime.InteropServices;

namespace LogCluster.Storage.Segments;

/// <summary>
/// The aborted transactions whose markers are in one segment, by marker offset. The file exists only if there are any, and is written with each new
/// one, or on a full disk when the segment is sealed. One writer (the log, under its lock), any number of readers.
/// </summary>
internal sealed class TransactionIndex(IDisk disk, SegmentFile name, bool exists)
{
    private volatile AbortedTransaction[]? _entries = exists ? null : [];

    /// <summary>The last entries, for which the disk had no room.</summary>
    private volatile int _unwrittenCount;

    public string Path => name.Path;

    /// <summary>The log may add an entry while a reader loads the others.</summary>
    public IReadOnlyList<AbortedTransaction> Entries =>
        _entries ?? (Load() is { } loaded ? Interlocked.CompareExchange(ref _entries, loaded, null) ?? loaded : throw new IOException($"{Path} is damaged"));

    public bool Exists => _entries is null or { Length: > 0 };

    public bool HasUnwritten => _unwrittenCount > 0;

    /// <summary>CRC-32C of the entries as they are in the file.</summary>
    public uint Checksum
    {
        get
        {
            var checksum = 0u;
            Span<byte> bytes = stackalloc byte[AbortedTransaction.EntryBytes];
            foreach (var entry in Entries)
            {
                entry.Write(bytes);
                checksum = Crc32C.Append(checksum, bytes);
            }

            return checksum;
        }
    }

    /// <summary>Null when the file is damaged: an incomplete entry, an unknown version, or offsets that do not ascend.</summary>
    public AbortedTransaction[]? Load()
    {
        if (!disk.FileExists(Path))
            return [];
        var bytes = disk.ReadAllBytes(Path);
        if (bytes.Length % AbortedTransaction.EntryBytes != 0)
            return null;
        var entries = new AbortedTransaction[bytes.Length / AbortedTransaction.EntryBytes];
        for (var i = 0; i < entries.Length; i++)
        {
            if (AbortedTransaction.TryRead(bytes.AsSpan(i * AbortedTransaction.EntryBytes)) is not { } entry)
                return null;
            if (entry.FirstOffset > entry.LastOffset || (i > 0 && entry.LastOffset <= entries[i - 1].LastOffset))
                return null;
            entries[i] = entry;
        }

        return entries;
    }

    /// <summary>The marker is in the log already, so a full disk must not refuse its entry. A start after a crash rebuilds the index of a segment that was not sealed.</summary>
    public void Append(AbortedTransaction transaction)
    {
        AbortedTransaction[] entries = [.. Entries, transaction];
        _unwrittenCount++;
        _entries = entries;
        try
        {
            WritePendingEntries();
        }
        catch (IOException fault) when (DiskFull.Is(fault))
        {
            // The next append tries again, and so does sealing.
        }
    }

    /// <summary>Writes the entries that are only in memory.</summary>
    public void WritePendingEntries()
    {
        if (!HasUnwritten)
            return;
        var from = _entries!.Length - _unwrittenCount;
        var bytes = new byte[_unwrittenCount * AbortedTransaction.EntryBytes];
        for (var i = 0; i < _unwrittenCount; i++)
            _entries[from + i].Write(bytes.AsSpan(i * AbortedTransaction.EntryBytes));
        using (var file = disk.Open(Path, DiskOpen.OpenOrCreate))
            file.Write((long)from * AbortedTransaction.EntryBytes, bytes);
        _unwrittenCount = 0;
    }

    /// <summary>Deletes all entries before they are rebuilt from the log.</summary>
    public void StartEmpty()
    {
        disk.DeleteFile(Path);
        (_entries, _unwrittenCount) = ([], 0);
    }

    /// <summary>
    /// Adds the transactions with offsets from <paramref name="fetchOffset"/> to below <paramref name="endOffset"/>. False when later segments may
    /// have more of them.
    /// </summary>
    public bool Collect(long fetchOffset, long endOffset, List<AbortedTransaction> found)
    {
        foreach (var entry in Entries)
        {
            if (entry.LastOffset >= fetchOffset && entry.FirstOffset < endOffset)
                found.Add(entry);
            if (entry.LastStableOffset >= endOffset)
                return true;
        }

        return false;
    }
}

/// <summary>
/// An aborted transaction of one producer: the offsets of its first record and of its marker, and the last stable offset when the marker was
/// appended. No transaction that ended later can have started below that offset.
/// </summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct AbortedTransaction(long ProducerId, long FirstOffset, long LastOffset, long LastStableOffset)
{
    public const int EntryBytes = 34;
    private const short Version = 0;

    /// <summary>Null for an unknown version.</summary>
    public static AbortedTransaction? TryRead(ReadOnlySpan<byte> entry)
    {
        if (BinaryPrimitives.ReadInt16BigEndian(entry) != Version)
            return null;
        return new AbortedTransaction(
            BinaryPrimitives.ReadInt64BigEndian(entry[2..]),
            BinaryPrimitives.ReadInt64BigEndian(entry[10..]),
            BinaryPrimitives.ReadInt64BigEndian(entry[18..]),
            BinaryPrimitives.ReadInt64BigEndian(entry[26..]));
    }

    internal void Write(Span<byte> entry)
    {
        BinaryPrimitives.WriteInt16BigEndian(entry, Version);
        BinaryPrimitives.WriteInt64BigEndian(entry[2..], ProducerId);
        BinaryPrimitives.WriteInt64BigEndian(entry[10..], FirstOffset);
        BinaryPrimitives.WriteInt64BigEndian(entry[18..], LastOffset);
        BinaryPrimitives.WriteInt64BigEndian(entry[26..], LastStableOffset);
    }
}
