using LogCluster.Cli.Client;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Health;

/// <summary>The result of one check. Without problems, <paramref name="Summary"/> says what is in order.</summary>
internal sealed record HealthCheck(string Area, string Summary, IReadOnlyList<string> Problems)
{
    public bool IsHealthy => Problems.Count == 0;
}

/// <summary>All checks of a cluster. Each still shows what it can find out while others fail.</summary>
internal static class HealthReport
{
    /// <param name="diskPercentMax">A log directory whose disk is fuller is a problem.</param>
    public static async Task<IReadOnlyList<HealthCheck>> RunAsync(Cluster cluster, double diskPercentMax, CancellationToken cancellation)
    {
        try
        {
            await cluster.AnyAsync();
        }
        catch (LogctlException e)
        {
            return
            [
                new HealthCheck("clients", "", ["Clients cannot read or write"]),
                new HealthCheck("brokers", "", [e.Message.TrimEnd('.')]),
            ];
        }

        return
        [
            await CheckAsync("clients", () => PartitionChecks.ClientsAsync(cluster)),
            await CheckAsync("controllers", () => NodeChecks.ControllersAsync(cluster)),
            await CheckAsync("brokers", () => NodeChecks.BrokersAsync(cluster)),
            await CheckAsync("leaders", () => PartitionChecks.LeadersAsync(cluster)),
            await CheckAsync("replicas", () => PartitionChecks.ReplicasAsync(cluster)),
            await CheckAsync("internal", () => InternalTopicChecks.RunAsync(cluster)),
            await CheckAsync("disks", () => NodeChecks.DisksAsync(cluster, diskPercentMax)),
            await CheckAsync("transactions", () => TransactionChecks.RunAsync(cluster)),
            await CheckAsync("groups", () => GroupChecks.RunAsync(cluster, cancellation)),
        ];
    }

    /// <summary>Whether this node may stop now without harm to the cluster.</summary>
    public static async Task<IReadOnlyList<HealthCheck>> BeforeStopAsync(Cluster cluster, int node) =>
        [await CheckAsync($"stop of {node}", () => StopCheck.RunAsync(cluster, new NodeId(node)))];

    private static async Task<HealthCheck> CheckAsync(string area, Func<Task<(string Summary, List<string> Problems)>> check)
    {
        try
        {
            var (summary, problems) = await check();
            return new HealthCheck(area, summary, problems);
        }
        catch (Exception e) when (e is LogctlException or IOException)
        {
            return new HealthCheck(area, "", [$"could not be checked: {e.Message.TrimEnd('.')}"]);
        }
    }
}
