using LogCluster.RocketMq.Runtime;

namespace LogCluster.RocketMq.Clients;

/// <summary>Lists this node's RocketMQ connections, and closes those that are idle or do not read their responses. Thread-safe.</summary>
internal sealed class ClientTable(RocketMqContext node)
{
    /// <summary>The time without a request or heartbeat after which a client counts as dead. Clients send one every 30 s.</summary>
    public const int IdleMsMax = 120_000;

    /// <summary>The idle limit after unsigned name server requests. It avoids the log event of an authentication timeout.</summary>
    private const int UnauthenticatedIdleMsMax = 5_000;

    private static readonly TimeSpan StallMax = TimeSpan.FromSeconds(60);

    /// <summary>The stall limit while other clients wait for the memory that a stalled client may hold.</summary>
    private static readonly TimeSpan ContendedStallMax = TimeSpan.FromSeconds(3);

    private readonly HashSet<RemotingClient> _clients = [];
    private bool _isWatching;

    public List<RemotingClient> Where(Func<RemotingClient, bool> matches)
    {
        lock (_clients)
            return [.. _clients.Where(matches)];
    }

    public void Add(RemotingClient client)
    {
        lock (_clients)
        {
            _clients.Add(client);
            if (!_isWatching)
                node.Spawn(WatchAsync);
            _isWatching = true;
        }
    }

    public void Remove(RemotingClient client)
    {
        lock (_clients)
            _clients.Remove(client);
    }

    /// <summary>Offers a request to each broker in turn, until one has a matching client. Returns null if none has.</summary>
    /// <param name="isRandomOrder">Whether to spread the offers, instead of beginning with this node.</param>
    public async Task<OfferResult?> OfferAsync(IMessage offer, bool isRandomOrder = false)
    {
        foreach (var broker in node.Cluster.LiveBrokers.OrderBy(id => id == node.Self && !isRandomOrder ? -1 : node.NextRandom()))
        {
            if (await node.Links.CallAsync<OfferResult>(broker, offer) is { IsAccepted: true } result)
                return result;
        }

        return null;
    }

    private bool IsIdle(RemotingClient client) =>
        node.MonotonicMs - client.ActiveMs
        > (client is { IsUnauthenticated: true, HasSentRequest: true } ? UnauthenticatedIdleMsMax : IdleMsMax);

    private async Task WatchAsync()
    {
        while (await node.PauseAsync(1_000))
        {
            var stallMax = node.Budgets.Deliveries.AwaitedBytes + node.Budgets.Requests.AwaitedBytes > 0 ? ContendedStallMax : StallMax;
            foreach (var dead in Where(client => IsIdle(client) || client.Connection.SlowSendTime > stallMax))
                dead.Connection.Dispose();
            lock (_clients)
            {
                _isWatching = _clients.Count > 0;
                if (!_isWatching)
                    return;
            }
        }
    }
}
