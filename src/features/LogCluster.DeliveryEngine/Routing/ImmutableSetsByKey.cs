using System.Collections.Immutable;

namespace LogCluster.DeliveryEngine.Routing;

/// <summary>An immutable map from keys to sorted sets, such as the bindings of a direct exchange. Empty sets are not stored.</summary>
public sealed class ImmutableSetsByKey<TKey, TItem>
    where TKey : notnull
{
    private readonly ImmutableSortedSet<TItem> _none;
    private readonly ImmutableDictionary<TKey, ImmutableSortedSet<TItem>> _sets;

    public ImmutableSetsByKey(IComparer<TItem> order)
        : this(ImmutableSortedSet.Create(order), ImmutableDictionary<TKey, ImmutableSortedSet<TItem>>.Empty) { }

    private ImmutableSetsByKey(ImmutableSortedSet<TItem> none, ImmutableDictionary<TKey, ImmutableSortedSet<TItem>> sets) =>
        (_none, _sets) = (none, sets);

    public ImmutableSortedSet<TItem> this[TKey key] => _sets.TryGetValue(key, out var set) ? set : _none;

    public ImmutableSetsByKey<TKey, TItem> With(TKey key, TItem item) => new(_none, _sets.SetItem(key, this[key].Add(item)));

    public ImmutableSetsByKey<TKey, TItem> Without(TKey key, TItem item) =>
        new(_none, this[key].Remove(item) is { IsEmpty: false } rest ? _sets.SetItem(key, rest) : _sets.Remove(key));
}
