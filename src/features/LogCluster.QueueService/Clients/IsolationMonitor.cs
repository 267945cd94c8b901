using LogCluster.Node.Logging;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Closes the client connections of an isolated node, so that the clients reconnect elsewhere. A node is isolated when it has had neither a
/// controller nor a routing lease for the broker session timeout. The cluster has fenced it by then, but cannot notify it. A controller
/// outage or a leader failover alone does not count as isolation. Thread-safe.
/// </summary>
internal sealed class IsolationMonitor(AmqpContext node, TopologyCache topology)
{
    private const int CheckIntervalMs = 500;

    private volatile bool _hasTimedOut;

    private bool HasContact => topology.HasLease || !node.Services.Gate.IsInDoubt;

    /// <summary>Throws CONNECTION_FORCED if the node is isolated, to reject a new connection. Clients retry after this error.</summary>
    public void ThrowIfIsolated()
    {
        if (_hasTimedOut && !HasContact)
            throw CloseReason();
    }

    /// <summary>
    /// Checks periodically for isolation until the node stops. Time is measured in checks, so a process pause does not count as isolation.
    /// </summary>
    public async Task RunAsync(Registry<IOpenConnection> connections)
    {
        for (var silentMs = 0L; !node.IsStopped; await node.PauseAsync(CheckIntervalMs))
        {
            silentMs = HasContact ? 0 : silentMs + CheckIntervalMs;
            var hasTimedOut = silentMs > node.Config.BrokerSessionTimeoutMs;
            if (hasTimedOut && !_hasTimedOut)
                node.LogOf(LogArea.Network).LogAmqpNodeIsolated();
            _hasTimedOut = hasTimedOut;
            if (hasTimedOut)
                connections.All.ForEach(open => open.PostClose(CloseReason()));
        }
    }

    private static AmqpException CloseReason() =>
        new(ReplyCode.ConnectionForced, "this node cannot reach the rest of the cluster; connect to another node");
}
