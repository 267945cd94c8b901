using System.Collections.Immutable;
using System.Globalization;
using LogCluster.Core;

namespace LogCluster.Metadata.Configuration;

/// <summary>
/// The effective configuration of one node. The order of precedence is: per-broker dynamic value, cluster-wide dynamic value, static value,
/// default (KIP-226). Immutable. All values are validated, so the getters do not fail. Each key has a generated property; the getters with
/// a key parameter serve computed key names.
/// </summary>
public sealed partial record NodeConfig
{
    /// <summary>The origin of the security settings that a node derives from RabbitMQ settings alone.</summary>
    public const string RabbitSecurityOrigin = "default for RabbitMQ's users";

    private static readonly ConfigSource[] LayerOrder =
    [
        ConfigSource.DynamicBroker,
        ConfigSource.DynamicDefaultBroker,
        ConfigSource.StaticBroker,
        ConfigSource.Default,
    ];

    private readonly SortedDictionary<string, ConfigValue> _given;

    private NodeConfig(SortedDictionary<string, ConfigValue> given) => _given = given;

    public static NodeConfig Defaults { get; } = new([with(StringComparer.Ordinal)]);

    private ImmutableSortedDictionary<string, string> Own { get; init; } = TopicConfigs.NoOverrides;

    private ImmutableSortedDictionary<string, string> OfAllBrokers { get; init; } = TopicConfigs.NoOverrides;

    /// <summary>Node-specific defaults that override the configuration table's defaults.</summary>
    private ImmutableSortedDictionary<string, ConfigValue> OtherDefaults { get; init; } =
        ImmutableSortedDictionary.Create<string, ConfigValue>(StringComparer.Ordinal);

    /// <summary>
    /// This machine's host name. It is resolved lazily, because only listeners without a host require it and the lookup may be slow.
    /// </summary>
    public Lazy<string> HostName { get; init; } = new("localhost");

    /// <summary>The IP addresses from which a container engine forwards client connections to this container's published ports.</summary>
    public IReadOnlyList<string> PortForwarders { get; init; } = [];

    /// <summary>The <see cref="ForeignKeys"/> that the node was started with, in the order of their names. They have no effect.</summary>
    public IReadOnlyList<string> Ignored { get; private init; } = [];

    /// <summary>The per-listener TLS and SASL settings (KIP-103), by full key.</summary>
    public IReadOnlyDictionary<string, ConfigValue> OfListeners { get; private init; } =
        ImmutableSortedDictionary<string, ConfigValue>.Empty;

    /// <summary>
    /// The settings of Kafka tiered storage plugins, by full key. They never appear in a node's configuration description.
    /// </summary>
    public IReadOnlyDictionary<string, string> OfPlugIns { get; private init; } = TopicConfigs.NoOverrides;

    /// <summary>Whether RabbitMQ settings alone enabled authentication on this node.</summary>
    public bool UsesRabbitSecurityDefaults => Effective("authorizer.class.name").Origin == RabbitSecurityOrigin;

    /// <summary>The values that the node was started with, in the order of their names.</summary>
    public IEnumerable<ConfigValue> Given => _given.Values;

    /// <summary>
    /// The cluster-wide dynamic settings, followed by this node's. They may include keys that the configuration table does not define.
    /// </summary>
    public IEnumerable<KeyValuePair<string, string>> Dynamic => OfAllBrokers.Concat(Own);

    /// <summary>The node id: <c>node.id</c>, or else <c>broker.id</c> from a Kafka 3 configuration, where -1 means unset.</summary>
    public NodeId NodeId => new(!IsGiven("node.id") && BrokerId is >= 0 and var former ? former : Int("node.id"));

