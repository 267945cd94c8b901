using System.Collections;
using System.Runtime.InteropServices;

namespace LogCluster.Storage.Compaction;

/// <summary>
/// The compaction offset map: a hash table with linear probing from each key to its latest offset. If it reaches its memory limit,
/// compaction covers a shorter range. Not thread-safe.
/// <para>
/// Most of the cost of a lookup is a cache miss, so two measures avoid those. The table starts small and doubles in place, so that its size
/// follows the number of keys. And adding a key marks its previous offset in a bitmap, so that rewriting the dirty range needs no lookups.
/// </para>
/// <para>
/// The table is native memory that disposal frees immediately, because the garbage collector would retain the tables of several runs. It is
/// allocated at its largest size, but the operating system provides only the pages that are used.
/// </para>
/// </summary>
internal sealed unsafe class LatestOffsets : ICompactionRule, IDisposable
{
    private const int CapacityMin = 1 << 10;

    /// <summary>The maximum load factor, above which linear probing becomes slow.</summary>
    private const double LoadMax = 0.75;

    /// <summary>The bitmap gets at most one part in so many of the memory. Offsets beyond its end are looked up by key.</summary>
    private const int BitmapMemoryShare = 16;

    private readonly KeyHash _hash;
    private readonly long _firstOffset;
    private readonly int _capacityMax;

    /// <summary>One bit for each offset from <see cref="_firstOffset"/>, which is set if a later record has the same key.</summary>
    private readonly BitArray _superseded;

    private void* _memory;
    private int _capacity;
    private int _count;

    /// <param name="bytesMax">The memory limit of the table and the bitmap together.</param>
    public LatestOffsets(KeyHash hash, long bytesMax, CompactionRange range)
    {
        (_hash, _firstOffset, EndOffset) = (hash, range.FirstDirtyOffset, range.FirstDirtyOffset);
        var recordsMax = range.EndOffset - range.FirstDirtyOffset;
        _superseded = new((int)Math.Clamp(Math.Min(recordsMax, bytesMax / BitmapMemoryShare * 8), 0, Array.MaxLength));
        var affordable = (bytesMax - (_superseded.Length / 8)) / sizeof(Entry);
        // Halving rounds down by less than 1 in CapacityMin, so a small range requests slightly more than it needs.
        _capacity = (int)Math.Clamp(Math.Min(affordable, (long)(recordsMax / LoadMax) * 2), CapacityMin, Array.MaxLength);
        var doublings = int.Log2(_capacity / CapacityMin);
        _capacity >>= doublings;
        _capacityMax = _capacity << doublings;
        _memory = NativeMemory.Alloc((nuint)_capacityMax, (nuint)sizeof(Entry));
        Entries.Clear();
    }

    /// <summary>The offset up to which the log's keys have been added.</summary>
    public long EndOffset { get; set; }

    private Span<Entry> Entries => new(_memory, _capacity);

    /// <summary>Records the latest offset of a key; false when the table is full. Offsets must ascend.</summary>
    public bool TryAdd(ReadOnlySpan<byte> key, long offset)
    {
        if (_count >= _capacity * LoadMax)
        {
            if (_capacity == _capacityMax)
                return false;
            Grow();
        }

        var hashed = _hash.Compute(key);
        ref var entry = ref Find(hashed);
        Invariant.Check(offset >= _firstOffset && offset >= entry.NextOffset);
        if (entry.IsEmpty)
            _count++;
        else if (BitOf(entry.NextOffset - 1) is { } bit)
            _superseded[bit] = true;
        entry = new Entry(hashed, offset + 1);
        return true;
    }

    /// <summary>
    /// Retains each key's latest record, and a tombstone until its delete horizon. Removes records without a key, which predate the topic's
    /// compaction setting.
    /// </summary>
    public bool Keeps(in RecordView record, bool isOver) =>
        !record.Key.IsNull && !IsSuperseded(record) && (!record.Value.IsNull || !isOver);

    public int CountRemoved(in RecordBatchHeader batch)
    {
        if (
            batch.IsControl
            || batch.LastOffset >= EndOffset
            || (BitOf(batch.BaseOffset), BitOf(batch.LastOffset)) is not ({ } first, { } last)
        )
            return 0;
        var count = 0;
        for (var bit = first; bit <= last; bit++)
            count += _superseded[bit] ? 1 : 0;
        return count;
    }

    private bool IsSuperseded(in RecordView record) =>
        BitOf(record.Offset) is { } bit ? _superseded[bit] : record.Offset < Find(_hash.Compute(record.Key.Span)).NextOffset - 1;

    private int? BitOf(long offset) => offset - _firstOffset is >= 0 and var bit && bit < _superseded.Length ? (int)bit : null;

    /// <summary>Returns the key's entry, or the empty slot in which to insert it.</summary>
    private ref Entry Find(UInt128 key)
    {
        Invariant.Check(_count < _capacity);
        var entries = Entries;
        var at = (int)((ulong)key % (ulong)entries.Length);
        while (!entries[at].IsEmpty && entries[at].Key != key)
            at = at + 1 == entries.Length ? 0 : at + 1;
        return ref entries[at];
    }

    /// <summary>
    /// Doubles the table without a second copy. A key's home slot either stays or moves up by the old capacity, so each entry is reinserted
    /// in slot order. An entry that had wrapped around the old end can land just behind that end, in a run whose start is vacated later.
    /// Reinsertion therefore continues up to the first empty slot of the new half.
    /// </summary>
    private void Grow()
    {
        var oldCapacity = _capacity;
        _capacity *= 2;
        var entries = Entries;
        entries[oldCapacity..].Clear();
        for (var at = 0; at < oldCapacity || (at < entries.Length && !entries[at].IsEmpty); at++)
        {
            if (entries[at] is { IsEmpty: false } entry)
            {
                entries[at] = default;
                Find(entry.Key) = entry;
            }
        }
    }

    public void Dispose()
    {
        NativeMemory.Free(_memory);
        _memory = null;
        _capacity = 0;
    }

    /// <summary>A hash table slot, which maps a key's hash to its latest offset.</summary>
    /// <param name="NextOffset">The offset of the record plus one; 0 marks an empty entry.</param>
    [StructLayout(LayoutKind.Sequential, Pack = sizeof(long))]
    private readonly record struct Entry(UInt128 Key, long NextOffset)
    {
        public bool IsEmpty => NextOffset == 0;
    }
}
