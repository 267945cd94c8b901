using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Controllers;
using LogCluster.Node.Settings;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Records;

/// <summary>
/// Chooses the replica from which a consumer should read instead of the leader, like Kafka's RackAwareReplicaSelector (KIP-392): the most
/// advanced in-sync replica in the consumer's rack that has the requested offset. Thread-safe.
/// </summary>
public sealed class RackAwareReplicas(NodeId leader, MetadataCache metadata)
{
    private const string Key = "replica.selector.class";
    private const string RackAware = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
    private const string LeaderOnly = "org.apache.kafka.common.replica.LeaderSelector";

    /// <summary>
    /// True if consumers should read in their rack. Throws <see cref="BrokerConfigurationException"/> for an unknown selector class.
    /// </summary>
    public static bool IsConfigured(NodeConfig config) =>
        config.ReplicaSelectorClass switch
        {
            null or "" or LeaderOnly => false,
            RackAware => true,
            var other => throw new BrokerConfigurationException($"{Key} is {other}; only {RackAware} and {LeaderOnly} are supported."),
        };

    /// <summary>
    /// Chooses the replica for a consumer in this rack. Null if the consumer should read from the leader, which is this node.
    /// </summary>
    internal NodeId? Choose(string rack, IReadOnlyList<ReplicaView> replicas)
    {
        var image = metadata.Current;
        var near = replicas
            .Where(replica => image.Brokers.TryGetValue(replica.Broker, out var broker) && !broker.IsFenced && broker.Rack == rack)
            .ToList();
        if (near.Count == 0 || near.Exists(replica => replica.Broker == leader))
            return null;
        return near.OrderByDescending(replica => replica.EndOffset)
            .ThenBy(replica => replica.BehindMs)
            .ThenBy(replica => replica.Broker)
            .First()
            .Broker;
    }
}
