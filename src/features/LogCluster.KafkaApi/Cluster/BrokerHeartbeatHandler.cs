using System.Collections.Concurrent;
using LogCluster.Core;
using LogCluster.KafkaApi.Requests;
using LogCluster.Networking;
using LogCluster.Node.Controllers;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Cluster;

/// <summary>
/// BrokerHeartbeat 0-2 (KIP-631): renews a broker's session, and unfences the broker or lets it shut down. The controller is notified
/// immediately when the heartbeat connection breaks. A dead process closes its connections, whereas a slow process does not.
/// </summary>
public sealed class BrokerHeartbeatHandler(ControllerClient controller, NodeFailures failures)
    : ApiHandler<BrokerHeartbeatRequest, BrokerHeartbeatResponse>
{
    /// <summary>The id and epoch of the broker that sends heartbeats on each connection.</summary>
    private readonly ConcurrentDictionary<Connection, (NodeId Broker, long Epoch)> _brokers = new();

    /// <summary>The connections whose heartbeat awaits its response, which may require a commit.</summary>
    private readonly ConcurrentDictionary<Connection, NodeId> _waiting = new();

    protected override Admission Authorize(BrokerHeartbeatRequest request, RequestContext context) =>
        RequireNode(context, fault => new() { ErrorCode = fault.Code });

    protected override async ValueTask<BrokerHeartbeatResponse?> HandleAsync(BrokerHeartbeatRequest request, RequestContext context)
    {
        _waiting[context.Connection] = new NodeId(request.BrokerId);
        try
        {
            var response = await controller.HeartbeatAsync(request);
            if (response.ErrorCode == ErrorCode.None)
                Remember(context.Connection, (new NodeId(request.BrokerId), request.BrokerEpoch));
            return response;
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return new BrokerHeartbeatResponse { ErrorCode = ControllerFaults.Of(e).Code };
        }
        finally
        {
            _waiting.TryRemove(context.Connection, out _);
        }
    }

    private void Remember(Connection connection, (NodeId Broker, long Epoch) broker)
    {
        if (!_brokers.TryAdd(connection, broker))
            _brokers[connection] = broker;
        else
            ReportWhenClosedAsync(connection).OnFailure(failure => failures.Report(FailureDomain.Request, "from a broker", failure));
    }

    private async Task ReportWhenClosedAsync(Connection connection)
    {
        await connection.Closed;
        if (!_brokers.TryRemove(connection, out var broker) || HasReconnected(broker.Broker, connection))
            return;
        try
        {
            await controller.BrokerDisconnectedAsync(broker.Broker, broker.Epoch);
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            // Another controller leads now, and will notice by itself.
        }
    }

    /// <summary>Returns whether the broker has opened another connection, as it does when a heartbeat times out.</summary>
    private bool HasReconnected(NodeId broker, Connection closed) =>
        _waiting.Any(other => other.Value == broker && other.Key != closed) || _brokers.Values.Any(other => other.Broker == broker);
}
