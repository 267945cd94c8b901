namespace LogCluster.DeliveryEngine.Routing;

/// <summary>A map from keys to sets, such as the bindings of each queue. Empty sets are not stored. Not thread-safe.</summary>
public sealed class SetsByKey<TKey, TItem>
    where TKey : notnull
{
    private readonly Dictionary<TKey, HashSet<TItem>> _sets = [];

    public IEnumerable<TKey> Keys => _sets.Keys;

    public IReadOnlyCollection<TItem> this[TKey key] => _sets.TryGetValue(key, out var set) ? set : Array.Empty<TItem>();

    public void Add(TKey key, TItem item)
    {
        if (!_sets.TryGetValue(key, out var set))
            _sets[key] = set = [];
        set.Add(item);
    }

    public void Remove(TKey key, TItem item)
    {
        if (!_sets.TryGetValue(key, out var set))
            return;
        set.Remove(item);
        if (set.Count == 0)
            _sets.Remove(key);
    }
}
