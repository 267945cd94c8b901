using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Requests;

/// <summary>
/// Collects leader hints (KIP-951) for one Produce or Fetch response. Hints identify the leaders of partitions that this node does not
/// lead, saving the client a Metadata request.
/// </summary>
internal sealed class LeaderHints(MetadataImage image, AdvertisedListeners advertised, Connection connection)
{
    private readonly SortedDictionary<NodeId, Shared.NodeEndpoint> _nodes = [];

    /// <summary>The distinct endpoints of the leaders found so far, on the client's listener.</summary>
    public List<Shared.NodeEndpoint> Nodes => [.. _nodes.Values];

    /// <summary>Returns a partition's leader and leader epoch; null if the partition is unknown or has no responsive leader.</summary>
    public (NodeId Leader, LeaderEpoch Epoch)? Find(Uuid topicId, string topicName, int index)
    {
        var topic = topicId.IsZero ? image.FindTopic(topicName) : image.FindTopic(topicId);
        if (topic is null || !topic.Partitions.TryGetValue(index, out var placed) || image.LeaderForClients(placed) == NodeId.None)
            return null;
        if (image.Brokers.TryGetValue(placed.Leader, out var leader) && advertised.AddressOf(leader, connection) is { } address)
            _nodes[placed.Leader] = new()
            {
                NodeId = placed.Leader.Value,
                Host = address.Host,
                Port = address.Port,
                Rack = leader.Rack,
            };
        return (placed.Leader, placed.LeaderEpoch);
    }

    /// <summary>
    /// Returns the leader id and epoch to report with NOT_LEADER_OR_FOLLOWER, or -1 if unknown. Returns zeros for any other result.
    /// </summary>
    public (int Id, int Epoch) LeaderOf(ShareOutcome outcome)
    {
        if (outcome.Error != ErrorCode.NotLeaderOrFollower && outcome.AcknowledgeError != ErrorCode.NotLeaderOrFollower)
            return default;
        return Find(outcome.Id.TopicId, "", outcome.Id.Partition) is var (leader, epoch) ? (leader.Value, epoch.Value) : (-1, -1);
    }
}
