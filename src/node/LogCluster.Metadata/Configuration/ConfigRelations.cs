using System.Globalization;
using LogCluster.Rules;

namespace LogCluster.Metadata.Configuration;

/// <summary>
/// Applies Kafka's cross-setting validation to a node's configuration, except for roles and listeners. It includes keys that have no effect
/// here, because a rollback requires that the same file also starts Kafka.
/// </summary>
public static class ConfigRelations
{
    private const long DedupeBytesPerThreadMin = 1 << 20;
    private const int CodecIdMax = 4;

    /// <summary>
    /// The intervals and timeouts that must be positive. Kafka accepts 0, but a node would then saturate a core and never become ready.
    /// </summary>
    private static readonly string[] Timers =
    [
        "broker.heartbeat.interval.ms",
        "broker.session.timeout.ms",
        "controller.quorum.election.timeout.ms",
        "controller.quorum.fetch.timeout.ms",
        "controller.quorum.request.timeout.ms",
    ];

    private static readonly string[] NeverEmpty =
    [
        "advertised.listeners",
        "group.consumer.assignors",
        "group.share.assignors",
        "group.streams.assignors",
    ];
    private static readonly string[] Codecs = ["offsets.topic.compression.codec", "share.coordinator.state.topic.compression.codec"];
    private static readonly (string Key, string[] Served)[] Assignors =
    [
        ("group.consumer.assignors", ["uniform", "range"]),
        ("group.share.assignors", ["simple"]),
        ("group.streams.assignors", ["sticky"]),
    ];

    private static readonly string[] GroupKinds = ["consumer", "share", "streams"];

    /// <summary>Pairs of keys in which the first value must not exceed the second.</summary>
    private static readonly (string Lower, string Upper)[] Orders =
    [
        ("replica.fetch.wait.max.ms", "replica.socket.timeout.ms"),
        ("replica.fetch.wait.max.ms", "replica.lag.time.max.ms"),
        ("log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"),
        ("group.streams.num.standby.replicas", "group.streams.max.standby.replicas"),
        ("group.streams.num.warmup.replicas", "group.streams.max.warmup.replicas"),
        ("group.streams.min.task.offset.interval.ms", "group.streams.task.offset.interval.ms"),
        ("group.share.max.size", "group.share.max.share.sessions"),
        .. GroupKinds.SelectMany(kind => Ranges(kind, "heartbeat.interval.ms", "session.timeout.ms", "assignment.interval.ms")),
        .. Ranges("share", "delivery.count.limit", "partition.max.record.locks", "record.lock.duration.ms"),
    ];

    private static IEnumerable<(string Lower, string Upper)> Ranges(string kind, params string[] names) =>
        names.SelectMany(name =>
            new[] { ($"group.{kind}.min.{name}", $"group.{kind}.{name}"), ($"group.{kind}.{name}", $"group.{kind}.max.{name}") }
        );

    /// <summary>Validates settings that depend on each other. Returns the first error message, or null if they are consistent.</summary>
    public static string? FaultOf(NodeConfig config) => Faults(config).FirstOrDefault();

