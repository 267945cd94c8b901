using LogCluster.Cli.Client;
using LogCluster.Cli.Output;
using LogCluster.Protocol;

namespace LogCluster.Cli.Commands;

/// <summary>
/// <c>logctl cluster forget</c>: removes stopped nodes from the brokers and from the voters. A running controller would register and join
/// again, so the command waits until the node has stopped. A node that comes back later joins as a new one.
/// </summary>
internal static class ClusterForgetCommand
{
    /// <summary>Every running node fetches the metadata log at least twice a second.</summary>
    private const long SilenceMsMin = 3_000;

    public static LogctlCommand Create(CommonOptions common)
    {
        var nodes = new NodeSelection("The ids of the stopped nodes.");
        var command = new LogctlCommand(
            "forget",
            "Removes stopped nodes from the cluster. Waits until --timeout for their stop, and refuses if they have partitions.",
            "logctl cluster forget 4 5",
            "logctl cluster forget 4- --timeout 300"
        );
        nodes.AddTo(command);
        return command.WithChange(common, async context =>
        {
            var stopped = await nodes.ResolveAsync(context);
            if (stopped.Count == 0)
                return;
            // Without one, nothing says which nodes have stopped.
            await context.Cluster.ControllerAsync();
            foreach (var node in stopped)
                await UntilStoppedAsync(context.Cluster, node);
            await CheckReplicasAsync(context.Cluster, stopped);
            using var rows = context.Rows("node", "action");
            foreach (var node in stopped)
                rows.Write(node, await ForgetAsync(context.Cluster, node) ? "forgotten" : "was not in the cluster");
        });
    }

    private static async Task UntilStoppedAsync(Cluster cluster, int node)
    {
        var delay = new RetryDelay(cluster.Timeout);
        for (var isFirst = true; await IsRunningAsync(cluster, node); isFirst = false)
        {
            if (isFirst)
                CommandContext.Errors.WriteLine($"Waiting until node {node} has stopped");
            if (!await delay.WaitAsync())
                throw new LogctlException($"Node {node} is running. Stop it first.");
        }
    }

    private static async Task<bool> IsRunningAsync(Cluster cluster, int node)
    {
        var broker = (await cluster.DescribeBrokersAsync()).FirstOrDefault(broker => broker.Info.Id.Value == node);
        // The node is meant to be silent.
        cluster.Gaps.Take();
        if (broker is { IsFenced: false } or { Responds: true })
            return true;
        var replicas = (await cluster.DescribeQuorumAsync()).Replicas.Select(replica => replica.Replica).ToList();
        var nowMs = replicas.Max(replica => replica.LastFetchTimestamp);
        return replicas.Exists(replica => replica.ReplicaId == node && nowMs - replica.LastFetchTimestamp < SilenceMsMin);
    }

    private static async Task CheckReplicasAsync(Cluster cluster, IReadOnlySet<int> nodes)
    {
        var places = (await cluster.DescribeAsync(null)).Topics.Values.SelectMany(topic => topic.Places).ToList();
        foreach (var node in nodes)
        {
            if (places.FindAll(place => place.Info.Replicas.Contains(node)) is { Count: > 0 } left)
                throw new LogctlException(
                    $"Node {node} still has replicas, such as {left[0].Id}. Move them first: logctl cluster drain {node} --execute"
                );
        }
    }

    /// <summary>False if the cluster does not know the node.</summary>
    private static async Task<bool> ForgetAsync(Cluster cluster, int node)
    {
        var controller = await cluster.ControllerAsync();
        using var response = await controller.SendAsync(new UnregisterBrokerRequest { BrokerId = node });
        var isBroker = response.Body.ErrorCode != ErrorCode.BrokerIdNotRegistered;
        if (isBroker)
            response.Body.ErrorCode.ThrowIfError($"Broker {node}", response.Body.ErrorMessage);
        var voters = (await cluster.DescribeQuorumAsync()).Partition.CurrentVoters.FindAll(voter => voter.ReplicaId == node);
        foreach (var voter in voters)
        {
            using var removed = await controller.SendAsync(
                new RemoveRaftVoterRequest
                {
                    ClusterId = null,
                    VoterId = node,
                    VoterDirectoryId = voter.ReplicaDirectoryId,
                }
            );
            removed.Body.ErrorCode.ThrowIfError($"Controller {node}", removed.Body.ErrorMessage);
        }

        return isBroker || voters.Count > 0;
    }
}
