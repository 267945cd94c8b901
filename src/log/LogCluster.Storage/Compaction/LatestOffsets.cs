using System.Runtime.InteropServices;

namespace LogCluster.Storage.Compaction;

/// <summary>
/// The offset of the latest record of each key in a part of a log. Its memory is limited: with more keys, compaction covers a shorter part.
/// Disposing frees the memory at once; the garbage collector would keep the tables of several runs. Not thread-safe.
/// </summary>
/// <param name="bytesMax">For all entries.</param>
/// <param name="recordsMax">
/// The part of the log has no more, so a small one needs little memory. A table that grew would need twice as much for a moment.
/// </param>
internal sealed unsafe class LatestOffsets(KeyHash hash, long bytesMax, long recordsMax) : ICompactionRule, IDisposable
{
    private const int CapacityMin = 1 << 10;

    /// <summary>A table that is fuller than this needs long searches.</summary>
    private const double LoadMax = 0.75;

    private int _capacity = CapacityOf(bytesMax, recordsMax);
    private void* _memory = NativeMemory.AllocZeroed((nuint)CapacityOf(bytesMax, recordsMax), (nuint)sizeof(Entry));
    private int _count;

    /// <summary>Everything below this offset is in the table.</summary>
    public long EndOffset { get; set; }

    private static int CapacityOf(long bytesMax, long recordsMax) =>
        (int)Math.Clamp(Math.Min(bytesMax / sizeof(Entry), (long)(recordsMax / LoadMax) + 1), CapacityMin, Array.MaxLength);

    /// <summary>Notes the latest offset of a key; false when the table is full.</summary>
    public bool TryAdd(ReadOnlySpan<byte> key, long offset)
    {
        Invariant.Check(offset >= 0);
        if (_count >= _capacity * LoadMax)
            return false;
        var hashed = hash.Compute(key);
        ref var entry = ref Find(hashed);
        if (entry.NextOffset == 0)
            _count++;
        entry = new Entry(hashed, offset + 1);
        return true;
    }

    /// <summary>Returns the latest offset of a key; -1 for a key that has no record in this part of the log.</summary>
    public long OffsetOf(ReadOnlySpan<byte> key) => Find(hash.Compute(key)).NextOffset - 1;

    /// <summary>
    /// The latest record of a key remains, and a tombstone until its horizon. Records without a key are from before the topic was
    /// compacted.
    /// </summary>
    public bool Keeps(in RecordView record, bool isOver) =>
        !record.Key.IsNull && record.Offset >= OffsetOf(record.Key.Span) && (!record.Value.IsNull || !isOver);

    /// <summary>The entry of the key, or the empty one where it belongs.</summary>
    private ref Entry Find(UInt128 key)
    {
        Invariant.Check(_count < _capacity);
        var entries = new Span<Entry>(_memory, _capacity);
        var at = (int)((ulong)key % (ulong)entries.Length);
        while (entries[at].NextOffset != 0 && entries[at].Key != key)
            at = at + 1 == entries.Length ? 0 : at + 1;
        return ref entries[at];
    }

    public void Dispose()
    {
        NativeMemory.Free(_memory);
        _memory = null;
        _capacity = 0;
    }

    /// <param name="NextOffset">The offset of the record plus one; 0 marks an empty entry.</param>
    [StructLayout(LayoutKind.Sequential, Pack = sizeof(long))]
    private readonly record struct Entry(UInt128 Key, long NextOffset);
}