    /// <summary>
    /// Creates a configuration from several sources; later values take precedence. Values are trimmed, as in Kafka. A value with the source
    /// <see cref="ConfigSource.Default"/> only replaces the built-in default. An unknown key or invalid value returns null, with a message
    /// in <c>fault</c>.
    /// </summary>
    public static NodeConfig? TryCreate(IEnumerable<ConfigValue> values, out string? fault)
    {
        var bySource = values.ToLookup(value => value.Source == ConfigSource.Default);
        var given = new SortedDictionary<string, ConfigValue>(StringComparer.Ordinal);
        foreach (var value in bySource[false])
            given[value.Key] = value with { Value = value.Value?.Trim() ?? "" };
        var unlisted = given.Values.Where(value => ConfigTable.Find(ConfigScope.Broker, value.Key) is null).ToList();
        unlisted.ForEach(value => given.Remove(value.Key));
        var unknown = unlisted.FindAll(value => !ForeignKeys.Contains(value.Key));
        var ofListeners = unlisted.FindAll(value => ForeignKeys.FindSecurityKey(value.Key) is not null);
        var invalid = given.Values.Concat(ofListeners).Select(FaultOf).FirstOrDefault(bad => bad is not null);
        fault =
            unknown.Count > 0 ? string.Join(' ', unknown.Select(DescribeUnknown))
            : invalid is null ? null
            : $"{invalid}.";
        if (fault is not null)
            return null;
        var config = new NodeConfig(given)
        {
            Ignored = [.. unlisted.Except(ofListeners).Select(value => value.Key)],
            OfListeners = ofListeners.ToImmutableSortedDictionary(value => value.Key, value => value, StringComparer.Ordinal),
            OfPlugIns = unlisted
                .Where(value => value.Key.Split('.') is ["rsm" or "rlmm", "config", ..])
                .ToImmutableSortedDictionary(value => value.Key, value => value.Value!, StringComparer.Ordinal),
        };
        if (config.RemoteLogStorageUrl is { Length: > 0 })
        {
            config = config
                .WithDefault("remote.log.storage.system.enable", "true", "default with tiered storage")
                .WithDefault("follower.fetch.last.tiered.offset.enable", "true", "default with tiered storage");
        }

        return bySource[true].Aggregate(config, (sum, value) => sum.WithDefault(value.Key, value.Value!, value.Origin));
    }

    private static string? FaultOf(ConfigValue value)
    {
        var fault = (ForeignKeys.FindSecurityKey(value.Key) ?? Definition(value.Key)).Validate(value.Value!);
        return fault is not null && value.Value is "" ? $"{value.Key} is empty ({value.Origin}); give it a value, or remove it" : fault;
    }

    private static string DescribeUnknown(ConfigValue value) =>
        $"Unknown configuration key {value.Key} ({value.Origin}); "
        + $"the nearest known key is {ConfigTable.Nearest(ConfigScope.Broker, value.Key)}.";

    /// <summary>Creates a configuration from names and values, for tests and embedding.</summary>
    public static NodeConfig Of(params IEnumerable<(string Key, string Value)> values) =>
        TryCreate(values.Select(pair => new ConfigValue(pair.Key, pair.Value, ConfigSource.StaticBroker, "given")), out var fault)
        ?? throw new ArgumentException(fault, nameof(values));

    /// <summary>Returns a copy with new dynamic values: those of this node in <paramref name="own"/>, and those of all brokers.</summary>
    public NodeConfig WithDynamic(ImmutableSortedDictionary<string, string> own, ImmutableSortedDictionary<string, string> ofAllBrokers) =>
        ReferenceEquals(own, Own) && ReferenceEquals(ofAllBrokers, OfAllBrokers)
            ? this
            : this with
            {
                Own = own,
                OfAllBrokers = ofAllBrokers,
            };

    /// <summary>Returns a copy with another default for one key.</summary>
    /// <param name="origin">Why this node has that default, for messages.</param>
    public NodeConfig WithDefault(string key, string value, string origin) =>
        this with
        {
            OtherDefaults = OtherDefaults.SetItem(key, new ConfigValue(key, value, ConfigSource.Default, origin)),
        };

    /// <summary>True when the node was started with a value for the key.</summary>
    public bool IsGiven(string key) => _given.ContainsKey(key);

