using System.Runtime.InteropServices;

namespace LogCluster.Storage.Compaction;

/// <summary>
/// The compaction offset map: a fixed-size hash table from each key to its latest offset. If it fills up, compaction covers a shorter
/// range. It uses native memory that disposal frees immediately, because the garbage collector would retain the tables of several runs. Not
/// thread-safe.
/// </summary>
/// <param name="bytesMax">The memory limit of the table.</param>
/// <param name="recordsMax">
/// An upper bound on the record count, so that a small range needs little memory. Growing the table instead would briefly need twice the
/// memory.
/// </param>
internal sealed unsafe class LatestOffsets(KeyHash hash, long bytesMax, long recordsMax) : ICompactionRule, IDisposable
{
    private const int CapacityMin = 1 << 10;

    /// <summary>The maximum load factor, above which linear probing becomes slow.</summary>
    private const double LoadMax = 0.75;

    private int _capacity = CapacityOf(bytesMax, recordsMax);
    private void* _memory = NativeMemory.AllocZeroed((nuint)CapacityOf(bytesMax, recordsMax), (nuint)sizeof(Entry));
    private int _count;

    /// <summary>The offset up to which the log's keys have been added.</summary>
    public long EndOffset { get; set; }

    private static int CapacityOf(long bytesMax, long recordsMax) =>
        (int)Math.Clamp(Math.Min(bytesMax / sizeof(Entry), (long)(recordsMax / LoadMax) + 1), CapacityMin, Array.MaxLength);

    /// <summary>Records the latest offset of a key; false when the table is full.</summary>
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
    /// Retains each key's latest record, and a tombstone until its delete horizon. Removes records without a key, which predate the topic's
    /// compaction setting.
    /// </summary>
    public bool Keeps(in RecordView record, bool isOver) =>
        !record.Key.IsNull && record.Offset >= OffsetOf(record.Key.Span) && (!record.Value.IsNull || !isOver);

    /// <summary>Returns the key's entry, or the empty slot in which to insert it.</summary>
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

    /// <summary>A hash table slot, which maps a key's hash to its latest offset.</summary>
    /// <param name="NextOffset">The offset of the record plus one; 0 marks an empty entry.</param>
    [StructLayout(LayoutKind.Sequential, Pack = sizeof(long))]
    private readonly record struct Entry(UInt128 Key, long NextOffset);
}
