using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Faults;

/// <summary>Disturbances between nodes, and between clients and nodes.</summary>
internal static class NetworkFaults
{
    private static readonly TimeSpan FlapInterval = TimeSpan.FromSeconds(1);

    /// <summary>The node and the others cannot reach each other. Clients reach all of them.</summary>
    public static Fault Isolate(Cluster cluster, Node node, TimeSpan duration) =>
        Disturb("isolated", cluster, $"{node}", duration, async () =>
        {
            await cluster.Network.DropAsync([node.Id], Others(cluster, node));
            await cluster.Network.DropAsync(Others(cluster, node), [node.Id]);
        });

    /// <summary>Nothing that the node sends reaches the other nodes, but it receives everything.</summary>
    public static Fault Mute(Cluster cluster, Node node, TimeSpan duration) =>
        Disturb("cut in one direction", cluster, $"{node} to the others", duration, () =>
            cluster.Network.DropAsync([node.Id], Others(cluster, node))
        );

    /// <summary>Clients cannot reach the node. What it leads is not available to them, because for the cluster nothing is wrong.</summary>
    public static Fault HideFromClients(Cluster cluster, Node node, TimeSpan duration) =>
        Disturb("cut", cluster, $"clients to {node}", duration, () => cluster.Network.DropAsync([Network.Clients], [node.Id])) with
        {
            StopsService = true,
        };

    /// <summary>Packets are lost between all places, and one node sends slowly.</summary>
    public static Fault Degrade(Cluster cluster, Node node, int lossPercent, int kilobitsPerSecond, TimeSpan duration) =>
        Disturb($"{lossPercent} % loss, {kilobitsPerSecond} kbit/s", cluster, $"{node}", duration, async () =>
        {
            int[] all = [.. cluster.Nodes.Select(other => other.Id), Network.Clients];
            await cluster.Network.DropAsync(all, [node.Id], lossPercent);
            await cluster.Network.DropAsync([node.Id], [.. all.Where(place => place != node.Id)], lossPercent);
            await Network.SlowAsync(node.Id, kilobitsPerSecond);
        });

    /// <summary>Packets to and from the node take longer, each by another time.</summary>
    public static Fault Delay(Cluster cluster, Node node, int msMin, int msMax, TimeSpan duration) =>
        Disturb($"delayed by {msMin} to {msMax} ms", cluster, $"{node}", duration, () => cluster.Network.DelayAsync(node.Id, msMin, msMax));

    /// <summary>The node is isolated for a second, then for a second not, and so on.</summary>
    public static Fault Flap(Cluster cluster, Node node, int times) =>
        new(
            "flapping link",
            $"{node}",
            TimeSpan.Zero,
            async () =>
            {
                for (var i = 0; i < times; i++)
                {
                    await Isolate(cluster, node, FlapInterval).Begin();
                    await RealTime.PassAsync(FlapInterval);
                    await cluster.Network.HealAsync();
                    await RealTime.PassAsync(FlapInterval);
                }
            },
            () => Task.CompletedTask
        );

    private static Fault Disturb(string name, Cluster cluster, string target, TimeSpan duration, Func<Task> begin) =>
        new(name, target, duration, begin, cluster.Network.HealAsync);

    private static int[] Others(Cluster cluster, Node node) => [.. cluster.Nodes.Where(other => other != node).Select(other => other.Id)];
}
