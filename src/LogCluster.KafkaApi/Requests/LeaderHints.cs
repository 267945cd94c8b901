using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Networking;

namespace LogCluster.KafkaApi.Requests;

/// <summary>
/// The current leaders of partitions that this node does not lead. A response of Produce or Fetch names them, which saves the client a
/// Metadata request (KIP-951). Belongs to one response.
/// </summary>
internal sealed class LeaderHints(BrokerEnvironment node, Connection connection)
{
    private readonly SortedDictionary<NodeId, (PeerAddress Address, string? Rack)> _nodes = [];
    private readonly MetadataImage _image = node.Metadata.Current;

    /// <summary>The leaders found so far that the client can reach by its listener, each once.</summary>
    public IEnumerable<(NodeId Id, PeerAddress Address, string? Rack)> Nodes =>
        _nodes.Select(node => (node.Key, node.Value.Address, node.Value.Rack));

    /// <summary>The leader and its epoch; null for an unknown partition, or one without a leader that responds.</summary>
    public (NodeId Leader, LeaderEpoch Epoch)? Find(Uuid topicId, string topicName, int index)
    {
        var topic = topicId.IsZero ? _image.FindTopic(topicName) : _image.FindTopic(topicId);
        if (topic is null || !topic.Partitions.TryGetValue(index, out var placed) || _image.LeaderForClients(placed) == NodeId.None)
            return null;
        if (_image.Brokers.TryGetValue(placed.Leader, out var leader) && node.Advertised.AddressOf(leader, connection) is { } address)
            _nodes[placed.Leader] = (address, leader.Rack);
        return (placed.Leader, placed.LeaderEpoch);
    }
}
