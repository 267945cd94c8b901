using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Replication;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Node.Coordination;

/// <summary>
/// Routes calls to partition leaders: directly if this node is the leader, otherwise over the network. Each router has its own connections,
/// so slow calls for one purpose do not delay others. Thread-safe.
/// </summary>
/// <param name="purpose">The prefix of the client id.</param>
/// <param name="timeout">How long a leader may take to respond.</param>
public sealed class LeaderRouter(NodeId self, string purpose, TimeSpan timeout, NodeReplication replication, NodeRuntime runtime)
    : IDisposable
{
    private readonly PeerClients<NodeId> _clients = OpenClients($"{purpose}-{self}", replication, runtime);
    private readonly CancellationTokenSource _stop = new();

    public bool IsStopped => _stop.IsCancellationRequested;

    /// <summary>
    /// Returns the leader in the latest metadata: <see cref="NodeId.None"/> if there is no leader, or null if the partition does not exist.
    /// </summary>
    public NodeId? LeaderOf(TopicPartition partition) =>
        replication.Image.FindTopic(partition.Topic)?.Partitions.GetValueOrDefault(partition.Partition)?.Leader;

    /// <summary>Returns the partition whose leader coordinates a key; null if the system topic does not exist yet.</summary>
    public TopicPartition? ShardOf(SystemTopic kind, string key) =>
        replication.Image.FindTopic(kind.Name) is { } topic ? ShardOf(topic, key) : null;

    /// <summary>Returns the partition of a coordinator topic that stores a key.</summary>
    public static TopicPartition ShardOf(TopicImage topic, string key) =>
        new(topic.Name, KeyPartitioner.PartitionOf(key, topic.Partitions.Count));

    /// <summary>
    /// Calls each leader once with its partitions, concurrently, and returns all their results. Partitions whose leader is unknown or does
    /// not respond add none.
    /// </summary>
    /// <param name="here">Runs for the partitions that this node leads.</param>
    /// <param name="there">Runs for each other leader, and uses <see cref="SendAsync"/>.</param>
    public async Task<List<TResult>> CallAsync<TResult>(
        IEnumerable<TopicPartition> partitions,
        Func<List<TopicPartition>, Task<List<TResult>>> here,
        Func<NodeId, List<TopicPartition>, Task<List<TResult>>> there
    )
    {
        var calls = partitions
            .GroupBy(partition => LeaderOf(partition) ?? NodeId.None)
            .Where(led => led.Key != NodeId.None)
            .OrderBy(led => led.Key)
            .Select(led => led.Key == self ? here([.. led]) : there(led.Key, [.. led]))
            .ToList();
        var results = new List<TResult>();
        foreach (var call in calls)
        {
            try
            {
                results.AddRange(await call);
            }
            catch (IOException)
            {
                // The outcome is unknown. The caller gets no result for these partitions.
            }
        }

        return results;
    }

    /// <summary>Runs a call at the leader of one partition, here or on another broker.</summary>
    /// <param name="unreachable">The result if the leader is unknown or does not respond.</param>
    public async Task<TResult> CallAsync<TResult>(
        TopicPartition? partition,
        Func<Task<TResult>> here,
        Func<NodeId, Task<TResult>> there,
        TResult unreachable
    )
    {
        if (partition is null || LeaderOf(partition.Value) is not { } leader || leader == NodeId.None || IsStopped)
            return unreachable;
        try
        {
            return await (leader == self ? here() : there(leader));
        }
        catch (IOException)
        {
            return unreachable;
        }
    }

    /// <summary>Sends a request to a leader. Throws <see cref="IOException"/> if the leader does not respond in time.</summary>
    public Task<BrokerResponse<TResponse>> SendAsync<TRequest, TResponse>(
        NodeId leader,
        IRequest<TRequest, TResponse> request,
        short version,
        TimeSpan? requestTimeout = null
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse> =>
        _clients.For(leader).SendAsync(AddressOf(leader), request, version, requestTimeout ?? timeout);

    /// <inheritdoc cref="PeerClient.PipelineAsync"/>
    public Task<Task<BrokerResponse<TResponse>>> PipelineAsync<TRequest, TResponse>(
        NodeId leader,
        IRequest<TRequest, TResponse> request,
        short version
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse> => _clients.For(leader).PipelineAsync(AddressOf(leader), request, version, timeout);

    private PeerAddress AddressOf(NodeId leader)
    {
        Invariant.Check(leader != self);
        return replication.AddressOf(leader) ?? throw new IOException($"The address of broker {leader} is unknown.");
    }

    /// <summary>Returns a client for internal calls to another broker. It reflects the current metadata, so do not keep it.</summary>
    public RpcClient RpcTo(NodeId broker) => new BrokerRpc(this, broker, replication.Image);

    /// <summary>Repeats an attempt until it returns true, or the router stops. The pause doubles each time.</summary>
    public async Task RetryAsync(TimeSpan firstPause, TimeSpan pauseMax, Func<Task<bool>> attempt)
    {
        try
        {
            for (var pause = firstPause; ; pause = new Backoff(firstPause, pauseMax).Next(pause))
            {
                var isDone = await attempt();
                if (isDone)
                    return;
                await Task.Delay(pause, runtime.Time, _stop.Token);
            }
        }
        catch (OperationCanceledException) when (IsStopped)
        {
            // The node is stopping.
        }
    }

    private static PeerClients<NodeId> OpenClients(string clientId, NodeReplication replication, NodeRuntime runtime)
    {
        var clients = new PeerClients<NodeId>(runtime.ToBrokers, clientId, runtime.Time);
        replication.BrokerRestarted += broker => clients.For(broker).Disconnect();
        return clients;
    }

    /// <summary>Cancels all retries, and fails the in-flight requests.</summary>
    public void Dispose()
    {
        _stop.Cancel();
        _clients.Dispose();
    }

    private sealed class BrokerRpc(LeaderRouter router, NodeId broker, MetadataImage image) : RpcClient(image.NextOffset)
    {
        protected override async Task<RpcResult<IMessage>> SendAsync<TRequest, TResponse>(
            IRequest<TRequest, TResponse> carrier,
            short version,
            TimeSpan timeout,
            Func<TResponse, RpcResult<IMessage>> read
        )
        {
            using var response = await router.SendAsync(broker, carrier, version, timeout);
            return read(response.Body);
        }
    }
}
