using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Clients;

namespace LogCluster.Simulation.Clusters;

/// <summary>
/// A client of a whole cluster. It keeps connections to the nodes, and the leaders from the metadata. It ignores metadata with an older
/// leader epoch (KIP-320).
/// </summary>
internal abstract class ClusterClient(ClusterWorkload workload, string name) : ClientMachine(workload.Common, name)
{
    protected static readonly TimeSpan MetadataTimeout = TimeSpan.FromSeconds(3);

    private const short MetadataVersion = 12;

    private readonly SortedDictionary<(int Node, bool IsMetadata), PeerClient> _connections = [];

    // The order of this dictionary has no effect.
    private readonly Dictionary<PartitionHistory, Placement> _placements = [];

    private (int Node, PeerClient Connection)? _gateway;

    protected SimulatedCluster Cluster => workload.Cluster;

    protected ClusterWorkload Shared => workload;

    /// <summary>Whether its requests go to the gateway of any node, in place of the node that it names.</summary>
    protected virtual bool UsesGateway => false;

    /// <summary>The node that a load balancer has chosen. It stays until the connection fails.</summary>
    protected (int Node, PeerClient Connection) Gateway => _gateway ??= (AnyNode(), new PeerClient(Network, Name, Time));

    protected int AnyNode() => Random.Next(1, Cluster.Ids.Count + 1);

    /// <summary>
    /// Throws <see cref="IOException"/>. Metadata requests have their own connection, so that they do not wait behind long polls.
    /// </summary>
    protected Task<BrokerResponse<TResponse>> CallAsync<TRequest, TResponse>(
        int node,
        IRequest<TRequest, TResponse> request,
        short version,
        TimeSpan timeout,
        bool isMetadata = false
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        if (UsesGateway && !isMetadata)
            return CallGatewayAsync();
        if (!_connections.TryGetValue((node, isMetadata), out var connection))
            _connections[(node, isMetadata)] = connection = new PeerClient(Network, Name, Time);
        return connection.SendAsync(Cluster.AddressOf(node), request, version, timeout);

        async Task<BrokerResponse<TResponse>> CallGatewayAsync()
        {
            var gateway = Gateway;
            try
            {
                return await gateway.Connection.SendAsync(
                    new(Cluster.NameOf(gateway.Node), ClusterNodes.GatewayPort),
                    request,
                    version,
                    timeout
                );
            }
            catch (IOException) when (_gateway == gateway)
            {
                _gateway = null;
                throw;
            }
        }
    }

    protected async Task<Placement?> FindAsync(PartitionHistory partition)
    {
        if (_placements.TryGetValue(partition, out var known) && known.Leader >= 0)
            return known;
        try
        {
            if (await FetchTopicAsync(AnyNode(), partition.Topic) is not { } topic)
                return null;
            foreach (var found in topic.Partitions.Where(found => found.PartitionIndex < partition.Topic.Partitions.Count))
                Learn(
                    partition.Topic.Partitions[found.PartitionIndex],
                    new Placement(found.LeaderId, found.LeaderEpoch, [.. found.ReplicaNodes])
                );
        }
        catch (IOException)
        {
            return null;
        }

        return _placements.TryGetValue(partition, out known) && known.Leader >= 0 ? known : null;
    }

    /// <summary>The metadata that a node has of a topic; null if it does not know it. Throws <see cref="IOException"/>.</summary>
    protected async Task<MetadataResponse.MetadataResponseTopic?> FetchTopicAsync(int node, TopicHistory topic)
    {
        var byId = !topic.Id.IsZero;
        var request = new MetadataRequest
        {
            Topics = [new() { TopicId = byId ? topic.Id : Uuid.Zero, Name = byId ? null : topic.Name }],
            AllowAutoTopicCreation = false,
        };
        using var response = await CallAsync(node, request, MetadataVersion, MetadataTimeout, isMetadata: true);
        return response.Body.Topics is [{ ErrorCode: ErrorCode.None } only] ? only : null;
    }

    private void Learn(PartitionHistory partition, Placement found)
    {
        if (!_placements.TryGetValue(partition, out var known) || found.LeaderEpoch >= known.LeaderEpoch)
            _placements[partition] = found;
    }

    /// <summary>Finds the leader again before the next request.</summary>
    protected void ForgetLeader(PartitionHistory partition)
    {
        if (_placements.TryGetValue(partition, out var known))
            _placements[partition] = known with { Leader = -1 };
    }

    protected sealed record Placement(int Leader, int LeaderEpoch, IReadOnlyList<int> Replicas);
}

/// <summary>The response to a fetch of one partition, with a copy of the records.</summary>
internal sealed record FetchedData(ErrorCode ErrorCode, long HighWatermark, byte[] Bytes)
{
    public long LastStableOffset { get; private init; } = -1;

    /// <summary>The aborted transactions among the records, for read_committed.</summary>
    public IReadOnlyList<FetchResponse.AbortedTransaction> Aborted { get; private init; } = [];

    public static FetchedData Of(FetchResponse response) =>
        response is { ErrorCode: ErrorCode.None, Responses: [{ Partitions: [var only] }] }
            ? new FetchedData(only.ErrorCode, only.HighWatermark, only.Records.Memory.ToArray())
            {
                LastStableOffset = only.LastStableOffset,
                Aborted = only.AbortedTransactions ?? [],
            }
            : new FetchedData(response.ErrorCode == ErrorCode.None ? ErrorCode.UnknownServerError : response.ErrorCode, -1, []);
}

/// <summary>The state that all clients of a cluster share.</summary>
internal sealed record ClusterWorkload(SimulatedCluster Cluster, Workload Common)
{
    public SingleCopyLedger SingleCopies { get; } = new(Cluster);

    public ClusterHistory History => Common.History;

    public SimulatedWorld World => Common.World;

    public bool IsEnding => Common.IsEnding;
}
