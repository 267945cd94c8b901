using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Settings;

/// <summary>Recognizes the only ZooKeeper configuration that a node accepts: the single broker of a typical Compose file.</summary>
public static partial class ZooKeeperSettings
{
    public static bool AreGiven(NodeConfig config) => config.Ignored.Contains("zookeeper.connect", StringComparer.Ordinal);

    /// <summary>
    /// Returns whether the broker id and the offsets replication factor are both explicitly 1. At most one broker of a larger cluster
    /// qualifies, so its brokers never start as several separate clusters.
    /// </summary>
    internal static bool DescribeSingleBroker(NodeConfig config) =>
        IsOne(config, "broker.id") && IsOne(config, "offsets.topic.replication.factor");

    [LoggerMessage(
        EventId = EventIds.ZooKeeperIgnored,
        Level = LogLevel.Warning,
        Message = "Ignored zookeeper.connect: this broker runs as a single node, and reads no topics, users or ACLs from ZooKeeper"
    )]
    public static partial void LogZooKeeperIgnored(ILogger logger);

    private static bool IsOne(NodeConfig config, string key) => config.Effective(key) is { Source: ConfigSource.StaticBroker, Value: "1" };
}
