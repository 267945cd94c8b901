namespace LogCluster.Core.Buffers;

/// <summary>A least recently used (LRU) cache whose values are charged to a memory budget. Thread-safe.</summary>
/// <param name="limitBytes">The maximum cache size. It shrinks in proportion to the budget's current limit.</param>
public sealed class BudgetedCache<TKey, TValue>(MemoryBudget budget, long limitBytes, TimeProvider time)
    where TKey : notnull
    where TValue : class
{
    /// <summary>The memory overhead of one entry, excluding its value.</summary>
    private const int EntryBytes = 200;

    private readonly Lock _lock = new();
    private readonly LinkedList<Entry> _byUse = [];
    private readonly Dictionary<TKey, LinkedListNode<Entry>> _byKey = [];
    private readonly MemoryCharge _charge = new(budget);

    public long LimitBytes => limitBytes;

    public int Count => _byUse.Count;

    public TValue? Find(TKey key)
    {
        lock (_lock)
        {
            if (!_byKey.TryGetValue(key, out var link))
                return null;
            _byUse.Remove(link);
            _byUse.AddLast(link);
            link.Value.UsedAt = time.GetTimestamp();
            return link.Value.Value;
        }
    }

    /// <summary>Adds or replaces the value of a key.</summary>
    public void Set(TKey key, TValue value, long sizeBytes)
    {
        lock (_lock)
        {
            Remove(key);
            var entry = new Entry(key, value, EntryBytes + sizeBytes) { UsedAt = time.GetTimestamp() };
            _byKey.Add(key, _byUse.AddLast(entry));
            _charge.Set(_charge.Bytes + entry.SizeBytes);
            var currentLimitBytes = (double)budget.CurrentLimitBytes / budget.LimitBytes * limitBytes;
            while (_charge.Bytes > (Count > 1 ? currentLimitBytes : limitBytes))
                Remove(_byUse.First!.Value.Key);
        }
    }

    public void Remove(TKey key)
    {
        lock (_lock)
        {
            if (!_byKey.Remove(key, out var link))
                return;
            _byUse.Remove(link);
            _charge.Set(_charge.Bytes - link.Value.SizeBytes);
        }
    }

    /// <summary>Removes the values that have not been used for <c>idleTime</c>.</summary>
    public void RemoveIdle(TimeSpan idleTime)
    {
        lock (_lock)
        {
            while (_byUse.First?.Value is { } oldest && time.GetElapsedTime(oldest.UsedAt) >= idleTime)
                Remove(oldest.Key);
        }
    }

    private sealed record Entry(TKey Key, TValue Value, long SizeBytes)
    {
        public long UsedAt { get; set; }
    }
}
