using LogCluster.DeliveryEngine.Routing;
using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Topologies;

/// <summary>Finds the bindings of one exchange that match a message, without scanning the others. Immutable.</summary>
internal interface IBindingIndex
{
    /// <summary>Creates an empty index for an exchange type. Returns null if the type is unknown.</summary>
    static IBindingIndex? For(string type, FieldTable arguments) =>
        RoutingTypeOf(type, arguments) switch
        {
            "direct" => new KeyIndex(new(AmqpBinding.ByAge), ignoresKeys: false),
            "fanout" => new KeyIndex(new(AmqpBinding.ByAge), ignoresKeys: true),
            "topic" => new TopicBindings(new(AmqpBinding.ByAge)),
            "headers" => new HeaderBindings(new(AmqpBinding.ByAge)),
            HashIndex.Type => new HashIndex(arguments),
            _ => null,
        };

    /// <summary>Returns the exchange type used for routing, which for a delayed exchange is its x-delayed-type.</summary>
    static string? RoutingTypeOf(string type, FieldTable arguments) =>
        type == DelayedExchanges.Type ? arguments.Find(DelayedExchanges.TypeArgument)?.Text : type;

    IBindingIndex With(AmqpBinding binding);

    IBindingIndex Without(AmqpBinding binding);

    /// <summary>Adds the matching bindings, possibly with duplicates. Stops when the work limit is exceeded.</summary>
    /// <param name="keys">The routing key, and those of the headers CC and BCC.</param>
    void Match(List<string> keys, MessageProperties properties, List<AmqpBinding> matches, RoutingWork work);
}

/// <summary>The binding index for direct and fanout exchanges.</summary>
internal sealed class KeyIndex(ImmutableSetsByKey<string, AmqpBinding> byKey, bool ignoresKeys) : IBindingIndex
{
    public IBindingIndex With(AmqpBinding binding) => new KeyIndex(byKey.With(KeyOf(binding), binding), ignoresKeys);

    public IBindingIndex Without(AmqpBinding binding) => new KeyIndex(byKey.Without(KeyOf(binding), binding), ignoresKeys);

    public void Match(List<string> keys, MessageProperties properties, List<AmqpBinding> matches, RoutingWork work)
    {
        foreach (var key in ignoresKeys ? [""] : keys)
        {
            if (work.TryRead(key.Length) && byKey[key] is var bindings && work.TrySpend(bindings.Count))
                matches.AddRange(bindings);
        }
    }

    private string KeyOf(AmqpBinding binding) => ignoresKeys ? "" : binding.Record.Key;
}

/// <summary>The binding index for topic exchanges.</summary>
internal sealed class TopicBindings(PatternTree<AmqpBinding> tree) : IBindingIndex
{
    public IEnumerable<AmqpBinding> Find(string key) => tree.Find(key);

    public IBindingIndex With(AmqpBinding binding) => new TopicBindings(tree.With(binding.Record.Key, binding));

    public IBindingIndex Without(AmqpBinding binding) => new TopicBindings(tree.Without(binding.Record.Key, binding));

    public void Match(List<string> keys, MessageProperties properties, List<AmqpBinding> matches, RoutingWork work) =>
        tree.Match(keys, matches, work);
}

/// <summary>The binding index for headers exchanges. The arguments of a binding are its conditions.</summary>
internal sealed class HeaderBindings(HeaderIndex<AmqpBinding> index) : IBindingIndex
{
    private const string MatchKey = "x-match";

    public static bool IsValid(FieldTable arguments) => ModeOf(arguments) is "all" or "any" or "all-with-x" or "any-with-x";

    public IBindingIndex With(AmqpBinding binding) =>
        new HeaderBindings(
            index.With(ConditionsOf(binding), needsAll: ModeOf(new(binding.Record.Arguments)) is "all" or "all-with-x", binding)
        );

    public IBindingIndex Without(AmqpBinding binding) => new HeaderBindings(index.Without(ConditionsOf(binding), binding));

    public void Match(List<string> keys, MessageProperties properties, List<AmqpBinding> matches, RoutingWork work)
    {
        const int StepsPerHeader = 10;
        if (work.TryRead(properties.Bytes.Length) && work.TrySpend(StepsPerHeader * properties.Headers.Count()))
            index.Match(properties.Headers.Select(header => (header.Name, (string?)header.Identity)), matches, work);
    }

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
