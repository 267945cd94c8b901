namespace LogCluster.Coordinators.Groups.Modern;

/// <summary>
/// Counts how many members have each item. The order of the changes does not matter, so it is also right after a compacted log.
/// </summary>
internal sealed class Multiset<T>
    where T : notnull
{
    private readonly Dictionary<T, int> _counts = [];

    /// <summary>The distinct items, in no particular order.</summary>
    public IReadOnlyCollection<T> Items => _counts.Keys;

    public int CountOf(T item) => _counts.GetValueOrDefault(item);

    public bool Contains(T item) => _counts.ContainsKey(item);

    public void Replace(IEnumerable<T>? before, IEnumerable<T>? after)
    {
        if (ReferenceEquals(before, after))
            return;
        foreach (var item in after ?? [])
            _counts[item] = CountOf(item) + 1;
        foreach (var item in before ?? [])
        {
            _counts[item]--;
            if (_counts[item] == 0)
                _counts.Remove(item);
        }
    }
}
