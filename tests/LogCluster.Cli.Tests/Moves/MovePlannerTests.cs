using LogCluster.Admin.Moves.Planning;

namespace LogCluster.Cli.Tests.Moves;

/// <summary>The planner on small layouts, and its promises on random ones.</summary>
[Trait("Category", "Smoke")]
public sealed class MovePlannerTests
{
    private static readonly IReadOnlySet<int> Nobody = new HashSet<int>();

    public static TheoryData<int> Seeds => [.. Enumerable.Range(1, 60)];

    [Fact]
    public void Nothing_moves_when_all_is_even()
    {
        var layout = Layout(3, 1, [1, 2, 3], [2, 3, 1], [3, 1, 2]);
        Assert.Empty(MovePlanner.Rebalance(layout));
        Assert.Empty(MovePlanner.Drain(layout, Nobody));
    }

    [Theory]
    [InlineData(3, 300)]
    [InlineData(9, 300)]
    public void A_new_empty_broker_takes_its_share_and_no_other_replica_moves(int brokers, int partitions)
    {
        var layout = Layout(
            brokers + 1,
            1,
            [
                .. Enumerable
                    .Range(0, partitions)
                    .Select(i => Enumerable.Range(0, 3).Select(replica => ((i + replica) % brokers) + 1).ToArray()),
            ]
        );
        var moves = MovePlanner.Rebalance(layout);
        Assert.Equal(partitions * 3 / (brokers + 1), moves.Sum(move => move.Adding.Count()));
        Assert.All(moves.SelectMany(move => move.Adding), id => Assert.Equal(brokers + 1, id));
    }

    [Fact]
    public void Leaders_are_evened_out_without_copying()
    {
        // Brokers 1 and 3 share no partition: the leadership shifts through broker 2.
        var layout = Layout(3, 1, [1, 2], [1, 2], [1], [2, 3], [2, 3], [3]);
        var moves = MovePlanner.Rebalance(layout);
        Assert.All(moves, move => Assert.Empty(move.Adding));
        Assert.Equal([2, 2, 2], layout.TotalsAfter(moves).Select(broker => broker.LeaderCount));
    }

    [Fact]
    public void The_larger_partitions_go_to_the_broker_with_fewer_bytes()
    {
        var layout = new ClusterLayout(
            [new(1, "", true), new(2, "", true)],
            [.. Enumerable.Range(0, 4).Select(i => new PartitionReplicas(new TopicPartition("t", i), [1], i < 2 ? 100 : 10_000))]
        );
        Assert.Equal([10_100, 10_100], layout.TotalsAfter(MovePlanner.Rebalance(layout)).Select(broker => broker.Bytes));
    }

    [Fact]
    public void Brokers_with_equal_counts_exchange_replicas_until_their_disks_are_even()
    {
        var layout = new ClusterLayout(
            [new(1, "", true), new(2, "", true), new(3, "", true)],
            [
                .. Enumerable
                    .Range(0, 30)
                    .Select(i => new PartitionReplicas(
                        new TopicPartition("t", i),
                        [(i % 3) + 1],
                        i % 3 == 0 ? 9_000_000_000 : 1_000_000_000
                    )),
            ]
        );
        var moves = MovePlanner.Rebalance(layout);
        Assert.InRange(moves.Count, 1, 14);
        Assert.Equal([10, 10, 10], layout.TotalsAfter(moves).Select(broker => broker.ReplicaCount));
        Assert.True(Spread(layout.TotalsAfter(moves), broker => (int)(broker.Bytes / 1_000_000_000)) <= 8);
        Assert.Empty(MovePlanner.Rebalance(After(layout, moves)));
    }

    [Fact]
    public void A_rebalance_spreads_the_replicas_of_evenly_loaded_brokers_over_their_racks()
    {
        var layout = Layout(6, 3, [1, 4, 2], [5, 3, 6], [1, 2, 3], [4, 5, 6]);
        Assert.Equal([0, 1], RackSpread.FindConcentrated(layout).Select(partition => partition.Partition));

        var moves = MovePlanner.Rebalance(layout);

        Assert.Empty(RackSpread.FindConcentrated(After(layout, moves)));
        Assert.All(layout.TotalsAfter(moves), broker => Assert.Equal(2, broker.ReplicaCount));
    }

    [Fact]
    public void A_drain_that_would_lose_replicas_is_refused_with_the_topics()
    {
        var layout = Layout(3, 1, [1, 2, 3], [1, 2]);
        Assert.Equal(
            "2 brokers would remain, too few for the 3 replicas of topic-0.",
            MovePlanner.FaultOfDrain(layout, new HashSet<int> { 3 })
        );
        Assert.Null(MovePlanner.FaultOfDrain(Layout(3, 1, [1, 2], [3, 1]), new HashSet<int> { 3 }));
        var offline = new ClusterLayout(layout.Brokers, [layout.Partitions[1] with { HasLeader = false }]);
        Assert.Contains("without a leader", MovePlanner.FaultOfDrain(offline, new HashSet<int> { 1 }), StringComparison.Ordinal);
    }

