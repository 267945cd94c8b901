using LogCluster.Admin.Connections;
using LogCluster.Admin.Outages;

namespace LogCluster.Admin.Health;

/// <summary>
/// Checks whether a node can stop safely, like <c>/health/safe-to-stop</c>, but remotely and for any cluster. A preStop hook can run the
/// check without a shell.
/// </summary>
internal static class StopCheck
{
    public static async Task<(Finding? Summary, List<Finding> Problems)> RunAsync(AdminClient admin, NodeId node)
    {
        if (await ReplicationState.TryReadAsync(admin) is not { } state)
            return (null, [new Finding.NoTakeover()]);
        if (!state.Brokers.Any(broker => broker.Id == node.Value) && !state.Voters.Any(voter => voter.Id == node))
            throw new AdminException($"Node {node} is not part of the cluster.");
        var inService = state.Brokers.Where(broker => broker.IsInService).Select(broker => new NodeId(broker.Id)).ToHashSet();
        var safety = StopSafety.Of(
            node,
            state.Partitions.Where(partition => partition.Replicas.Contains(node)),
            inService.Contains,
            state.Voters
        );
        return (new Finding.MayStop(safety), [.. safety.Reasons.Select(reason => new Finding.MustNotStop(reason))]);
    }
}