    private static IEnumerable<string> Faults(NodeConfig config)
    {
        string Shown(string key) => $"{key} ({config.Text(key)})";

        if (config.IsGiven("node.id") && config.IsGiven("broker.id") && config.NodeId.Value != config.BrokerId)
            yield return $"{Shown("node.id")} and {Shown("broker.id")} must be equal. Remove broker.id.";
        foreach (var (lower, upper) in Orders.Where(order => config.Long(order.Lower) > config.Long(order.Upper)))
            yield return $"{Shown(lower)} must not exceed {Shown(upper)}.";
        foreach (var kind in GroupKinds)
        {
            var (interval, timeout) = ($"group.{kind}.heartbeat.interval.ms", $"group.{kind}.session.timeout.ms");
            if (config.Int(interval) >= config.Int(timeout))
                yield return $"{Shown(interval)} must be less than {Shown(timeout)}.";
        }

        if (config.RocketmqAdvertisedAddress is { Length: > 0 } address && !IsHostAndPort(address.Trim()))
            yield return $"{Shown("rocketmq.advertised.address")} must have the form host:port.";
        if (
            config.RocketmqClusterName is not { Length: > 0 and <= 64 } name
            || !name.All(one => char.IsAsciiLetterOrDigit(one) || one is '-' or '_')
        )
            yield return $"{Shown("rocketmq.cluster.name")} must have 1 to 64 letters, digits, '-' or '_'.";
        if (RocketMqDelayLevels.TryParse(config.RocketmqDelayLevels) is null)
            yield return $"{Shown(RocketMqDelayLevels.Key)} must list {RocketMqDelayLevels.Format}.";
        var topic = new TopicConfigs(config, TopicConfigs.NoOverrides);
        if (topic.RetentionMs == 0)
            yield return $"{topic.Effective("retention.ms").Key} is 0, which deletes all records immediately. -1 means no limit.";
        if (topic.SegmentMs < 1)
            yield return $"{Shown("log.roll.ms")} must be at least 1.";
        if (topic.SegmentJitterMs < 0)
            yield return $"{Shown("log.roll.jitter.ms")} must not be negative.";
        if (config.LogCleanerDedupeBufferSize / Math.Max(1, config.LogCleanerThreads) <= DedupeBytesPerThreadMin)
            yield return $"{Shown("log.cleaner.dedupe.buffer.size")} must have more than 1 MiB for each of {Shown("log.cleaner.threads")}.";
        if (config.QueuedMaxRequestBytes is > 0 and var queuedBytes && queuedBytes < config.SocketRequestMaxBytes)
            yield return $"{Shown("socket.request.max.bytes")} must not exceed {Shown("queued.max.request.bytes")}.";
        if (config.MaxConnectionsPerIp == 0 && ConfigDefinition.SplitList(config.MaxConnectionsPerIpOverrides ?? "").Length == 0)
            yield return "max.connections.per.ip is 0, so no client could connect. List exceptions in max.connections.per.ip.overrides.";
        var idleMs = config.ConnectionsMaxIdleMs;
        if (idleMs >= 0 && idleMs <= config.ConnectionFailedAuthenticationDelayMs)
            yield return $"{Shown("connection.failed.authentication.delay.ms")} must be less than {Shown("connections.max.idle.ms")}.";
        if (!config.GroupCoordinatorRebalanceProtocols.Contains("classic", StringComparer.Ordinal))
            yield return $"{Shown("group.coordinator.rebalance.protocols")} must include classic.";
        foreach (var key in NeverEmpty.Where(key => config.IsGiven(key) && config.List(key).Length == 0))
            yield return $"{key} must not be empty. Remove it to get the default.";
        foreach (var (key, served) in Assignors.Where(kind => config.List(kind.Key).Any(name => !IsAmong(kind.Served, name))))
            yield return $"{Shown(key)} specifies a custom Java class. Use {string.Join(" or ", served)}.";
        if (GroupConfigs.HasDuplicates(config.GroupStreamsRackAwareAssignmentTags))
            yield return $"{Shown("group.streams.rack.aware.assignment.tags")} lists a tag twice.";
        foreach (var key in Timers.Where(key => config.Int(key) < 1))
            yield return $"{Shown(key)} is too short for the nodes to exchange heartbeats.";
        foreach (var key in Codecs.Where(key => config.Int(key) is < 0 or > CodecIdMax))
            yield return $"{Shown(key)} must be the number of a codec, from 0 to {CodecIdMax}.";
    }

    /// <summary>
    /// Returns whether an assignor is supported. As in Kafka, the class names of its built-in assignors are also accepted.
    /// </summary>
    private static bool IsAmong(string[] assignors, string name) =>
        assignors.Contains(name, StringComparer.Ordinal)
        || name.StartsWith("org.apache.kafka.coordinator.group.", StringComparison.Ordinal);

    private static bool IsHostAndPort(string text) =>
        text.LastIndexOf(':') is > 0 and var colon
        && text[..colon].All(letter => char.IsAsciiLetterOrDigit(letter) || letter is '-' or '.' or '_' or ':' or '[' or ']')
        && ushort.TryParse(text.AsSpan(colon + 1), NumberStyles.None, CultureInfo.InvariantCulture, out var port)
        && port > 0;
}
