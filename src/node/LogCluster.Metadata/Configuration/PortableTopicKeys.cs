using System.Globalization;

namespace LogCluster.Metadata.Configuration;

/// <summary>
/// Defines which topic settings can be mirrored between clusters. MirrorMaker copies every key that is not read-only. If the target rejects
/// one, the mirror's producer creates the topic with default settings, and retention deletes its old records.
/// </summary>
public static class PortableTopicKeys
{
    /// <summary>
    /// The topic keys that Kafka 4.3 describes. All other keys are reported as read-only, so mirroring into 4.3 works without listing new
    /// LogCluster keys.
    /// </summary>
    private static readonly HashSet<string> OfKafka = new(StringComparer.Ordinal)
    {
        "cleanup.policy",
        "compression.gzip.level",
        "compression.lz4.level",
        "compression.type",
        "compression.zstd.level",
        "delete.retention.ms",
        "file.delete.delay.ms",
        "flush.messages",
        "flush.ms",
        "follower.replication.throttled.replicas",
        "index.interval.bytes",
        "leader.replication.throttled.replicas",
        "local.retention.bytes",
        "local.retention.ms",
        "max.compaction.lag.ms",
        "max.message.bytes",
        "message.timestamp.after.max.ms",
        "message.timestamp.before.max.ms",
        "message.timestamp.type",
        "min.cleanable.dirty.ratio",
        "min.compaction.lag.ms",
        "min.insync.replicas",
        "preallocate",
        "remote.log.copy.disable",
        "remote.log.delete.on.disable",
        "remote.storage.enable",
        "retention.bytes",
        "retention.ms",
        "segment.bytes",
        "segment.index.bytes",
        "segment.jitter.ms",
        "segment.ms",
        "unclean.leader.election.enable",
    };

    /// <summary>The topic keys that Kafka 4.0 removed. They have no effect, and are described only if set on the topic.</summary>
    public static IReadOnlyList<ConfigDefinition> OfOtherVersions { get; } =
    [
        Define("message.downconversion.enable", ConfigType.Boolean),
        Define("message.format.version", ConfigType.String),
        Define("message.timestamp.difference.max.ms", ConfigType.Long, "[0,...]"),
    ];

    /// <summary>
    /// Returns whether a key is described as read-only, so that MirrorMaker does not copy it. Clients can still change it.
    /// </summary>
    public static bool IsReadOnly(string key) => !OfKafka.Contains(key);

    internal static ConfigDefinition? Find(string key) => OfOtherVersions.FirstOrDefault(definition => definition.Name == key);

    /// <summary>Returns an error message if a key that Kafka 4.0 removed requests unsupported behavior; otherwise null.</summary>
    internal static string? FaultOf(string key, TopicConfigs topic) =>
        key switch
        {
            "message.format.version" when !HasBatches(topic.Text(key)!) =>
                $"{key} must be 0.11.0 or later: LogCluster stores no older format.",
            "message.timestamp.difference.max.ms"
                when topic.Long(key) < Math.Max(topic.MessageTimestampBeforeMaxMs, topic.MessageTimestampAfterMaxMs) =>
                $"{key} has no effect in LogCluster: set message.timestamp.before.max.ms and message.timestamp.after.max.ms to its value.",
            _ => null,
        };

    /// <summary>
    /// Returns whether a message format version, such as <c>0.10.2-IV0</c> or <c>3.0-IV1</c>, uses record batches. Kafka 0.11.0 introduced
    /// them (KIP-98).
    /// </summary>
    private static bool HasBatches(string version) =>
        version.Trim().Split('.', '-') is [var major, var minor, ..]
        && int.TryParse(major, CultureInfo.InvariantCulture, out var number)
        && (number > 0 || minor == "11");

    private static ConfigDefinition Define(string name, ConfigType type, string valid = "") =>
        new(ConfigScope.Topic, name, type, null, valid, "MEDIUM", "", IsInternal: false, [], "");
}
