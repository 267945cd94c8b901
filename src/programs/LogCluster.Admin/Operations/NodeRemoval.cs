using LogCluster.Admin.Connections;

namespace LogCluster.Admin.Operations;

/// <summary>
/// Unregisters stopped nodes as brokers and removes them from the controller quorum. It waits for each node to stop, because a running
/// controller would rejoin. A node that returns later joins as a new node. A former broker that still runs as a voter loses only its broker
/// registration.
/// </summary>
public sealed class NodeRemoval(AdminClient admin, IReadOnlySet<int> nodes)
{
    /// <summary>
    /// The time without a metadata fetch, in ms, after which a node is considered stopped. A running node fetches twice per second.
    /// </summary>
    private const long SilenceMsMin = 3_000;

    /// <summary>How long a controller must outlive its broker to count as still running rather than shutting down.</summary>
    private static readonly TimeSpan StopTimeMax = TimeSpan.FromSeconds(8);

    /// <summary>Returns the former brokers among the nodes. Throws <see cref="AdminException"/> if a node still has replicas.</summary>
    /// <param name="onWait">If not null, the plan waits until the nodes have stopped, and reports each node that it waits for.</param>
    public async Task<List<int>> PlanAsync(Action<int>? onWait)
    {
        // Without a controller, nothing says which nodes have stopped.
        await admin.Cluster.Quorum.ConnectAsync();
        var named = (await admin.Nodes.DescribeBrokersAsync()).Where(broker => nodes.Contains(broker.Info.Id.Value));
        var formerBrokers = await admin.Nodes.FindFormerBrokersAsync(named, StopTimeMax);
        foreach (var node in onWait is null ? [] : nodes.Except(formerBrokers))
            await UntilStoppedAsync(node, onWait!);
        await CheckReplicasAsync();
        return formerBrokers;
    }

    /// <summary>Removes the nodes one by one, and returns each outcome. Its plan must have waited for the nodes to stop.</summary>
    public async IAsyncEnumerable<(int Node, bool WasKnown)> ApplyAsync(List<int> formerBrokers)
    {
        foreach (var node in formerBrokers)
            yield return (node, await admin.Nodes.UnregisterBrokerAsync(node));
        foreach (var node in nodes.Except(formerBrokers))
            yield return (node, await admin.Nodes.ForgetAsync(node));
    }

    private async Task UntilStoppedAsync(int node, Action<int> onWait)
    {
        var delay = new RetryDelay(admin.Cluster.Time, admin.Cluster.Timeout);
        for (var isFirst = true; await IsRunningAsync(node); isFirst = false)
        {
            if (isFirst)
                onWait(node);
            if (delay.IsOver)
                throw new AdminException($"Node {node} is running. Stop it first.");
            await delay.WaitAsync();
        }
    }

    private async Task<bool> IsRunningAsync(int node)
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

    private async Task CheckReplicasAsync()
    {
        var places = (await admin.Cluster.DescribeAsync(null, withHidden: true)).Topics.Values.SelectMany(topic => topic.Places).ToList();
        foreach (var node in nodes)
        {
            if (places.FindAll(place => place.Info.Replicas.Contains(node)) is { Count: > 0 } left)
                throw new UndrainedNodeException(node, left[0].Id);
        }
    }
}

/// <summary>Thrown if a node to remove still hosts replicas.</summary>
public sealed class UndrainedNodeException(int node, TopicPartition example)
    : AdminException($"Node {node} still has replicas, such as {example}.")
{
    public int Node => node;
}
