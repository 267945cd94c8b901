using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Requests;

/// <summary>
/// The current leaders of partitions that this node does not lead. A response of Produce or Fetch names them, which saves the client a
/// Metadata request (KIP-951). Belongs to one response.
/// </summary>
internal sealed class LeaderHints(MetadataImage image, AdvertisedListeners advertised, Connection connection)
{
    private readonly SortedDictionary<NodeId, Shared.NodeEndpoint> _nodes = [];

    /// <summary>The leaders found so far that the client can reach by its listener, each once.</summary>
    public List<Shared.NodeEndpoint> Nodes => [.. _nodes.Values];

    /// <summary>The leader and its epoch; null for an unknown partition, or one without a leader that responds.</summary>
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
    /// The id and epoch of a queue's leader after NOT_LEADER_OR_FOLLOWER; -1 if it is unknown, and 0 for any other result.
    /// </summary>
    public (int Id, int Epoch) LeaderOf(ShareOutcome outcome)
    {
        if (outcome.Error != ErrorCode.NotLeaderOrFollower && outcome.AcknowledgeError != ErrorCode.NotLeaderOrFollower)
            return default;
        return Find(outcome.Id.TopicId, "", outcome.Id.Partition) is var (leader, epoch) ? (leader.Value, epoch.Value) : (-1, -1);
    }
}
