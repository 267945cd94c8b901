using LogCluster.Core;
using LogCluster.KafkaApi.Requests;
using LogCluster.Networking;
using LogCluster.Node.Settings;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// Rewrites the broker ids and addresses in a response to point to the gateway. Leader epochs and replica lists are unchanged. Leader hints
/// (KIP-951) are removed, because they would make a client retry before this node knows the new leader.
/// </summary>
/// <param name="showsNodes">Whether the real broker ids are shown, so that only addresses are rewritten.</param>
internal readonly struct ClusterView(AdvertisedListeners advertised, RequestContext context, bool showsNodes)
{
    private const int Id = GatewaySettings.BrokerId;

    public void Apply(IMessage message)
    {
        switch (message)
        {
            case ProduceResponse response:
                response.NodeEndpoints.Clear();
                response.Responses.ForEach(topic => topic.PartitionResponses.ForEach(one => one.CurrentLeader = null));
                break;
            case FetchResponse response:
                response.NodeEndpoints.Clear();
                response.Responses.ForEach(topic => topic.Partitions.ForEach(one => one.CurrentLeader = null));
                break;
            case ShareFetchResponse response:
                response.NodeEndpoints.Clear();
                response.Responses.ForEach(topic =>
                    topic.Partitions.ForEach(one => one.CurrentLeader = new() { LeaderId = -1, LeaderEpoch = -1 })
                );
                break;
            case ShareAcknowledgeResponse response:
                response.NodeEndpoints.Clear();
                response.Responses.ForEach(topic =>
                    topic.Partitions.ForEach(one => one.CurrentLeader = new() { LeaderId = -1, LeaderEpoch = -1 })
                );
                break;
            case ApiVersionsResponse response:
                response.IsGateway = showsNodes;
                break;
            case DescribeTopicPartitionsResponse response:
                foreach (var partition in response.Topics.SelectMany(topic => topic.Partitions))
                    partition.LeaderId = Shown(partition.LeaderId);
                break;
            case MetadataResponse response:
                Apply(response, advertised.GatewayAddressFor(context));
                break;
            case DescribeClusterResponse { ErrorCode: ErrorCode.None } response:
                Apply(response, advertised.GatewayAddressFor(context));
                break;
            case FindCoordinatorResponse response:
                Apply(response, advertised.GatewayAddressFor(context));
                break;
        }
    }

    private int Shown(int broker) => showsNodes || broker < 0 ? broker : Id;

    private void Apply(MetadataResponse response, PeerAddress address)
    {
        if (!showsNodes)
            (response.Brokers, response.ControllerId) = ([new() { NodeId = Id }], Id);
        response.Brokers.ForEach(broker => (broker.Host, broker.Port) = address);
        foreach (var partition in response.Topics.SelectMany(topic => topic.Partitions))
            partition.LeaderId = Shown(partition.LeaderId);
    }

    private void Apply(DescribeClusterResponse response, PeerAddress address)
    {
        if (!showsNodes)
            (response.Brokers, response.ControllerId) = ([new() { BrokerId = Id }], Id);
        response.Brokers.ForEach(broker => (broker.Host, broker.Port) = address);
    }

    private void Apply(FindCoordinatorResponse response, PeerAddress address)
    {
        if (response.Host.Length > 0)
            (response.NodeId, response.Host, response.Port) = (Shown(response.NodeId), address.Host, address.Port);
        foreach (var found in response.Coordinators.Where(found => found.ErrorCode == ErrorCode.None))
            (found.NodeId, found.Host, found.Port) = (Shown(found.NodeId), address.Host, address.Port);
    }
}
