using LogCluster.Messaging.Routing;
using LogCluster.QueueService.Messages;

namespace LogCluster.QueueService.Topologies;

/// <summary>Finds the bindings of one exchange that match a message, without a look at the others. Not thread-safe.</summary>
internal interface IBindingIndex
{
    /// <summary>An empty index; null if there is no such type of exchange.</summary>
    static IBindingIndex? For(string type, FieldTable arguments) =>
        RoutingTypeOf(type, arguments) switch
        {
            "direct" => new KeyIndex(ignoresKeys: false),
            "fanout" => new KeyIndex(ignoresKeys: true),
            "topic" => new TopicBindings(),
            "headers" => new HeaderBindings(),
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
    private readonly SetsByKey<string, AmqpBinding> _byKey = new();

    public void Add(AmqpBinding binding) => _byKey.Add(KeyOf(binding), binding);

    public void Remove(AmqpBinding binding) => _byKey.Remove(KeyOf(binding), binding);

    public void Match(List<string> keys, MessageProperties properties, List<AmqpBinding> matches)
    {
        foreach (var key in ignoresKeys ? [""] : keys)
            matches.AddRange(_byKey[key]);
    }

    private string KeyOf(AmqpBinding binding) => ignoresKeys ? "" : binding.Record.Key;
}

/// <summary>For topic exchanges.</summary>
internal sealed class TopicBindings : IBindingIndex
{
    private readonly PatternTree<AmqpBinding> _tree = new();

    public void Add(AmqpBinding binding) => _tree.Add(binding.Record.Key, binding);

    public void Remove(AmqpBinding binding) => _tree.Remove(binding.Record.Key, binding);

    public void Match(List<string> keys, MessageProperties properties, List<AmqpBinding> matches) => _tree.Match(keys, matches);
}

/// <summary>For headers exchanges. The arguments of a binding are its conditions.</summary>
internal sealed class HeaderBindings : IBindingIndex
{
    private const string MatchKey = "x-match";

    private readonly HeaderIndex<AmqpBinding> _index = new();

    public static bool IsValid(FieldTable arguments) => ModeOf(arguments) is "all" or "any" or "all-with-x" or "any-with-x";

    public void Add(AmqpBinding binding) =>
        _index.Add(ConditionsOf(binding), needsAll: ModeOf(new(binding.Record.Arguments)) is "all" or "all-with-x", binding);

    public void Remove(AmqpBinding binding) => _index.Remove(ConditionsOf(binding), binding);

    public void Match(List<string> keys, MessageProperties properties, List<AmqpBinding> matches) =>
        _index.Match(properties.Headers.Fields.Select(header => (header.Name, (string?)header.Identity)), matches);

    private static string? ModeOf(FieldTable arguments) => arguments.Find(MatchKey) is { } mode ? mode.Text : "all";

    private static HeaderCondition[] ConditionsOf(AmqpBinding binding)
    {
        var arguments = new FieldTable(binding.Record.Arguments);
        var countsAll = ModeOf(arguments) is "all-with-x" or "any-with-x";
        return
        [
            .. from field in arguments.Fields
            where countsAll ? field.Name != MatchKey : field.Name is not ['x', '-', ..]
            select new HeaderCondition(field.Name, field.IsVoid ? null : field.Identity),
        ];
    }
}
