using System.Collections.Immutable;
using LogCluster.Metadata.Configuration;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Configs;

/// <summary>
/// Lists a resource's configuration for DescribeConfigs, in precedence order: its own values, the values that they override, and the
/// defaults.
/// </summary>
internal static class ConfigDescriptions
{
    /// <summary>
    /// Groups of keys that express one setting in different units. An unset key falls back to the others, so each key lists their values
    /// too.
    /// </summary>
    private static readonly string[][] Families =
    [
        ["log.roll.ms", "log.roll.hours"],
        ["log.roll.jitter.ms", "log.roll.jitter.hours"],
        ["log.flush.interval.ms", "log.flush.scheduler.interval.ms"],
        ["log.retention.ms", "log.retention.minutes", "log.retention.hours"],
    ];

    public static List<DescribeConfigsResponse.DescribeConfigsResourceResult> OfTopic(ConfigEntries entries, TopicConfigs topic) =>
        [
            .. entries
                .Wanted(topic.Described)
                .Select(definition =>
                    entries.Entry(
                        definition,
                        topic.Text(definition.Name),
                        topic.Chain(definition.Name),
                        PortableTopicKeys.IsReadOnly(definition.Name)
                    )
                ),
        ];

    public static List<DescribeConfigsResponse.DescribeConfigsResourceResult> OfBroker(
        ConfigEntries entries,
        NodeConfig node,
        ImmutableSortedDictionary<string, string> own
    )
    {
        var known = entries
            .Wanted(ConfigTable.Of(ConfigScope.Broker))
            .Select(definition =>
                entries.Entry(
                    definition,
                    node.Text(definition.Name),
                    ChainOf(node, definition.Name),
                    DynamicBrokerConfigs.IsReadOnly(definition)
                )
            );
        // Tools need these to see whether a listener requires certificates.
        var ofListeners =
            from value in node.OfListeners.Values
            let definition = ForeignKeys.FindSecurityKey(value.Key)
            where definition is { Name: "ssl.client.auth" } && entries.IsWanted(value.Key) && !own.ContainsKey(value.Key)
            select entries.Entry(definition with { Name = value.Key }, value.Value, [value], isReadOnly: true);
        var unknown = own
            .Keys.Where(key => entries.IsWanted(key) && ConfigTable.Find(ConfigScope.Broker, key) is null)
            .Select(key => entries.Entry(Unknown(key), null, node.Chain([key]), isReadOnly: true));
        return [.. known, .. ofListeners, .. unknown];
    }

    /// <summary>Describes the cluster-wide dynamic broker configuration.</summary>
    public static List<DescribeConfigsResponse.DescribeConfigsResourceResult> OfAllBrokers(
        ConfigEntries entries,
        ImmutableSortedDictionary<string, string> values
    ) =>
        [
            .. values
                .Where(pair => entries.IsWanted(pair.Key))
                .Select(pair =>
                    entries.Entry(
                        ConfigTable.Find(ConfigScope.Broker, pair.Key) ?? Unknown(pair.Key),
                        pair.Value,
                        [new ConfigValue(pair.Key, pair.Value, ConfigSource.DynamicDefaultBroker, "dynamic")],
                        isReadOnly: ConfigTable.Find(ConfigScope.Broker, pair.Key) is not { } definition
                            || DynamicBrokerConfigs.IsReadOnly(definition)
                    )
                ),
        ];

    public static List<DescribeConfigsResponse.DescribeConfigsResourceResult> OfGroup(
        ConfigEntries entries,
        NodeConfig node,
        ImmutableSortedDictionary<string, string> values
    ) =>
        [
            .. entries
                .Wanted(ConfigTable.Of(ConfigScope.Group))
                .Select(definition =>
                {
                    var chain = ChainOf(definition, node, values);
                    return entries.Entry(definition, chain[0].Value, chain);
                }),
        ];