    public ConfigValue Effective(string key) =>
        Of(key, ConfigSource.DynamicBroker)
        ?? Of(key, ConfigSource.DynamicDefaultBroker)
        ?? Of(key, ConfigSource.StaticBroker)
        ?? OtherDefaults.GetValueOrDefault(key)
        ?? new ConfigValue(key, Definition(key).Default, ConfigSource.Default, "default");

    /// <summary>
    /// All values of a key and its synonyms, in order of precedence. Within one source they have the order of <paramref name="synonyms"/>.
    /// Defaults that are null are left out.
    /// </summary>
    public IReadOnlyList<ConfigValue> Chain(params IReadOnlyList<string> synonyms)
    {
        var chain = new List<ConfigValue>();
        foreach (var source in LayerOrder)
        {
            // Avoid LINQ, because this runs for every key of every topic in a request.
            for (var i = 0; i < synonyms.Count; i++)
            {
                if (Of(synonyms[i], source) is { } value)
                    chain.Add(value);
            }
        }

        return chain;
    }

    private ConfigValue? Of(string key, ConfigSource source) =>
        source switch
        {
            ConfigSource.DynamicBroker => Own.TryGetValue(key, out var own) ? new ConfigValue(key, own.Trim(), source, "dynamic") : null,
            ConfigSource.DynamicDefaultBroker => OfAllBrokers.TryGetValue(key, out var all)
                ? new ConfigValue(key, all.Trim(), source, "dynamic, all brokers")
                : null,
            ConfigSource.StaticBroker => _given.GetValueOrDefault(key),
            _ when OtherDefaults.TryGetValue(key, out var other) => other,
            _ => ConfigTable.Find(ConfigScope.Broker, key)?.Default is { } value
                ? new ConfigValue(key, value, ConfigSource.Default, "default")
                : null,
        };

    /// <summary>Returns only the type name, because some values are passwords and unset values cannot be parsed.</summary>
    public override string ToString() => nameof(NodeConfig);

    public string? Text(string key) => Effective(key).Value;

    private bool Flag(string key) => bool.Parse(Required(key));

    public int Int(string key) => int.Parse(Required(key), CultureInfo.InvariantCulture);

    public long Long(string key) => long.Parse(Required(key), CultureInfo.InvariantCulture);

    private double Double(string key) => double.Parse(Required(key), CultureInfo.InvariantCulture);

    private TimeSpan Milliseconds(string key) =>
        TimeSpan.FromMilliseconds(Math.Min(Long(key), (long)TimeSpan.FromDays(10_000).TotalMilliseconds));

    /// <summary>Caps a delay at the timer limit of about 49 days. Operators configure the largest number to mean "never".</summary>
    public static TimeSpan ForTimer(TimeSpan delay) =>
        TimeSpan.FromMilliseconds(Math.Min((long)delay.TotalMilliseconds, uint.MaxValue - 1L));

    public string[] List(string key) => ConfigDefinition.SplitList(Text(key) ?? "");

    /// <summary>The log directories exactly as configured in <c>log.dirs</c>, or in <c>log.dir</c> if the former is unset.</summary>
    public string[] LogDirectories => List(Text("log.dirs") is null ? "log.dir" : "log.dirs");

    private string Required(string key)
    {
        var value = Text(key);
        Invariant.Check(value is not null);
        return value;
    }

    private static ConfigDefinition Definition(string key)
    {
        var definition = ConfigTable.Find(ConfigScope.Broker, key);
        Invariant.Check(definition is not null);
        return definition;
    }
}

/// <summary>A value with its origin. <paramref name="Key"/> is the key that it was set under, which may be a synonym.</summary>
/// <param name="Origin">The file, environment variable or option that set it, for messages.</param>
public sealed record ConfigValue(string Key, string? Value, ConfigSource Source, string Origin);

/// <summary>The source of a configuration value. The numeric values are those of DescribeConfigs (KIP-226).</summary>
public enum ConfigSource : sbyte
{
    DynamicTopic = 1,
    DynamicBroker = 2,
    DynamicDefaultBroker = 3,
    StaticBroker = 4,
    Default = 5,
    DynamicBrokerLogger = 6,
    DynamicClientMetrics = 7,
    DynamicGroup = 8,
}
