using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;

namespace LogCluster.Metadata.Controllers;

/// <summary>Resolves the replication factor settings for the current size of the cluster. Pure.</summary>
public static class ReplicationDefaults
{
    public const string Key = "default.replication.factor";

    /// <summary>
    /// Returns the replication factor for a new topic. A configured value applies literally. The default is limited to the registered
    /// brokers, which include the fenced ones, so that an outage does not leave a topic with a single copy.
    /// </summary>
    public static int FactorOf(MetadataImage image, NodeConfig config, string key = Key) =>
        config.IsGiven(key) ? config.Int(key) : LimitToBrokers(config.Int(key), image);

    public static int LimitToBrokers(int factor, MetadataImage image) => Math.Min(factor, Math.Max(1, image.Brokers.Count));
}
