using System.Collections.Immutable;

namespace LogCluster.DeliveryEngine.Routing;

/// <summary>
/// Indexes the bindings of a headers exchange. A match-any binding is indexed under each condition. A match-all binding is indexed under
/// its rarest condition, and evaluated when a message meets that condition. Immutable.
/// </summary>
public sealed class HeaderIndex<TBinding>
    where TBinding : notnull
{
    /// <summary>The condition that every message meets.</summary>
    private static readonly HeaderCondition Always = new(Name: null, Value: null);

    private readonly ImmutableSetsByKey<HeaderCondition, TBinding> _filed;
    private readonly ImmutableDictionary<TBinding, HeaderCondition[]> _required;

    /// <summary>Creates an empty index.</summary>
    /// <param name="order">The order in which the bindings of one condition match.</param>
    public HeaderIndex(IComparer<TBinding> order)
        : this(new(order), ImmutableDictionary<TBinding, HeaderCondition[]>.Empty) { }

    private HeaderIndex(ImmutableSetsByKey<HeaderCondition, TBinding> filed, ImmutableDictionary<TBinding, HeaderCondition[]> required) =>
        (_filed, _required) = (filed, required);

    public HeaderIndex<TBinding> With(HeaderCondition[] conditions, bool needsAll, TBinding binding) =>
        needsAll
            ? new(
                _filed.With(conditions.DefaultIfEmpty(Always).MinBy(condition => _filed[condition].Count), binding),
                _required.Add(binding, conditions)
            )
            : new(conditions.Aggregate(_filed, (filed, condition) => filed.With(condition, binding)), _required);

    /// <summary>Removes a binding that was added with these conditions.</summary>
    public HeaderIndex<TBinding> Without(HeaderCondition[] conditions, TBinding binding) =>
        new(
            conditions.Append(Always).Aggregate(_filed, (filed, condition) => filed.Without(condition, binding)),
            _required.Remove(binding)
        );

    /// <summary>Adds the bindings that match these headers, possibly with duplicates. Stops at the work limit.</summary>
    public void Match(IEnumerable<(string Name, string? Value)> headers, List<TBinding> matches, RoutingWork work)
    {
        HashSet<HeaderCondition> met = [Always];
        foreach (var (name, value) in headers)
            met.UnionWith([new(name, null), new(name, value)]);
        foreach (var binding in met.SelectMany(condition => _filed[condition]))
        {
            var required = _required.GetValueOrDefault(binding, []);
            if (!work.TrySpend(1))
                return;
            if (
                required.All(condition =>
                    work.TryRead((condition.Name?.Length ?? 0) + (condition.Value?.Length ?? 0)) && met.Contains(condition)
                )
            )
                matches.Add(binding);
        }
    }
}

/// <summary>A binding condition that requires a message header with a given value.</summary>
/// <param name="Value">The required value, or null if the header only has to be present.</param>
public readonly record struct HeaderCondition(string? Name, string? Value);
