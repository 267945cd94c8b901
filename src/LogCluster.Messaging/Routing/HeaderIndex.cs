namespace LogCluster.Messaging.Routing;

/// <summary>
/// The bindings of a headers exchange. One that needs any of its conditions is filed under each of them. One that needs all is filed under
/// the rarest, and checked when a message meets that. Any number of threads may match while none changes it.
/// </summary>
public sealed class HeaderIndex<TBinding>
    where TBinding : notnull
{
    /// <summary>Every message meets it.</summary>
    private static readonly HeaderCondition Always = new(Name: null, Value: null);

    private readonly SetsByKey<HeaderCondition, TBinding> _filed = new();
    private readonly Dictionary<TBinding, HeaderCondition[]> _required = [];

    public void Add(HeaderCondition[] conditions, bool needsAll, TBinding binding)
    {
        if (needsAll)
        {
            _required.Add(binding, conditions);
            conditions = [conditions.DefaultIfEmpty(Always).MinBy(condition => _filed[condition].Count)];
        }

        foreach (var condition in conditions)
            _filed.Add(condition, binding);
    }

    /// <summary>Removes a binding that was added with these conditions.</summary>
    public void Remove(HeaderCondition[] conditions, TBinding binding)
    {
        _required.Remove(binding);
        foreach (var condition in conditions.Append(Always))
            _filed.Remove(condition, binding);
    }

    /// <summary>Adds the bindings that match a message with these headers, some perhaps twice.</summary>
    public void Match(IEnumerable<(string Name, string? Value)> headers, List<TBinding> matches)
    {
        HashSet<HeaderCondition> met = [Always];
        foreach (var (name, value) in headers)
            met.UnionWith([new(name, null), new(name, value)]);
        matches.AddRange(
            met.SelectMany(condition => _filed[condition]).Where(binding => met.IsSupersetOf(_required.GetValueOrDefault(binding, [])))
        );
    }
}

/// <summary>Asks that a message has a header with this value.</summary>
/// <param name="Value">Null asks only that the header is there.</param>
public readonly record struct HeaderCondition(string? Name, string? Value);
