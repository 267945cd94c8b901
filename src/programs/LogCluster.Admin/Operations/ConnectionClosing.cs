using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;

namespace LogCluster.Admin.Operations;

/// <summary>Closes AMQP connections. Closing another user's connection requires ALTER on the cluster.</summary>
public sealed class ConnectionClosing(AdminClient admin)
{
    private readonly ManagementClient _amqp = new(admin.Cluster);

    /// <summary>Finds the connections to close.</summary>
    /// <param name="name">The name of a connection, the address of its client, or the name that clients have given themselves.</param>
    public async Task<ClosingPlan> PlanAsync(string name) =>
        (await _amqp.ConnectionsAsync()).FindAll(one => one.Name == name || one.Name.Split(' ')[0] == name || one.Client == name)
            is [_, ..] found
            ? new(found, [new PlanWarning.ConnectionsClosed(found.Count)])
            : throw new AdminException($"There is no connection {name}, or you lack permission to see it.");

    public async Task ApplyAsync(ClosingPlan plan)
    {
        foreach (var connection in plan.Connections)
            await _amqp.CloseAsync(connection.Name);
    }
}

public sealed record ClosingPlan(IReadOnlyList<AmqpConnectionRow> Connections, IReadOnlyList<PlanWarning> Warnings);
