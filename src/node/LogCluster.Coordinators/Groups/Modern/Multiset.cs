namespace LogCluster.Coordinators.Groups.Modern;

/// <summary>
/// Counts how many members have each item. The result is independent of the order of changes, so replaying a compacted log gives correct
/// counts.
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
