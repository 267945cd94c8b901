using LogCluster.Core;
using LogCluster.Rules;

namespace LogCluster.Libraries.Tests.Core;

public sealed class StopSafetyTests
{
    private static readonly NodeId Self = new(1);

    [Theory]
    [InlineData(3, 2, 2, true, false)]
    [InlineData(3, 1, 2, false, false)]
    [InlineData(3, 1, 1, true, false)]
    // Waiting would never help: they need all replicas.
    [InlineData(1, 0, 1, true, true)]
    [InlineData(2, 1, 2, true, true)]
    [InlineData(3, 2, 3, true, true)]
    // It helps until the others are in sync.
    [InlineData(2, 0, 2, false, false)]
    [InlineData(3, 1, 3, false, false)]
    public void A_partition_keeps_the_in_sync_replicas_that_it_can_keep(
        int replicas,
        int othersInSync,
        int minInSync,
        bool isSafe,
        bool isInterrupted
    )
    {
        var safety = StopSafety.Of(Self, [PartitionOf(0, replicas, othersInSync, minInSync)], _ => true, []);
        Assert.Equal((isSafe, isInterrupted), (safety.IsSafe, safety.Interruptions.Count == 1));
    }

    [Theory]
    [InlineData(1, 0, true, true)]
    [InlineData(2, 0, true, true)]
    [InlineData(2, 1, false, false)]
    [InlineData(3, 0, true, false)]
    [InlineData(3, 1, false, false)]
    [InlineData(5, 1, true, false)]
    [InlineData(5, 2, false, false)]
    public void The_controllers_keep_the_majority_that_they_can_keep(int count, int silent, bool isSafe, bool isInterrupted)
    {
        var safety = StopSafety.Of(
            Self,
            [],
            _ => true,
            [.. Enumerable.Range(1, count).Select(id => new VoterAtStop(new NodeId(id), id <= count - silent))]
        );
        Assert.Equal((isSafe, isInterrupted), (safety.IsSafe, safety.Interruptions.Count == 1));
    }

    [Fact]
    public void A_node_that_does_not_vote_may_stop_whatever_the_controllers_do() =>
        Assert.True(
            StopSafety.Of(Self, [], _ => true, [new VoterAtStop(new NodeId(2), true), new VoterAtStop(new NodeId(3), false)]).IsSafe
        );

    [Fact]
    public void Thousands_of_partitions_are_one_sentence()
    {
        var reason = Assert.Single(
            StopSafety.Of(Self, Enumerable.Range(0, 5000).Select(i => PartitionOf(i, 3, 1, 2)), _ => true, []).Reasons
        );
        Assert.Equal(
            "Without node 1, 5000 partitions would have too few in-sync replicas: "
                + "orders-0, orders-1, orders-2, orders-3, orders-4, orders-5, orders-6, orders-7 and 4992 more.",
            reason
        );
    }

    private static PartitionLayout PartitionOf(int index, int replicaCount, int othersInSync, int minInSync)
    {
        List<NodeId> replicas = [.. Enumerable.Range(Self.Value, replicaCount).Select(id => new NodeId(id))];
        return new(new("orders", index), Self, replicas, replicas[..(othersInSync + 1)], minInSync);
    }
}
