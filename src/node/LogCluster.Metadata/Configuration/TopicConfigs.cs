using System.Collections.Immutable;
using System.Globalization;
using LogCluster.Core;
using LogCluster.Rules;

namespace LogCluster.Metadata.Configuration;

/// <summary>The configuration of one topic: its own values, then those of the node, then the defaults. Immutable.</summary>
public sealed partial class TopicConfigs(NodeConfig node, ImmutableSortedDictionary<string, string> overrides)
{
    private const string TieringKey = "remote.storage.enable";
    private const string MinInSyncKey = "min.insync.replicas";

    public static readonly ImmutableSortedDictionary<string, string> NoOverrides = ImmutableSortedDictionary.Create<string, string>(
        StringComparer.Ordinal
    );

    /// <summary>The value that replaces the cluster's <c>min.insync.replicas</c>; null if there is none.</summary>
    private string? AutomaticMinInSync { get; init; }

    /// <summary>Returns a copy in which the inherited <c>min.insync.replicas</c> has another value, but the same source.</summary>
    internal TopicConfigs WithMinInSync(int value) => new(node, overrides) { AutomaticMinInSync = $"{value}" };

    /// <summary>The topic settings that are visible to clients.</summary>
    public IEnumerable<ConfigDefinition> Described =>
        ConfigTable
            .Of(ConfigScope.Topic)
            .Where(definition => !definition.IsInternal)
            .Where(definition => overrides.ContainsKey(ExchangeSettings.TypeKey) || !IsOfExchange(definition.Name))
            .Where(definition => overrides.ContainsKey(definition.Name) || !IsMarker(definition.Name))
            .Concat(PortableTopicKeys.OfOtherVersions.Where(definition => overrides.ContainsKey(definition.Name)));

    public string? Text(string key) => Effective(key).Value;

    private int Int(string key) => int.Parse(Required(key), CultureInfo.InvariantCulture);

    public long Long(string key) => long.Parse(Required(key), CultureInfo.InvariantCulture);

    private double Double(string key) => double.Parse(Required(key), CultureInfo.InvariantCulture);

    public bool Flag(string key) => bool.Parse(Required(key));

    /// <summary>Whether acknowledged records survive a power failure of all replicas.</summary>
    public bool IsDurable => FlushPolicy == "group" || FlushMessages == 1;

    /// <summary>Whether neither the topic, the cluster nor the node sets the retention time.</summary>
    public bool HasDefaultRetention => Effective("retention.ms").Source == ConfigSource.Default;

    public bool HasPolicy(string policy) => CleanupPolicy.Contains(policy, StringComparer.Ordinal);

    /// <summary>The size at which a segment rolls, in bytes.</summary>
    public int SegmentBytes => Text("internal.segment.bytes") is null ? Int("segment.bytes") : InternalSegmentBytes;

    /// <summary>The effective value, in the unit of the topic key.</summary>
    public ConfigValue Effective(string key)
    {
        if (overrides.TryGetValue(key, out var own))
            return new ConfigValue(key, own.Trim(), ConfigSource.DynamicTopic, "topic");
        if (key == TopicPartitioners.SettingKey && overrides.TryGetValue(TopicPartitioners.DetectedKey, out var detected))
            return new ConfigValue(key, detected, ConfigSource.Default, "default");
        var definition = Definition(key);
        var given = node.Chain(definition.Synonyms).FirstOrDefault(value => value.Source != ConfigSource.Default);
        return Resolve(
            given is not null
                ? given with
                {
                    Value = Convert(given.Key, given.Value!),
                }
                : new ConfigValue(key, definition.Default, ConfigSource.Default, "default")
        );
    }

    private ConfigValue Resolve(ConfigValue inherited) =>
        AutomaticMinInSync is not null && inherited.Key == MinInSyncKey ? inherited with { Value = AutomaticMinInSync } : inherited;

    /// <summary>
    /// The values of a key in order of precedence: the topic's, then the broker's under each synonym, each in the unit of its own key. Like
    /// Kafka, it omits broker values that come before the first synonym.
    /// </summary>
    public IReadOnlyList<ConfigValue> Chain(string key)
    {
        var synonyms = Definition(key).Synonyms;
        var ofNode = node.Chain(synonyms)
            .SkipWhile(value => value.Key != synonyms[0])
            .Select((value, at) => at == 0 ? Resolve(value) : value);
        return overrides.TryGetValue(key, out var own)
            ? [new ConfigValue(key, own, ConfigSource.DynamicTopic, "topic"), .. ofNode]
            : [.. ofNode];
    }

    /// <summary>
    /// Validates topic overrides individually and against each other. Returns an error message, or null if they are valid.
    /// </summary>
    public static string? Validate(NodeConfig node, IEnumerable<KeyValuePair<string, string?>> overrides)
    {
        var good = NoOverrides.ToBuilder();
        foreach (var (key, value) in overrides)
        {
            var definition = Find(key);
            if (definition is null)
                return $"Unknown topic config name: {Excerpt.Of(key)}";
            if (value is null)
                return $"Null value not supported for topic configs: {key}";
            if (definition.Validate(value) is { } fault)
                return fault;
            good[key] = value;
        }

        return new TopicConfigs(node, good.ToImmutable()).Contradiction();
    }

    /// <summary>Whether brokers move old segments of a topic with these settings to tiered storage (KIP-405).</summary>
    public static bool IsTiered(IReadOnlyDictionary<string, string> overrides) => IsOn(overrides, TieringKey);

    /// <summary>Returns whether any of these new settings enables tiered storage; see <see cref="IsTiered"/>.</summary>
    public static bool TurnsTieringOn(IEnumerable<(string Key, string? Value)> values) =>
        values.Any(setting => setting.Key == TieringKey && bool.TryParse(setting.Value, out var isOn) && isOn);

