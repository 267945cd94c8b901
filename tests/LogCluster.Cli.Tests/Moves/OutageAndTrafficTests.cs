using LogCluster.Admin.Moves.Planning;
using LogCluster.Admin.Outages;
using LogCluster.Rules;

namespace LogCluster.Cli.Tests.Moves;

/// <summary>Rehearsals and traffic balancing, on layouts without a cluster.</summary>
[Trait("Category", "Smoke")]
public sealed class OutageAndTrafficTests
{
    public static TheoryData<int> Seeds => [.. Enumerable.Range(1, 40)];

    [Theory]
    [InlineData("1,2,3", "1,2,3", "1", false, false, OutageImpact.None)]
    [InlineData("1,2,3", "1,2", "2", false, false, OutageImpact.NoWrites)]
    [InlineData("1,2,3", "1,2", "1,2", false, false, OutageImpact.Offline)]
    [InlineData("1,2,3", "1,2", "1,2", true, false, OutageImpact.DataLoss)]
    [InlineData("1,2,3", "1,2", "1,2", false, true, OutageImpact.DataLoss)]
    [InlineData("1,2,3", "1,2,3", "1,2", false, true, OutageImpact.NoWrites)]
    // Without a controller majority, no leader is elected and no ISR shrinks.
    [InlineData("1,2,3", "1,2,3", "1,4,5", false, false, OutageImpact.Offline)]
    [InlineData("1,2,3", "1,2,3", "3,4,5", false, false, OutageImpact.NoWrites)]
    public void An_outage_has_its_impact(
        string replicas,
        string inSync,
        string stopped,
        bool isUnclean,
        bool losesDisks,
        OutageImpact expected
    )
    {
        var partition = new PartitionLayout(new("t", 0), new(1), NodesOf(replicas), NodesOf(inSync), 2)
        {
            AllowsUncleanElection = isUnclean,
        };
        var nodes = Enumerable.Range(1, 5).ToList();
        var state = new ReplicationState(
            nodes.ConvertAll(id => new BrokerPlace(id, "", true)),
            [partition],
            nodes.ConvertAll(id => new VoterAtStop(new(id), true))
        );
        var ids = NodesOf(stopped).ConvertAll(node => node.Value);
        var report = new Rehearsal(state).Try(losesDisks ? new([], [], ids) : new(ids, [], []));
        Assert.Equal(expected, report.Partitions.SingleOrDefault().Impact);

        static List<NodeId> NodesOf(string list) => [.. list.Split(',').Select(id => new NodeId(id[0] - '0'))];
    }

    [Fact]
    public void Busy_partitions_get_different_leaders_without_copying()
    {
        var layout = LayoutOf(3, 30, 3, index => index % 3 == 0 ? 1_000_000 : 1_000);
        var moves = MovePlanner.Rebalance(layout);
        Assert.All(moves, move => Assert.Empty(move.Adding));
        Assert.All(layout.TotalsAfter(moves), broker => Assert.InRange(broker.BytesPerSecond, 3_000_000, 4_100_000));
        Assert.All(layout.TotalsAfter(moves), broker => Assert.Equal(10, broker.LeaderCount));
        Assert.InRange(layout.ImbalancePercent(), 199, 200);
    }

    [Fact]
    public void Busy_replicas_move_to_quiet_brokers()
    {
        var layout = LayoutOf(4, 40, 1, index => index % 4 == 0 ? 1_000_000 : 0);
        Assert.All(layout.TotalsAfter(MovePlanner.Rebalance(layout)), broker =>
            Assert.InRange(broker.BytesPerSecond, 2_000_000, 3_000_000)
        );
    }

    [Theory]
    [MemberData(nameof(Seeds))]
    public void A_balanced_layout_is_not_changed_again(int seed)
    {
        var random = new Random(seed);
        var layout = LayoutOf(random.Next(3, 8), random.Next(5, 200), random.Next(1, 4), _ =>
            (long)Math.Pow(10, 2 + (5 * random.NextDouble()))
        );
        layout = layout with { Partitions = [.. layout.Partitions.Select(one => one with { Bytes = random.NextInt64(5_000_000_000) })] };
        var targets = MovePlanner.Rebalance(layout).ToDictionary(move => move.Partition.Id, move => move.Target);
        var balanced = layout with
        {
            Partitions = [.. layout.Partitions.Select(one => one with { Replicas = targets.GetValueOrDefault(one.Id, one.Replicas) })],
        };
        Assert.All(balanced.Partitions, one => Assert.Distinct(one.Replicas));
        Assert.Empty(MovePlanner.Rebalance(balanced));
    }

    private static ClusterLayout LayoutOf(int brokers, int partitions, int replicas, Func<int, long> trafficOf) =>
        new(
            [.. Enumerable.Range(1, brokers).Select(id => new BrokerPlace(id, "", true))],
            [
                .. from index in Enumerable.Range(0, partitions)
                select new PartitionReplicas(
                    new("t", index),
                    [.. Enumerable.Range(index, replicas).Select(at => 1 + (at % brokers))],
                    Bytes: 0
                )
                {
                    BytesPerSecond = trafficOf(index),
                },
            ]
        );
}