    [Theory]
    [MemberData(nameof(Seeds))]
    public void A_drain_empties_the_brokers_and_touches_no_other_replica(int seed)
    {
        var random = new Random(seed);
        var layout = RandomLayout(random);
        var leaving = layout.Brokers.Select(broker => broker.Id).Where(_ => random.Next(4) == 0).ToHashSet();
        if (MovePlanner.FaultOfDrain(layout, leaving) is not null)
            return;
        var moves = MovePlanner.Drain(layout, leaving);
        AssertValid(layout, moves, leaving);
        Assert.All(layout.TotalsAfter(moves).Where(broker => leaving.Contains(broker.Broker.Id)), broker =>
            Assert.Equal(0, broker.ReplicaCount)
        );
        Assert.All(moves, move => Assert.Subset(leaving, move.Removing.ToHashSet()));
        Assert.Empty(MovePlanner.Drain(After(layout, moves), leaving));
    }

    [Theory]
    [MemberData(nameof(Seeds))]
    public void A_rebalance_leaves_brokers_and_racks_as_even_as_possible_and_then_has_nothing_to_do(int seed)
    {
        var layout = RandomLayout(new Random(seed));
        var moves = MovePlanner.Rebalance(layout);
        AssertValid(layout, moves, Nobody);
        var racks = layout.Brokers.ToDictionary(broker => broker.Id, broker => broker.Rack);
        var rackCount = racks.Values.Distinct(StringComparer.Ordinal).Count();
        Assert.All(After(layout, moves).Partitions, partition =>
            Assert.Equal(
                Math.Min(partition.Replicas.Count, rackCount),
                partition.Replicas.DistinctBy(id => racks[id], StringComparer.Ordinal).Count()
            )
        );
        Assert.Empty(RackSpread.FindConcentrated(After(layout, moves)));

        // Spreading over racks of different sizes may unbalance the brokers.
        if (RackSpread.FindConcentrated(layout) is [])
        {
            Assert.True(
                Spread(layout.TotalsAfter(moves), broker => broker.ReplicaCount)
                    <= Spread(layout.TotalsAfter([]), broker => broker.ReplicaCount)
            );
        }

        if (layout.Brokers.All(broker => broker.Rack.Length == 0))
            Assert.True(Spread(layout.TotalsAfter(moves), broker => broker.ReplicaCount) <= 1);
        Assert.Empty(MovePlanner.Rebalance(After(layout, moves)));
    }

    /// <summary>No broker gets two replicas of a partition, and none loses a rack while there is another.</summary>
    private static void AssertValid(ClusterLayout layout, IReadOnlyList<ReplicaMove> moves, IReadOnlySet<int> leaving)
    {
        var racks = layout.Brokers.ToDictionary(broker => broker.Id, broker => broker.Rack);
        var remaining = RackCount(racks.Keys.Except(leaving));
        Assert.All(moves, move => Assert.Equal(move.Partition.Replicas.Count, move.Target.Distinct().Count()));
        Assert.All(moves, move => Assert.True(RackCount(move.Target) >= Math.Min(RackCount(move.Partition.Replicas), remaining)));

        int RackCount(IEnumerable<int> brokers) => brokers.Select(id => racks[id]).Distinct(StringComparer.Ordinal).Count();
    }

    private static int Spread(IReadOnlyList<BrokerTotals> totals, Func<BrokerTotals, int> count) => totals.Max(count) - totals.Min(count);

    private static ClusterLayout After(ClusterLayout layout, IReadOnlyList<ReplicaMove> moves)
    {
        var targets = moves.ToDictionary(move => move.Partition.Id, move => move.Target);
        return layout with
        {
            Partitions =
            [
                .. layout.Partitions.Select(partition =>
                    partition with
                    {
                        Replicas = targets.GetValueOrDefault(partition.Id, partition.Replicas),
                    }
                ),
            ],
        };
    }

    private static ClusterLayout RandomLayout(Random random)
    {
        var (brokers, racks) = (random.Next(3, 10), random.Next(0, 4));
        var busy = random.Next(3, brokers + 1);
        var layout = Layout(
            brokers,
            racks,
            [
                .. Enumerable
                    .Range(0, random.Next(1, 80))
                    .Select(_ =>
                    {
                        var ids = Enumerable.Range(1, busy).ToArray();
                        random.Shuffle(ids);
                        return ids[..random.Next(1, 4)];
                    }),
            ]
        );
        return layout with
        {
            Partitions = [.. layout.Partitions.Select(partition => partition with { Bytes = random.Next(10) * 1_000_000_000L })],
        };
    }

    /// <summary>Numbers the brokers from 1, spreads them over the racks, and gives each topic ten partitions.</summary>
    private static ClusterLayout Layout(int brokers, int racks, params int[][] replicas) =>
        new(
            [.. Enumerable.Range(1, brokers).Select(id => new BrokerPlace(id, racks > 1 ? $"rack-{id % racks}" : "", true))],
            [.. replicas.Select((ids, at) => new PartitionReplicas(new TopicPartition($"topic-{at / 10}", at % 10), ids, 1000 + at))]
        );
}
