using LogCluster.Core;
using LogCluster.Replication.Voters;
using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Quorum;

namespace LogCluster.Simulation.Tests;

/// <summary>The simulator must not report a legal history, or produce a history that real threads cannot.</summary>
[Trait("Category", "Smoke")]
public sealed class FalseAlarmTests
{
    [Fact]
    public void A_record_that_nobody_read_between_two_losses_may_have_been_replaced()
    {
        var cluster = new ClusterHistory(new SimulatedWorld(seed: 1));
        var partition = cluster.AddTopic(new("t", 1, null, false, null, 1_000, 100, null, IsStable: true)).Partitions[0];
        var (lost, retried) = (cluster.NextStamp(partition), cluster.NextStamp(partition));
        Read(0, lost);
        Read(1, retried);
        partition.OnLoss();
        partition.OnLoss();

        Read(1, retried);
        Read(0, cluster.NextStamp(partition));

        Assert.Throws<SimulationException>(() => Read(0, lost));

        void Read(long offset, RecordStamp stamp) => partition.OnRead(offset, stamp, timestampMs: 0, epoch: 0, partition.CurrentState());
    }

    [Fact]
    public void A_replica_may_truncate_a_committed_record_only_in_an_epoch_before_the_commit()
    {
        var replica = new ReplicaKey(new NodeId(1), new Uuid(1));
        var disk = new QuorumDisk(replica.DirectoryId, VoterSet.Of([new Voter(replica, [])]));
        disk.Append(new LeaderEpoch(1), value: 7, voters: null);
        var checker = new QuorumChecker();
        checker.OnHighWatermark(replica, new LeaderEpoch(3), disk, before: 0, offset: 1);

        checker.OnTruncate(replica, new LeaderEpoch(2), disk, endOffset: 0);

        Assert.Throws<SimulationException>(() => checker.OnTruncate(replica, new LeaderEpoch(3), disk, endOffset: 0));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Only_code_that_holds_no_lock_is_overtaken(bool holdsLock)
    {
        var world = new SimulatedWorld(seed: 1);
        var context = world.AddNode("node").Context;
        var isOvertaken = false;
        context.Post(_ => isOvertaken = true, null);

        for (var i = 0; i < 1_000; i++)
            world.Interleave(context, () => holdsLock);

        Assert.Equal(!holdsLock, isOvertaken);
    }
}
