using System.Runtime.InteropServices;

namespace LogCluster.DeliveryEngine.Store;

/// <summary>A key of a <see cref="SortedTree"/> with its value, or with null for a tombstone.</summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct StoreEntry(StoreKey Key, ReadOnlyMemory<byte>? Value)
{
    public int SizeBytes => (2 * sizeof(long)) + (Value?.Length ?? 0);

    /// <summary>Merges sorted sequences. For duplicate keys, the entry from the first (newest) sequence wins.</summary>
    public static IEnumerable<StoreEntry> Merge(IEnumerable<IEnumerable<StoreEntry>> newestFirst)
    {
        var heads = new PriorityQueue<IEnumerator<StoreEntry>, (StoreKey Key, int Age)>();
        foreach (var (age, entries) in newestFirst.Index())
            Advance(entries.GetEnumerator(), age);
        StoreKey? last = null;
        while (heads.TryDequeue(out var entries, out var head))
        {
            if (head.Key != last)
                yield return entries.Current;
            last = head.Key;
            Advance(entries, head.Age);
        }

        void Advance(IEnumerator<StoreEntry> entries, int age)
        {
            if (entries.MoveNext())
                heads.Enqueue(entries, (entries.Current.Key, age));
        }
    }

    /// <summary>Splits entries into chunks of about <c>partBytes</c>. The last entry of a chunk may exceed that size.</summary>
    public static IEnumerable<List<StoreEntry>> Split(IEnumerable<StoreEntry> entries, int partBytes)
    {
        var part = new List<StoreEntry>();
        var bytes = 0;
        foreach (var entry in entries)
        {
            part.Add(entry);
            bytes += entry.SizeBytes;
            if (bytes < partBytes)
                continue;
            yield return part;
            part = [];
            bytes = 0;
        }

        if (part.Count > 0)
            yield return part;
    }
}

/// <summary>A key of a tree. It sorts by its high half first. The low half stays below <see cref="long.MaxValue"/>.</summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct StoreKey(long High, long Low) : IComparable<StoreKey>
{
    public static StoreKey Min => new(long.MinValue, long.MinValue);

    public static StoreKey Max => new(long.MaxValue, long.MaxValue);

    /// <summary>
    /// Returns the next higher key. This is a method because a property would make the generated <c>ToString</c> recurse infinitely.
    /// </summary>
    public StoreKey Next() => new(High, Low + 1);

    public int CompareTo(StoreKey other) => High != other.High ? High.CompareTo(other.High) : Low.CompareTo(other.Low);

    public static bool operator <(StoreKey left, StoreKey right) => left.CompareTo(right) < 0;

    public static bool operator >(StoreKey left, StoreKey right) => left.CompareTo(right) > 0;

    public static bool operator <=(StoreKey left, StoreKey right) => left.CompareTo(right) <= 0;

    public static bool operator >=(StoreKey left, StoreKey right) => left.CompareTo(right) >= 0;
}