    /// <summary>
    /// Returns an error message if a change disables tiered storage without consent to delete the remote records (KIP-950); otherwise null.
    /// </summary>
    public static string? FaultOfChange(IReadOnlyDictionary<string, string> old, IReadOnlyDictionary<string, string> overrides) =>
        IsTiered(old) && !IsTiered(overrides) && !IsOn(overrides, "remote.log.delete.on.disable")
            ? "Without remote.storage.enable the topic loses its records in tiered storage. "
                + "If you want that, also set remote.log.delete.on.disable=true."
            : null;

    private static bool IsMarker(string key) =>
        key is "restore.source" or "restore.incomplete" || TopicKinds.MarkerKeys.Contains(key, StringComparer.Ordinal);

    private static bool IsOn(IReadOnlyDictionary<string, string> overrides, string key) =>
        bool.TryParse(overrides.GetValueOrDefault(key), out var isOn) && isOn;

    private string? Contradiction()
    {
        if (MinCompactionLagMs > MaxCompactionLagMs)
            return $"conflict topic config setting min.compaction.lag.ms ({MinCompactionLagMs}) "
                + $"> max.compaction.lag.ms ({MaxCompactionLagMs})";
        if (!overrides.ContainsKey(ExchangeSettings.TypeKey) && overrides.Keys.FirstOrDefault(IsOfExchange) is { } stray)
            return $"{stray} requires an exchange: a topic that was created with {ExchangeSettings.TypeKey}.";
        if (ExchangeSettings.Of(this)?.Contradiction() is { } contradiction)
            return contradiction;
        return (RemoteStorageEnable ? ContradictionOfTiering() : null)
            ?? overrides.Keys.Select(key => PortableTopicKeys.FaultOf(key, this)).FirstOrDefault(fault => fault is not null);
    }

    private string? ContradictionOfTiering()
    {
        if (!node.RemoteLogStorageSystemEnable)
            return "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.";
        if (HasPolicy("compact"))
            return "A compacted topic cannot have remote.storage.enable, because remote segments are immutable.";
        if (overrides.ContainsKey(ExchangeSettings.TypeKey))
            return "An exchange cannot have remote.storage.enable, because it requires its pending messages on disk.";
        return FaultOfLocal("retention.ms", RetentionMs, LocalRetentionMs, "remote.copy.lag.ms", RemoteCopyLagMs)
            ?? FaultOfLocal("retention.bytes", RetentionBytes, LocalRetentionBytes, "remote.copy.lag.bytes", RemoteCopyLagBytes);
    }

    private string? FaultOfLocal(string key, long whole, long local, string lagKey, long lag)
    {
        if (RemoteLogCopyDisable && local != -2 && local != whole)
            return $"With remote.log.copy.disable local segments are never deleted early, so local.{key} ({local}) must be -2 or equal "
                + $"{key}.";
        if (whole >= 0 && (local == -1 || local > whole))
            return $"local.{key} ({local}) must not be more than {key} ({whole}).";
        var inForce = local == -2 ? whole : local;
        return inForce >= 0 && lag > inForce ? $"{lagKey} ({lag}) must not be more than the local retention ({inForce})." : null;
    }

    private static bool IsOfExchange(string key) => key.StartsWith(ExchangeSettings.KeyPrefix, StringComparison.Ordinal);

    private static string Convert(string synonym, string value)
    {
        var unit =
            synonym.EndsWith(".hours", StringComparison.Ordinal) ? TimeSpan.FromHours(1)
            : synonym.EndsWith(".minutes", StringComparison.Ordinal) ? TimeSpan.FromMinutes(1)
            : TimeSpan.FromMilliseconds(1);
        if (unit == TimeSpan.FromMilliseconds(1))
            return value;
        var count = long.Parse(value, CultureInfo.InvariantCulture);
        return (count < 0 ? -1 : count * (long)unit.TotalMilliseconds).ToString(CultureInfo.InvariantCulture);
    }

    private string[] List(string key) => ConfigDefinition.SplitList(Text(key) ?? "");

    private string Required(string key)
    {
        var value = Text(key);
        Invariant.Check(value is not null);
        return value;
    }

    private static ConfigDefinition? Find(string key) => ConfigTable.Find(ConfigScope.Topic, key) ?? PortableTopicKeys.Find(key);

    private static ConfigDefinition Definition(string key)
    {
        var definition = Find(key);
        Invariant.Check(definition is not null);
        return definition;
    }
}

/// <summary>The topic keys that list throttled replicas: <c>*</c>, or partition:broker pairs (KIP-73).</summary>
public static class ReplicaThrottle
{
    public static bool IsKey(string name) => name is "leader.replication.throttled.replicas" or "follower.replication.throttled.replicas";

    /// <summary>Returns the partitions whose replica on this broker is throttled; null if all partitions are throttled.</summary>
    public static IReadOnlyList<int>? Of(string[] parts, NodeId broker)
    {
        return parts is ["*"]
            ? null
            :
            [
                .. parts
                    .Select(part => part.Split(':'))
                    .Where(part => part[1] == broker.ToString())
                    .Select(part => int.Parse(part[0], CultureInfo.InvariantCulture)),
            ];
    }

    internal static string? FaultOf(string name, string[] parts) =>
        parts is ["*"] || parts.All(IsReplica)
            ? null
            : $"{name} must be the literal '*' or a list of replicas in the following format: "
                + "[partitionId]:[brokerId],[partitionId]:[brokerId],...";

    private static bool IsReplica(string part) => part.Split(':') is [var partition, var broker] && IsNumber(partition) && IsNumber(broker);

    private static bool IsNumber(string text) => int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out _);
}
