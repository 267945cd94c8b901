using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Nodes;

/// <summary>
/// <c>logctl cluster forget</c>: unregisters stopped nodes as brokers and removes them from the controller quorum. It waits for each node
/// to stop, because a running controller would rejoin. A node that returns later joins as a new node. A former broker that still runs as a
/// voter loses only its broker registration.
/// </summary>
internal static class ClusterForgetCommand
{
    /// <summary>
    /// The time without a metadata fetch, in ms, after which a node is considered stopped. A running node fetches twice per second.
    /// </summary>
    private const long SilenceMsMin = 3_000;

    /// <summary>How long a controller must outlive its broker to count as still running rather than shutting down.</summary>
    private static readonly TimeSpan StopTimeMax = TimeSpan.FromSeconds(8);

    public static LogctlCommand Create(CommonOptions common)
    {
        var (nodes, execute) = (new NodeSelection("The ids of the stopped nodes."), ExecuteOption.Create());
        var command = new LogctlCommand(
            "forget",
            "Remove stopped nodes from the cluster. It waits up to --timeout for them to stop, and fails if they still host replicas.",
            "logctl cluster forget 4 5 --execute",
            "logctl cluster forget 4- --timeout 5m --execute"
        );
        nodes.AddTo(command);
        command.Options.Add(execute);
        return command.WithChange(common, async context =>
        {
            var stopped = await nodes.ResolveAsync(context);
            if (stopped.Count == 0)
                return;
            // Without one, nothing says which nodes have stopped.
            await context.Cluster.Quorum.ConnectAsync();
            var named = (await context.Admin.Nodes.DescribeBrokersAsync()).Where(broker => stopped.Contains(broker.Info.Id.Value));
            var formerBrokers = await context.Admin.Nodes.FindFormerBrokersAsync(named, StopTimeMax);
            foreach (var node in context.Get(execute) ? stopped.Except(formerBrokers) : [])
                await UntilStoppedAsync(context.Admin, node);
            await CheckReplicasAsync(context.Admin, stopped);
            if (ExecuteOption.OnlyPreviews(context, execute, $"forget these nodes once they have stopped: {string.Join(", ", stopped)}"))
                return;
            using var rows = context.Rows("node", "action");
            foreach (var node in formerBrokers)
            {
                await context.Admin.Nodes.UnregisterBrokerAsync(node);
                rows.Write(node, "forgotten as a broker; stays a controller");
            }

            foreach (var node in stopped.Except(formerBrokers))
            {
                var wasKnown = await context.Admin.Nodes.ForgetAsync(node);
                rows.Write(node, wasKnown ? "forgotten" : "was not in the cluster");
            }
        });
    }

    private static async Task UntilStoppedAsync(AdminClient admin, int node)
    {
        var delay = new RetryDelay(TimeProvider.System, admin.Cluster.Timeout);
        for (var isFirst = true; await IsRunningAsync(admin, node); isFirst = false)
        {
            if (isFirst)
                CommandContext.Errors.WriteLine($"Waiting until node {node} has stopped");
            if (delay.IsOver)
                throw new LogctlException($"Node {node} is running. Stop it first.");
            await delay.WaitAsync();
        }
    }

    private static async Task<bool> IsRunningAsync(AdminClient admin, int node)
    {
        var broker = (await admin.Nodes.DescribeBrokersAsync()).FirstOrDefault(broker => broker.Info.Id.Value == node);
        // The node is meant to be silent.
        admin.Cluster.Gaps.Take();
        if (broker is { IsFenced: false } or { Responds: true })
            return true;
        var replicas = (await admin.Cluster.Quorum.DescribeAsync()).Replicas.Select(replica => replica.Replica).ToList();
        var wallClockMs = replicas.Max(replica => replica.LastFetchTimestamp);
        return replicas.Exists(replica => replica.ReplicaId == node && wallClockMs - replica.LastFetchTimestamp < SilenceMsMin);
    }

    private static async Task CheckReplicasAsync(AdminClient admin, IReadOnlySet<int> nodes)
    {
        var places = (await admin.Cluster.DescribeAsync(null, withHidden: true)).Topics.Values.SelectMany(topic => topic.Places).ToList();
        foreach (var node in nodes)
        {
            if (places.FindAll(place => place.Info.Replicas.Contains(node)) is { Count: > 0 } left)
                throw new LogctlException(
                    $"Node {node} still has replicas, such as {left[0].Id}. Move them first: logctl cluster drain {node} --execute"
                );
        }
    }
}
