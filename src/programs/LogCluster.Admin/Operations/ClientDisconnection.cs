using LogCluster.Admin.Connections;
using LogCluster.Admin.Nodes;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Admin.Operations;

/// <summary>Closes the connections of clients in any protocol. It requires ALTER on the cluster.</summary>
public sealed class ClientDisconnection(AdminClient admin)
{
    public async Task<DisconnectionPlan> PlanAsync(ClientFilter filter)
    {
        if (filter is { User: null, Client: null, Address: null })
            throw new AdminException("Select the connections by user, client or address.");
        var connections = (await ClientSurvey.ReadAsync(admin.Cluster, filter)).ByConnection();
        // This tool's own connections must carry the requests.
        connections.RemoveAll(one => filter.Client is null && one.QuotaClientId == admin.Cluster.ClientId);
        return connections.Count > 0
            ? new(connections, [new PlanWarning.ClientsDisconnected(connections.Count)])
            : throw new AdminException("No open connection matches, or you lack permission to see it.");
    }

    /// <summary>Closes the planned connections, and returns how many were still open.</summary>
    public async Task<int> ApplyAsync(DisconnectionPlan plan)
    {
        var closedCount = 0;
        foreach (var ofBroker in plan.Connections.GroupBy(one => one.Brokers[0], one => one.Address))
        {
            var broker = await admin.Cluster.ConnectAsync(new(ofBroker.Key));
            var result = await broker.Rpc.CallAsync(RpcCalls.CloseConnections, new() { Addresses = [.. ofBroker] });
            result.Code.ThrowIfError($"The connections of broker {ofBroker.Key}", result.Error?.Message);
            closedCount += result.Response!.ClosedCount;
        }

        return closedCount;
    }
}

public sealed record DisconnectionPlan(IReadOnlyList<ClientLoad> Connections, IReadOnlyList<PlanWarning> Warnings);
