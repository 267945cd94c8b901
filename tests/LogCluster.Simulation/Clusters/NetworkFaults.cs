using LogCluster.Simulation.Net;

namespace LogCluster.Simulation.Clusters;

/// <summary>Injects network faults between nodes. Clients reach every node all the time.</summary>
internal sealed class NetworkFaults(SimulatedWorld world, SimulatedCluster cluster, Random random, Func<int, Task> delay)
{
    private const int FlapMs = 1_000;
    private const int FlapsMax = 12;
    private const int OneDirectionMsMax = 2_000;

    /// <summary>Slow and lossy, like a bad line between data centres.</summary>
    private static readonly LinkQuality Bad = new(DelayMsMin: 100, DelayMsMax: 300, LossPercent: 5);

    public async Task InjectAsync(ClusterFault fault, int holdMs)
    {
        switch (fault)
        {
            case ClusterFault.BadNetwork:
                world.Links.Quality = Bad;
                await delay(holdMs);
                world.Links.Quality = null;
                break;
            case ClusterFault.BrokenConnections:
                for (var left = random.Next(2, 12); left > 0; left--)
                {
                    cluster[AnyNode()].Machine.SimulatedNetwork.BreakOne();
                    await delay(random.Next(100, 600));
                }

                break;
            case ClusterFault.FlappingLink:
                var cut = Cut(ClusterFault.OneDirectionCut);
                for (var left = random.Next(2, FlapsMax); left > 0; left--)
                {
                    await HoldAsync(cut, FlapMs);
                    await delay(FlapMs);
                }

                break;
            default:
                await HoldAsync(Cut(fault), holdMs);
                break;
        }
    }

    private async Task HoldAsync(IReadOnlyList<(int From, int To)> cut, int holdMs)
    {
        // Half of the partitions begin and heal in one direction first. Requests are then held back, and arrive late.
        var node = cut.Count > 1 && random.Next(2) == 0 ? cut[0].From : (int?)null;
        var isInboundFirst = node is not null && random.Next(4) > 0;
        var isFirst = cut.ToLookup(link => node is null || (link.To == node) == isInboundFirst);
        await ChangeAsync(world.Links.Block);
        await delay(holdMs);
        await ChangeAsync(world.Links.Open);

        async Task ChangeAsync(Action<string, string> change)
        {
            foreach (var (from, to) in isFirst[true])
                change(cluster.NameOf(from), cluster.NameOf(to));
            if (isFirst.Count > 1)
                await delay(random.Next(OneDirectionMsMax));
            foreach (var (from, to) in isFirst[false])
                change(cluster.NameOf(from), cluster.NameOf(to));
        }
    }

    private List<(int From, int To)> Cut(ClusterFault fault)
    {
        switch (fault)
        {
            case ClusterFault.LeaderToFollowersCut:
                var leader = cluster.AnyLeader(random);
                // Sometimes the followers still reach the leader, but get no responses.
                return random.Next(2) == 0
                    ? [.. Others(leader).Select(id => (leader, id))]
                    : Both(leader, Others(leader).Where(id => id != cluster.ActiveController));
            case ClusterFault.CutFromController:
                var controller = cluster.ActiveController ?? AnyNode();
                var victim = random.Next(2) == 0 ? cluster.AnyLeader(random) : AnyNode();
                return Both(victim, [controller]);
            case ClusterFault.CutFromNodes:
                var one = AnyNode();
                return Both(one, Others(one));
            default:
                var from = AnyNode();
                var others = Others(from).ToList();
                return [(from, others[random.Next(others.Count)])];
        }
    }

    private static List<(int From, int To)> Both(int one, IEnumerable<int> others) =>
        [.. others.Where(other => other != one).SelectMany(other => new[] { (one, other), (other, one) })];

    private IEnumerable<int> Others(int id) => cluster.Ids.Where(other => other != id);

    private int AnyNode() => cluster.Ids.ElementAt(random.Next(cluster.Ids.Count));
}
