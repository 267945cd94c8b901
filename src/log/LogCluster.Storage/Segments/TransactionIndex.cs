using System.Buffers.Binary;
using System.Runtime.InteropServices;

namespace LogCluster.Storage.Segments;

/// <summary>
/// The aborted transactions whose markers are in one segment, by marker offset. The file exists only if there are any, and is written with
/// each new one, or on a full disk when the segment is sealed. One writer (the log, under its lock), any number of readers.
/// </summary>
internal sealed class TransactionIndex(IDisk disk, SegmentFile name, bool exists)
{
    /// <summary>The entries in memory; null until the file is read.</summary>
    private volatile Content? _content = exists ? null : Content.Empty;

    /// <summary>The number of trailing entries that are not yet written to the file.</summary>
    private volatile int _unwrittenCount;

    public string Path => name.Path;

    /// <summary>A snapshot of the entries, which later additions do not change.</summary>
    public ArraySegment<AbortedTransaction> Entries => Current.Entries;

    public bool Exists => _content is not { Entries.Count: 0 };

    public bool HasUnwritten => _unwrittenCount > 0;

    /// <summary>CRC-32C of the entries as they are in the file.</summary>
    public uint Checksum => Current.Checksum;

    private Content Current
    {
        get
        {
            if (_content is { } known)
                return known;
            var entries = Load() ?? throw new IOException($"{Path} is damaged");
            var loaded = new Content(entries, entries.Aggregate(0u, Content.ChecksumWith));
            // The log may add an entry while a reader loads the others.
            return Interlocked.CompareExchange(ref _content, loaded, null) ?? loaded;
        }
    }

    /// <summary>
    /// Reads the entries from the file. Null when the file is damaged: an incomplete entry, an unknown version, or offsets that do not
    /// ascend.
    /// </summary>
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

    /// <summary>Adds an entry in memory. The caller then writes it, or seals the segment.</summary>
    public void Add(AbortedTransaction transaction)
    {
        var content = Current.With(transaction);
        _unwrittenCount++;
        _content = content;
    }

    /// <summary>
    /// Writes the pending entries, and tolerates a full disk because their markers are already in the log. Crash recovery rebuilds the
    /// index of an unsealed segment.
    /// </summary>
    public void WriteUnlessFull()
    {
        try
        {
            WritePendingEntries();
        }
        catch (IOException fault) when (DiskFull.Is(fault))
        {
            // The write is retried with the next entry, and on sealing.
        }
    }

    /// <summary>Writes the entries that are only in memory.</summary>
    public void WritePendingEntries()
    {
        if (!HasUnwritten)
            return;
        var entries = Entries;
        var from = entries.Count - _unwrittenCount;
        using (var file = from == 0 ? disk.Recreate(Path) : disk.Open(Path, DiskOpen.OpenOrCreate))
            file.Write((long)from * AbortedTransaction.EntryBytes, BytesOf(entries[from..]));
        _unwrittenCount = 0;
    }

    public static byte[] BytesOf(ReadOnlySpan<AbortedTransaction> entries)
    {
        var bytes = new byte[entries.Length * AbortedTransaction.EntryBytes];
        for (var i = 0; i < entries.Length; i++)
            entries[i].Write(bytes.AsSpan(i * AbortedTransaction.EntryBytes));
        return bytes;
    }

    /// <summary>Empties the index in memory only. The file stays until <see cref="FinishRebuild"/>, so a crash loses no entry.</summary>
    public void StartRebuild() => (_content, _unwrittenCount) = (Content.Empty, 0);

    /// <summary>Atomically replaces the file with the rebuilt entries, unless they equal <paramref name="stored"/>.</summary>
    /// <param name="kept">Stored entries that take precedence over the rebuilt ones.</param>
    public void FinishRebuild(AbortedTransaction[] stored, IEnumerable<AbortedTransaction> kept)
    {
        var merged = kept.UnionBy(Entries, entry => entry.LastOffset).OrderBy(entry => entry.LastOffset).ToList();
        StartRebuild();
        merged.ForEach(Add);
        if (Entries.Count == 0)
            disk.DeleteFile(Path);
        else if (!Entries.SequenceEqual(stored))
            disk.ReplaceFile(Path, BytesOf(Entries));
        _unwrittenCount = 0;
    }

