using System.Collections.Concurrent;
using LogCluster.Core.Buffers;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Grpc.Runtime;
using LogCluster.RocketMq.Grpc.Wire;

namespace LogCluster.RocketMq.Grpc.Clients;

/// <summary>Lists this node's gRPC clients, and ends those that have disconnected or stopped their heartbeats. Thread-safe.</summary>
internal sealed class GrpcClients(GrpcContext grpc)
{
    private const int IdLengthMax = 255;

    private readonly ConcurrentDictionary<(Connection Connection, string Id), (GrpcClient Client, MemoryBudget Pool)> _clients = new();

    public IEnumerable<GrpcClient> All => _clients.Select(entry => entry.Value.Client);

    /// <summary>Returns the client of an authenticated call, and notes its activity.</summary>
    public GrpcClient Use(Connection connection, string id)
    {
        if (!_clients.TryGetValue((connection, id), out var known))
            return Add(connection, id);
        known.Client.ActiveMs = grpc.Node.MonotonicMs;
        return known.Client;
    }

    private GrpcClient Add(Connection connection, string id)
    {
        if (id.Length is 0 or > IdLengthMax)
            throw new StatusException(V2.Code.ClientIdRequired, $"The header x-mq-client-id must have 1 to {IdLengthMax} characters.");
        var pool = grpc.Node.Budgets.Clients.ShareOf(connection.Caller.Principal);
        if (!pool.TryAcquire(GrpcClient.OverheadBytes))
            throw new StatusException(V2.Code.TooManyRequests, Request.OutOfMemory(pool).Message);
        var client = new GrpcClient(grpc, connection, id);
        var winner = _clients.GetOrAdd((connection, id), (client, pool)).Client;
        if (winner == client)
            grpc.Node.Spawn(() => WatchAsync(connection, id, client));
        else
            pool.Release(GrpcClient.OverheadBytes);
        return winner;
    }

    private async Task WatchAsync(Connection connection, string id, GrpcClient client)
    {
        using (client)
        using (var end = CancellationTokenSource.CreateLinkedTokenSource(connection.Closing, client.Ended))
        {
            while (!end.IsCancellationRequested && grpc.Node.MonotonicMs - client.ActiveMs < ClientTable.IdleMsMax)
                await grpc.Node.PauseAsync(ClientTable.IdleMsMax / 4, end.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (_clients.TryRemove((connection, id), out var removed))
                removed.Pool.Release(GrpcClient.OverheadBytes);
        }
    }
}
