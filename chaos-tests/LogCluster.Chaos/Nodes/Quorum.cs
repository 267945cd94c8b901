using LogCluster.Networking;
using LogCluster.Protocol;

namespace LogCluster.Chaos.Nodes;

/// <summary>The controllers of a cluster, and requests that Confluent.Kafka's admin client does not have.</summary>
internal static class Quorum
{
    private const string MetadataTopic = "__cluster_metadata";
    private const int Voters = Cluster.Size;
    private const int RecentMs = 5_000;

    /// <summary>Throws <see cref="IOException"/> if the first node cannot be reached.</summary>
    public static async Task<TResponse> RequestAsync<TRequest, TResponse>(
        Cluster cluster,
        IRequest<TRequest, TResponse> request,
        short version
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        var address = new PeerAddress(cluster.Nodes[0].Address, Node.Port);
        using var client = await BrokerClient.ConnectAsync(
            cluster.Dialer,
            address,
            "administrator",
            TimeProvider.System,
            Wait.DefaultTimeout
        );
        using var response = await client.SendAsync(request, version, Wait.DefaultTimeout);
        return response.Body;
    }

    /// <summary>Null while no controller is active.</summary>
    public static async Task<DescribeQuorumResponse.PartitionData?> DescribeAsync(Cluster cluster)
    {
        var request = new DescribeQuorumRequest
        {
            Topics = [new() { TopicName = MetadataTopic, Partitions = [new() { PartitionIndex = 0 }] }],
        };
        var response = await RequestAsync(cluster, request, version: 2);
        return response.Topics is [{ Partitions: [{ LeaderId: > 0 } partition] }] ? partition : null;
    }

    /// <summary>True if every node votes, and has the metadata log. A voter whose directory is gone is no longer up to date.</summary>
    public static async Task<bool> IsCompleteAsync(Cluster cluster)
    {
        if (await DescribeAsync(cluster) is not { CurrentVoters.Count: Voters } partition)
            return false;
        var times = partition.CurrentVoters.Select(voter => voter.LastCaughtUpTimestamp).ToList();
        return times.Max() - times.Min() < RecentMs;
    }

    /// <summary>The node whose controller is active. The cluster must be complete.</summary>
    public static Node ActiveController(Cluster cluster) =>
        DescribeAsync(cluster).GetAwaiter().GetResult() is { } partition ? cluster.Nodes[partition.LeaderId - 1] : cluster.Nodes[0];
}
