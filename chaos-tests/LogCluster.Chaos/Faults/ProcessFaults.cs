using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Faults;

/// <summary>Signals to the processes of nodes.</summary>
internal static class ProcessFaults
{
    public static Fault Kill(Node node, TimeSpan downFor) => new("kill -9", $"{node}", downFor, node.KillAsync, node.StartAsync);

    public static Fault Stop(Node node, TimeSpan downFor) => new("SIGTERM", $"{node}", downFor, node.TerminateAsync, node.StartAsync);

    public static Fault Pause(Node node, TimeSpan duration) =>
        new("SIGSTOP", $"{node}", duration, () => Done(node.Pause), () => Done(node.Resume));

    /// <summary>Kills all nodes at the same time, and starts them one after the other.</summary>
    public static Fault KillAll(Cluster cluster, Random random) =>
        EndAll("kill -9", cluster, random, () => Task.WhenAll(cluster.Nodes.Select(node => node.KillAsync())));

    /// <summary>All nodes lose power at the same time, and with it everything that they did not flush.</summary>
    public static Fault PowerLossOfAll(Cluster cluster, Random random) =>
        EndAll("power loss", cluster, random, () => Task.WhenAll(cluster.Nodes.Select(LosePowerAsync)));

    /// <summary>Shuts down the file systems of all nodes while the nodes are frozen. The scenario must use loop devices.</summary>
    public static Fault PowerLossOfLoopDisks(Cluster cluster, Random random) => EndAll("power loss", cluster, random, async () =>
        {
            foreach (var node in cluster.Nodes)
                node.Pause();
            await Task.WhenAll(cluster.LoopDisks.Select(disk => disk.CutPowerAsync()));
            await Task.WhenAll(cluster.Nodes.Select(node => node.KillAsync()));
            foreach (var disk in cluster.LoopDisks)
                await disk.RestorePowerAsync();
        });

    public static Fault PowerLoss(Node node, TimeSpan downFor) =>
        new("power loss", $"{node}", downFor, () => LosePowerAsync(node), node.StartAsync);

    private static async Task LosePowerAsync(Node node)
    {
        await node.KillAsync();
        foreach (var directory in node.LogDirectories)
            node.Faults.LoseUnflushed(directory);
    }

    private static Fault EndAll(string name, Cluster cluster, Random random, Func<Task> begin)
    {
        var order = random.InAnyOrder(cluster.Nodes);
        TimeSpan[] pauses = [.. order.Select(_ => random.Seconds(0, 1))];
        return new Fault(name, "all nodes", random.Seconds(0, 1), begin, async () =>
        {
            // A node is ready only when a majority has started.
            var starts = new List<Task>();
            foreach (var (node, pause) in order.Zip(pauses))
            {
                starts.Add(node.StartAsync());
                await RealTime.PassAsync(pause);
            }

            await Task.WhenAll(starts);
        }) { StopsService = true };
    }

    private static Task Done(Action action)
    {
        action();
        return Task.CompletedTask;
    }
}
