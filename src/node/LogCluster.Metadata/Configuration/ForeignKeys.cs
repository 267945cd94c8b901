namespace LogCluster.Metadata.Configuration;

/// <summary>
/// Recognizes keys that occur in real broker configuration files but that Kafka 4.4 does not define. Kafka ignores every unknown key. A
/// node ignores only these, so that a typo remains an error.
/// </summary>
public static class ForeignKeys
{
    private const string ListenerPrefix = "listener.name.";

    private static readonly string[] OfOlderVersions =
    [
        "advertised.host.name",
        "advertised.port",
        "broker.id.generation.enable",
        "control.plane.listener.name",
        "controlled.shutdown.max.retries",
        "controlled.shutdown.retry.backoff.ms",
        "controller.message.queue.size",
        "delegation.token.master.key",
        "eligible.leader.replicas.enable",
        "group.coordinator.new.enable",
        "group.share.enable",
        "group.share.max.groups",
        "host.name",
        "inter.broker.protocol.version",
        "leader.imbalance.per.broker.percentage",
        "log.message.downconversion.enable",
        "log.message.format.version",
        "log.message.timestamp.difference.max.ms",
        "auto.include.jmx.reporter",
        "offsets.commit.required.acks",
        "port",
        "quota.consumer.default",
        "quota.producer.default",
        "replica.lag.max.messages",
        "reserved.broker.max.id",
        "unstable.metadata.versions.enable",
    ];

    private static readonly string[] DynamicOnly =
    [
        "follower.replication.throttled.rate",
        "leader.replication.throttled.rate",
        "replica.alter.log.dirs.io.max.bytes.per.second",
    ];

    /// <summary>Client size limits that guides on large messages often add to the broker configuration.</summary>
    private static readonly string[] MessageLimitsOfClients =
    [
        "fetch.message.max.bytes",
        "max.partition.fetch.bytes",
        "max.request.size",
        "receive.message.max.bytes",
    ];

    /// <summary>Other client settings that appear in many example broker configurations.</summary>
    private static readonly string[] OfOtherParts =
    [
        "acks",
        "auto.offset.reset",
        "batch.size",
        "buffer.memory",
        "linger.ms",
        "max.poll.interval.ms",
        "max.poll.records",
        "security.protocol",
        "sasl.mechanism",
    ];

    /// <summary>The key prefixes of older Kafka versions, vendors and plugins.</summary>
    private static readonly string[] Prefixes =
    [
        "zookeeper.",
        "password.encoder.",
        "confluent.",
        "strimzi.",
        "cruise.control.",
        "aiven.",
        "prometheus.metrics.reporter.",
        "metrics.jmx.",
        "kafka.csv.metrics.",
        "kafka.rest.",
        "kafka.http.",
        "kafka.timeline.",
        "ldap.",
        "rlmm.config.",
        "rsm.config.",
        "remote.log.metadata.topic.",
        "remote.log.metadata.common.client.",
    ];

    /// <summary>Returns whether a key belongs to other software, another Kafka version, a topic or a single listener (KIP-103).</summary>
    public static bool Contains(string key) =>
        OfOlderVersions.Concat(DynamicOnly).Concat(MessageLimitsOfClients).Concat(OfOtherParts).Contains(key, StringComparer.Ordinal)
        || ConfigTable.Find(ConfigScope.Topic, key) is not null
        || Prefixes.Any(prefix => key.StartsWith(prefix, StringComparison.Ordinal))
        || FindOfListener(key) is not null;

    /// <summary>Returns whether a key takes effect only as a dynamic setting, and is ignored in the configuration file.</summary>
    public static bool IsDynamicOnly(string key) => DynamicOnly.Contains(key, StringComparer.Ordinal);

    /// <summary>Formats a key for a log message, with the equivalent broker key if there is one.</summary>
    public static string Describe(string key) => BrokerKeyFor(key) is { } own ? $"{key} (the broker's key is {own})" : key;

    private static string? BrokerKeyFor(string key) =>
        MessageLimitsOfClients.Contains(key, StringComparer.Ordinal) ? "message.max.bytes"
        : ConfigTable.Find(ConfigScope.Topic, key)?.Synonyms is [var first, ..] ? first
        : null;

    /// <summary>Returns the definition of the TLS or SASL setting that a listener-prefixed key overrides; null for any other key.</summary>
    public static ConfigDefinition? FindSecurityKey(string key) =>
        FindOfListener(key) is { } known
        && known.Name.Split('.') is ["ssl" or "sasl" or "principal", ..] or ["logcluster", "ssl", "key", "location"] or [.., "reauth", "ms"]
            ? known
            : null;

    /// <summary>
    /// Extracts LISTENER or LISTENER.MECHANISM from a listener-prefixed key. <paramref name="known"/> is the key's definition from
    /// <see cref="FindSecurityKey"/>.
    /// </summary>
    public static string ScopeOf(string key, ConfigDefinition known) => key[ListenerPrefix.Length..^(known.Name.Length + 1)];

    /// <summary>Returns the definition of KEY in <c>listener.name.LISTENER[.MECHANISM].KEY</c>; null if the key has another form.</summary>
    private static ConfigDefinition? FindOfListener(string key) =>
        key.StartsWith(ListenerPrefix, StringComparison.Ordinal)
            ? ConfigTable
                .Of(ConfigScope.Broker)
                .Where(known => key[ListenerPrefix.Length..].EndsWith($".{known.Name}", StringComparison.Ordinal))
                .MaxBy(known => known.Name.Length)
            : null;
}