    /// <summary>Describes a client metrics subscription, whose only configuration sources are its own values and the defaults.</summary>
    public static List<DescribeConfigsResponse.DescribeConfigsResourceResult> OfClientMetrics(
        ConfigEntries entries,
        ImmutableSortedDictionary<string, string> values
    ) =>
        [
            .. entries
                .Wanted(ClientMetricsConfigs.All)
                .Select(definition =>
                    values.TryGetValue(definition.Name, out var own)
                        ? entries.Entry(
                            definition,
                            own,
                            [new ConfigValue(definition.Name, own, ConfigSource.DynamicClientMetrics, "client metrics")]
                        )
                        : entries.Entry(definition, definition.Default, [])
                ),
        ];

    private static List<ConfigValue> ChainOf(NodeConfig node, string key) =>
        [
            .. node.Chain(Array.Find(Families, family => family.Contains(key, StringComparer.Ordinal)) ?? [key])
                .SkipWhile(value => value.Key != key),
        ];

    private static List<ConfigValue> ChainOf(ConfigDefinition definition, NodeConfig node, ImmutableSortedDictionary<string, string> values)
    {
        var chain = new List<ConfigValue>();
        if (values.TryGetValue(definition.Name, out var own))
            chain.Add(new ConfigValue(definition.Name, own, ConfigSource.DynamicGroup, "group"));
        if (GroupConfigs.SynonymOf(definition.Name) is { } synonym)
            chain.AddRange(node.Chain([synonym]));
        else
            chain.Add(new ConfigValue(definition.Name, definition.Default, ConfigSource.Default, "default"));
        return chain;
    }

    /// <summary>Creates the definition of an unknown key. The value is hidden, because it may be a secret.</summary>
    private static ConfigDefinition Unknown(string key) =>
        new(ConfigScope.Broker, key, ConfigType.Unknown, null, "", "", "", IsInternal: false, [], "") { IsOfUnknownMeaning = true };
}

/// <summary>
/// Builds DescribeConfigs response entries according to the request's key filter and options. Sensitive values are always omitted.
/// </summary>
internal sealed class ConfigEntries(DescribeConfigsRequest request, DescribeConfigsRequest.DescribeConfigsResource resource)
{
    private readonly HashSet<string> _keys = new(resource.ConfigurationKeys ?? [], StringComparer.Ordinal);

    /// <summary>Returns whether the request selects a key. A request without keys, or with an empty list, asks for all of them.</summary>
    public bool IsWanted(string key) => _keys.Count == 0 || _keys.Contains(key);

    public IEnumerable<ConfigDefinition> Wanted(IEnumerable<ConfigDefinition> definitions) =>
        definitions.Where(definition => !definition.IsInternal && IsWanted(definition.Name));

    /// <summary>Builds the response entry for one configuration key.</summary>
    /// <param name="value">The effective value.</param>
    /// <param name="chain">The effective value, followed by the values that it overrides. Empty for an unchanged default.</param>
    public DescribeConfigsResponse.DescribeConfigsResourceResult Entry(
        ConfigDefinition definition,
        string? value,
        IReadOnlyList<ConfigValue> chain,
        bool isReadOnly = false
    ) =>
        new()
        {
            Name = definition.Name,
            Value = Shown(definition, value),
            ReadOnly = isReadOnly,
            ConfigSource = (sbyte)(chain.Count > 0 ? chain[0].Source : ConfigSource.Default),
            IsSensitive = definition.IsSensitive,
            Synonyms = request.IncludeSynonyms ? [.. chain.Select(value => Synonym(definition, value))] : [],
            ConfigType = (sbyte)definition.Type,
            Documentation = request.IncludeDocumentation ? DocumentationOf(definition) : null,
        };

    private static DescribeConfigsResponse.DescribeConfigsSynonym Synonym(ConfigDefinition definition, ConfigValue value) =>
        new()
        {
            Name = value.Key,
            Value = Shown(definition, value.Value),
            Source = (sbyte)value.Source,
        };

    private static string? Shown(ConfigDefinition definition, string? value) =>
        definition.IsSensitive ? null : definition.WithoutSecrets(value);

    private static string DocumentationOf(ConfigDefinition definition) =>
        definition.HasEffect ? definition.Documentation : "Accepted for compatibility; has no effect here.";
}
