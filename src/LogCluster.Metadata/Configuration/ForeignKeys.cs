namespace LogCluster.Metadata.Configuration;

/// <summary>
/// Keys that real files have although Kafka 4.3's table lacks them. Kafka ignores every unknown key. A node ignores only these, so that a
/// typo stays an error.
/// </summary>
public static class ForeignKeys
{
    private const string ListenerPrefix = "listener.name.";

    private static readonly string[] OfOlderVersions =
    [
        "advertised.host.name", "advertised.port", "broker.id.generation.enable", "control.plane.listener.name",
        "controlled.shutdown.max.retries", "controlled.shutdown.retry.backoff.ms", "controller.message.queue.size",
        "delegation.token.master.key", "eligible.leader.replicas.enable", "group.coordinator.new.enable", "group.share.enable",
        "group.share.max.groups", "host.name", "inter.broker.protocol.version", "leader.imbalance.per.broker.percentage",
        "log.message.downconversion.enable", "log.message.format.version", "log.message.timestamp.difference.max.ms",
        "auto.include.jmx.reporter", "offsets.commit.required.acks", "port", "quota.consumer.default", "quota.producer.default",
        "replica.lag.max.messages", "reserved.broker.max.id", "unstable.metadata.versions.enable",
    ];

    private static readonly string[] OfNewerVersions =
    [
        "errors.deadletterqueue.auto.create.topics.enable", "errors.deadletterqueue.topic.name.prefix",
        "group.consumer.assignor.offload.enable", "group.share.assignor.offload.enable", "group.share.dlq.manager.class.name",
        "group.streams.acceptable.recovery.lag", "group.streams.assignor.offload.enable", "group.streams.assignors",
        "group.streams.max.warmup.replicas", "group.streams.min.task.offset.interval.ms", "group.streams.num.warmup.replicas",
        "group.streams.rack.aware.assignment.tags", "group.streams.task.offset.interval.ms",
        "group.streams.topology.description.plugin.class", "log.remote.copy.lag.bytes", "log.remote.copy.lag.ms",
        "max.decompressed.message.bytes", "sasl.oauthbearer.allow.unverified.audience", "sasl.oauthbearer.allow.unverified.issuer",
    ];

    /// <summary>Keys of Kafka's authorizer, keys that count only as dynamic values, and keys of clients that many examples have.</summary>
    private static readonly string[] OfOtherParts =
    [
        "allow.everyone.if.no.acl.found", "super.users", "follower.replication.throttled.rate", "leader.replication.throttled.rate",
        "replica.alter.log.dirs.io.max.bytes.per.second", "max.partition.fetch.bytes", "max.request.size", "security.protocol",
        "sasl.mechanism",
    ];

    /// <summary>Of older versions, of vendors, and of plug-ins.</summary>
    private static readonly string[] Prefixes =
    [
        "zookeeper.", "password.encoder.", "confluent.", "strimzi.", "cruise.control.", "aiven.", "prometheus.metrics.reporter.",
        "metrics.jmx.", "kafka.csv.metrics.", "kafka.rest.", "kafka.http.", "kafka.timeline.", "ldap.", "rlmm.config.", "rsm.config.",
        "remote.log.metadata.topic.", "remote.log.metadata.common.client.",
    ];

    /// <summary>True for a key that means something to another program, another version, or a single listener (KIP-103).</summary>
    public static bool Contains(string key) =>
        OfOlderVersions.Concat(OfNewerVersions).Concat(OfOtherParts).Contains(key, StringComparer.Ordinal)
        || Prefixes.Any(prefix => key.StartsWith(prefix, StringComparison.Ordinal))
        || IsOfListener(key);

    /// <summary>The name of a listener and perhaps of a SASL mechanism stand between the prefix and a key of the table.</summary>
    private static bool IsOfListener(string key) => key.StartsWith(ListenerPrefix, StringComparison.Ordinal)
        && ConfigTable.Of(ConfigScope.Broker)
            .Any(known => key[ListenerPrefix.Length..].EndsWith($".{known.Name}", StringComparison.Ordinal));
}