    /// <summary>Returns whether the index has an entry for the abort marker at this offset.</summary>
    public bool Contains(long markerOffset) => Entries.AsSpan().BinarySearch(new MarkerOffset(markerOffset)) >= 0;

    /// <summary>Atomically inserts lost entries into the index of a sealed segment, which readers may be using.</summary>
    public void Restore(IEnumerable<AbortedTransaction> lost)
    {
        AbortedTransaction[] merged = [.. Entries.UnionBy(lost, entry => entry.LastOffset).OrderBy(entry => entry.LastOffset)];
        disk.ReplaceFile(Path, BytesOf(merged));
        (_content, _unwrittenCount) = (new(merged, merged.Aggregate(0u, Content.ChecksumWith)), 0);
    }

    /// <summary>Deletes all entries before they are rebuilt from the log.</summary>
    public void StartEmpty()
    {
        disk.DeleteFile(Path);
        (_content, _unwrittenCount) = (Content.Empty, 0);
    }

    /// <summary>
    /// Collects the aborted transactions that overlap the range from <paramref name="fetchOffset"/> to <paramref name="endOffset"/>,
    /// exclusive. Returns false if later segments must also be searched.
    /// </summary>
    public bool Collect(long fetchOffset, long endOffset, List<AbortedTransaction> found)
    {
        var entries = Entries.AsSpan();
        var at = entries.BinarySearch(new MarkerOffset(fetchOffset));
        foreach (var entry in entries[(at < 0 ? ~at : at)..])
        {
            if (entry.FirstOffset < endOffset)
                found.Add(entry);
            if (entry.LastStableOffset >= endOffset)
                return true;
        }

        return false;
    }

    /// <summary>
    /// An immutable snapshot of the entries and their checksum. A later snapshot may share the array, but only appends to it.
    /// </summary>
    private sealed record Content(ArraySegment<AbortedTransaction> Entries, uint Checksum)
    {
        public static Content Empty { get; } = new(ArraySegment<AbortedTransaction>.Empty, 0);

        public Content With(AbortedTransaction entry)
        {
            var array = Entries.Array!;
            if (Entries.Count == array.Length)
                Array.Resize(ref array, Math.Max(4, array.Length * 2));
            array[Entries.Count] = entry;
            return new(new(array, 0, Entries.Count + 1), ChecksumWith(Checksum, entry));
        }

        public static uint ChecksumWith(uint checksum, AbortedTransaction entry)
        {
            Span<byte> bytes = stackalloc byte[AbortedTransaction.EntryBytes];
            entry.Write(bytes);
            return Crc32C.Append(checksum, bytes);
        }
    }

    private readonly struct MarkerOffset(long offset) : IComparable<AbortedTransaction>
    {
        public int CompareTo(AbortedTransaction other) => offset.CompareTo(other.LastOffset);
    }
}

/// <summary>
/// An aborted transaction of one producer: the offsets of its first record and of its marker, and the last stable offset when the marker
/// was appended. No transaction that ended later can have started below that offset.
/// </summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct AbortedTransaction(long ProducerId, long FirstOffset, long LastOffset, long LastStableOffset)
{
    public const int EntryBytes = 34;
    private const short Version = 0;

    /// <summary>Decodes one entry; null for an unknown version.</summary>
    public static AbortedTransaction? TryRead(ReadOnlySpan<byte> entry)
    {
        if (BinaryPrimitives.ReadInt16BigEndian(entry) != Version)
            return null;
        return new AbortedTransaction(
            BinaryPrimitives.ReadInt64BigEndian(entry[2..]),
            BinaryPrimitives.ReadInt64BigEndian(entry[10..]),
            BinaryPrimitives.ReadInt64BigEndian(entry[18..]),
            BinaryPrimitives.ReadInt64BigEndian(entry[26..])
        );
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
