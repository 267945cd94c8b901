using LogCluster.Amqp.Wire;

namespace LogCluster.Amqp.Topologies;

/// <summary>Finds the bindings of one exchange that match a message, without a look at the others. Not thread-safe.</summary>
internal interface IBindingIndex
{
    /// <summary>An empty index; null if there is no such type of exchange.</summary>
    static IBindingIndex? For(string type, FieldTable arguments) =>
        RoutingTypeOf(type, arguments) switch
        {
            "direct" => new KeyIndex(ignoresKeys: false),
            "fanout" => new KeyIndex(ignoresKeys: true),
            "topic" => new PatternTree(),
            "headers" => new HeaderIndex(),
            HashIndex.Type => new HashIndex(arguments),
            _ => null,
        };

    /// <summary>A delayed exchange routes like another type.</summary>
    static string? RoutingTypeOf(string type, FieldTable arguments) =>
        type == DelayedExchanges.Type ? arguments.Find(DelayedExchanges.TypeArgument)?.Text : type;

    void Add(AmqpBinding binding);

    void Remove(AmqpBinding binding);

    /// <summary>Adds the matches, some perhaps twice.</summary>
    /// <param name="keys">The routing key, and those of the headers CC and BCC.</param>
    void Match(List<string> keys, MessageProperties properties, List<AmqpBinding> matches);
}

/// <summary>For direct and fanout exchanges.</summary>
internal sealed class KeyIndex(bool ignoresKeys) : IBindingIndex
{
    private readonly BindingsBy<string> _byKey = new();

    public void Add(AmqpBinding binding) => _byKey.Add(KeyOf(binding), binding);

    public void Remove(AmqpBinding binding) => _byKey.Remove(KeyOf(binding), binding);

    public void Match(List<string> keys, MessageProperties properties, List<AmqpBinding> matches)
    {
        foreach (var key in ignoresKeys ? [""] : keys)
            matches.AddRange(_byKey[key]);
    }

    private string KeyOf(AmqpBinding binding) => ignoresKeys ? "" : binding.Record.Key;
}

/// <summary>Sets of bindings by a key. An empty set takes no room.</summary>
internal sealed class BindingsBy<TKey>
    where TKey : notnull
{
    private readonly Dictionary<TKey, HashSet<AmqpBinding>> _sets = [];

    public IEnumerable<TKey> Keys => _sets.Keys;

    public IReadOnlyCollection<AmqpBinding> this[TKey key] => _sets.TryGetValue(key, out var set) ? set : Array.Empty<AmqpBinding>();

    public void Add(TKey key, AmqpBinding binding)
    {
        if (!_sets.TryGetValue(key, out var set))
            _sets[key] = set = [];
        set.Add(binding);
    }

    public void Remove(TKey key, AmqpBinding binding)
    {
        if (!_sets.TryGetValue(key, out var set))
            return;
        set.Remove(binding);
        if (set.Count == 0)
            _sets.Remove(key);
    }
}
