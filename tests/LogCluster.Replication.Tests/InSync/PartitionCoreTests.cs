using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Replication.InSync;

namespace LogCluster.Replication.Tests.InSync;

/// <summary>How a leader uses the fetches of its followers: high watermark, ISR, and responses to producers.</summary>
public sealed class PartitionCoreTests
{
    private static readonly TimeSpan Lag = TimeSpan.FromSeconds(31);

    [Fact]
    public void A_record_is_committed_when_every_in_sync_replica_has_it()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(-1, "a", "b");
        Assert.Equal(0, cluster[1].HighWatermark);
        cluster.Replicate(1, 2);
        Assert.Equal((0, 2), (cluster[1].HighWatermark, cluster[2].End));
        cluster.Replicate(1, 3);
        Assert.Equal(2, cluster[1].HighWatermark);
        cluster.Replicate(1, 2, 3);
        Assert.Equal((2, 2), (cluster[2].HighWatermark, cluster[3].HighWatermark));
        Assert.Equal(cluster[1].Records(), cluster[3].Records());
    }

    [Fact]
    public void A_fetch_acknowledges_only_the_records_below_its_offset()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(-1, "a");
        var (second, third) = (cluster[2].Partition.Following.Position!.Value, cluster[3].Partition.Following.Position!.Value);
        var response = cluster[2].Ask(cluster[1], second);
        cluster[3].Ask(cluster[1], third).Slice!.Dispose();
        // The response is sent, but the leader does not know yet that it arrived.
        Assert.Equal(0, cluster[1].HighWatermark);
        Assert.Equal(ErrorCode.None, cluster[2].Take(second, response));
        Assert.Equal(1, cluster[2].End);
    }

    [Fact]
    public async Task Acks_all_waits_for_the_replicas_and_ends_with_the_epoch()
    {
        using var cluster = new ReplicaCluster();
        var first = cluster[1].Produce(-1, "a");
        var second = cluster[1].Produce(-1, "b");
        var (one, two) = (Wait(cluster[1], first), Wait(cluster[1], second));
        Assert.False(one.IsCompleted);
        cluster.Replicate(1, 2, 3);
        Assert.Equal((ErrorCode.None, ErrorCode.None), (await one, await two));

        var third = Wait(cluster[1], cluster[1].Produce(-1, "c"));
        cluster.Controller.Elect(new NodeId(2));
        cluster.Publish();
        Assert.Equal(ErrorCode.NotLeaderOrFollower, await third);
        // The same applies if the wait begins after the leadership ended and another leader has committed that offset.
        Assert.Equal(ErrorCode.NotLeaderOrFollower, await Wait(cluster[1], second with { LastOffset = 0 }));
    }

    private static Task<ErrorCode> Wait(ReplicaNode node, ProduceResult outcome) =>
        node.Partition.Producing.WaitForReplicasAsync(outcome, Timeout.InfiniteTimeSpan).AsTask();

    [Fact]
    public void An_unclean_leader_reports_its_recovery_before_any_replica_joins()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(-1, "a");
        cluster.Controller.ElectUnclean(new NodeId(2));
        cluster.Publish();
        Assert.Null(cluster[2].Partition.PendingProposal);
        cluster.Replicate(2, 3);
        Assert.Equal([new NodeId(2)], cluster[2].Partition.PendingProposal!.Members.Select(member => member.Broker));
        Assert.Equal((ErrorCode.None, false), (cluster.Propose(2), cluster.Controller.State.IsRecovering));
        Assert.Equal([2], cluster.InSync(2));
        cluster.Replicate(2, 3);
        Assert.Equal(ErrorCode.None, cluster.Propose(2));
        Assert.Equal([2, 3], cluster.InSync(2));
    }

    [Fact]
    public async Task A_partition_has_no_role_after_its_directory_failed()
    {
        using var cluster = new ReplicaCluster();
        var waiting = Wait(cluster[1], cluster[1].Produce(-1, "a"));
        cluster[1].Partition.TakeOffline();
        Assert.Equal(ErrorCode.KafkaStorageError, await waiting);
        Assert.Equal(ErrorCode.KafkaStorageError, cluster[1].Produce(1, "b").Error);
        Assert.Equal(ErrorCode.KafkaStorageError, cluster[2].FetchFrom(cluster[1]));
        cluster.Controller.Elect(new NodeId(2));
        cluster.Publish();
        Assert.Null(cluster[1].Partition.Following.Position);
        cluster.Controller.Elect(new NodeId(1));
        cluster.Publish();
        Assert.False(cluster[1].Partition.IsLeader);
    }

    [Fact]
    public void A_lagging_replica_leaves_the_ISR_only_by_the_controllers_answer()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(-1, "a");
        cluster.Replicate(1, 2);
        cluster.Time.Advance(Lag);
        cluster.Replicate(1, 2);
        cluster[1].Partition.CheckFollowers();
        // The controller may refuse the proposal: a leader that it elected meanwhile may be the lagging replica.
        Assert.Equal(0, cluster[1].HighWatermark);
        Assert.Equal([1, 2, 3], cluster.InSync(1));
        Assert.Equal(ErrorCode.None, cluster.Propose(1));
        Assert.Equal([1, 2], cluster.InSync(1));
        Assert.Equal(1, cluster[1].HighWatermark);
    }

    [Fact]
    public void An_idle_replica_with_the_whole_log_does_not_lag()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(-1, "a");
        cluster.Replicate(1, 2, 3);
        cluster.Time.Advance(Lag);
        cluster[1].Partition.CheckFollowers();
        Assert.Null(cluster[1].Partition.PendingProposal);
    }

    [Fact]
    public void A_replica_that_keeps_fetching_stays_in_sync_under_constant_load()
    {
        using var cluster = new ReplicaCluster();
        for (var i = 0; i < 20; i++)
        {
            cluster[1].Produce(-1, $"{i}");
            var position = cluster[2].Partition.Following.Position!.Value;
            var response = cluster[2].Ask(cluster[1], position);
            cluster[1].Produce(-1, $"{i}, while the answer was under way");
            cluster[2].Take(position, response);
            cluster[3].FetchFrom(cluster[1]);
            cluster.Time.Advance(TimeSpan.FromSeconds(14));
            cluster[1].Partition.CheckFollowers();
            Assert.Null(cluster[1].Partition.PendingProposal);
        }
    }

    [Fact]
    public void A_replica_joins_at_the_high_watermark_and_counts_from_then_on()
    {
        using var cluster = new ReplicaCluster();
        Shrink(cluster, 3);
        cluster[1].Produce(-1, "b");
        cluster.Replicate(1, 2);
        Assert.Equal(2, cluster[1].HighWatermark);
        cluster[3].FetchFrom(cluster[1]);
        Assert.Null(cluster[1].Partition.PendingProposal);
        cluster[3].FetchFrom(cluster[1]);
        Assert.NotNull(cluster[1].Partition.PendingProposal);
        // The ISR has not grown yet, as far as the leader knows, but the controller may have changed it.
        cluster[1].Produce(-1, "c");
        cluster.Replicate(1, 2);
        Assert.Equal(2, cluster[1].HighWatermark);
        Assert.Equal(ErrorCode.None, cluster.Propose(1));
        Assert.Equal([1, 2, 3], cluster.InSync(1));
        cluster.Replicate(1, 3);
        Assert.Equal(3, cluster[1].HighWatermark);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Below_min_ISR_a_replica_joins_only_after_it_has_fetched_the_backlog(bool restarts)
    {
        using var cluster = new ReplicaCluster(minInSyncReplicas: 3);
        cluster.Replicate(1, 2, 3);
        Shrink(cluster, 3);
        cluster[3].FetchBytesMax = 1;
        cluster[3].FetchFrom(cluster[1]);
        for (var i = 0; i < 5; i++)
            cluster[1].Produce(1, "backlog");
        if (restarts)
            cluster[3].BrokerEpoch = InSyncMember.UnknownEpoch;
        else
            cluster.Time.Advance(Lag);

        while (cluster[3].End < cluster[1].End)
        {
            cluster[3].FetchFrom(cluster[1]);
            Assert.Null(cluster[1].Partition.PendingProposal);
        }

        cluster[1].Produce(1, "constant load does not keep it out");
        cluster[3].FetchFrom(cluster[1]);
        Assert.True(cluster[1].Partition.PendingProposal?.Contains(new NodeId(3)));
    }

    private static void Shrink(ReplicaCluster cluster, int lagging)
    {
        cluster[1].Produce(-1, "a");
        cluster.Time.Advance(Lag);
        cluster.Replicate(1, lagging == 3 ? 2 : 3);
        cluster[1].Partition.CheckFollowers();
        Assert.Equal(ErrorCode.None, cluster.Propose(1));
        Assert.DoesNotContain(lagging, cluster.InSync(1));
    }

    [Fact]
    public void Fetches_under_an_earlier_broker_epoch_do_not_count()
    {
        using var cluster = new ReplicaCluster();
        Shrink(cluster, 3);
        cluster.Controller.Register(new NodeId(3));
        cluster.Replicate(1, 3);
        // These fetches are from before the restart, which may have lost the log.
        Assert.Null(cluster[1].Partition.PendingProposal);
        cluster[3].BrokerEpoch = cluster.Controller.EpochOf(new NodeId(3));
        cluster.Replicate(1, 3);
        Assert.Equal(
            [(1, -1), (2, 100), (3, 101)],
            cluster[1].Partition.PendingProposal!.Members.Select(member => (member.Broker.Value, member.BrokerEpoch))
        );
        cluster[3].BrokerEpoch = 100;
        Assert.Equal(ErrorCode.NotLeaderOrFollower, cluster[3].FetchFrom(cluster[1]));
    }

    [Fact]
    public void A_fenced_replica_does_not_join()
    {
        using var cluster = new ReplicaCluster();
        Shrink(cluster, 3);
        cluster.Controller.Fence(new NodeId(3));
        cluster.Publish(1);
        cluster.Replicate(1, 3);
        Assert.Null(cluster[1].Partition.PendingProposal);
    }

    [Theory]
    [InlineData(ErrorCode.IneligibleReplica, false)]
    [InlineData(ErrorCode.OperationNotAttempted, false)]
    [InlineData(ErrorCode.InvalidUpdateVersion, true)]
    [InlineData(ErrorCode.FencedLeaderEpoch, true)]
    [InlineData(ErrorCode.UnknownTopicId, true)]
    [InlineData(ErrorCode.NewLeaderElected, true)]
    [InlineData(ErrorCode.NotController, true)]
    public void A_rejected_proposal_is_dropped_only_if_it_was_not_carried_out(ErrorCode error, bool staysPending)
    {
        using var cluster = new ReplicaCluster();
        Shrink(cluster, 3);
        cluster.Replicate(1, 3);
        var proposal = cluster[1].Partition.PendingProposal!;
        Assert.Equal(
            error == ErrorCode.NotController,
            cluster[1].Partition.OnAlterPartitionResult(proposal, AlterPartitionResult.Refused(error))
        );
        Assert.Equal(staysPending, ReferenceEquals(proposal, cluster[1].Partition.PendingProposal));
        cluster[1].Produce(-1, "b");
        cluster.Replicate(1, 2);
        // The leader waits for a replica that lacks only this record, because it may join, whether or not the proposal is pending.
        Assert.Equal(1, cluster[1].HighWatermark);
        cluster.Replicate(1, 3);
        Assert.Equal(2, cluster[1].HighWatermark);
    }

    [Fact]
    public void The_metadata_replaces_a_lost_answer()
    {
        using var cluster = new ReplicaCluster();
        Shrink(cluster, 3);
        cluster.Replicate(1, 3);
        var proposal = cluster[1].Partition.PendingProposal!;
        Assert.Equal(ErrorCode.None, cluster.Propose(1, isAnswerLost: true));
        // The leader does not know the outcome and repeats the proposal, which names an old partition epoch.
        Assert.Equal(ErrorCode.InvalidUpdateVersion, cluster.Propose(1));
        Assert.Same(proposal, cluster[1].Partition.PendingProposal);
        cluster.Publish(1);
        Assert.Null(cluster[1].Partition.PendingProposal);
        Assert.Equal([1, 2, 3], cluster.InSync(1));
        // A late response has no effect.
        Assert.False(cluster[1].Partition.OnAlterPartitionResult(proposal, AlterPartitionResult.Refused(ErrorCode.IneligibleReplica)));
        Assert.Equal([1, 2, 3], cluster.InSync(1));
    }

    [Fact]
    public async Task Too_few_in_sync_replicas_refuse_acks_all_and_commit_nothing()
    {
        using var cluster = new ReplicaCluster(minInSyncReplicas: 2);
        var appended = cluster[1].Produce(-1, "a");
        cluster.Time.Advance(Lag);
        cluster[1].Partition.CheckFollowers();
        Assert.Equal(ErrorCode.None, cluster.Propose(1));
        Assert.Equal([1], cluster.InSync(1));
        Assert.Equal(0, cluster[1].HighWatermark);
        Assert.Equal(ErrorCode.NotEnoughReplicas, cluster[1].Produce(-1, "b").Error);
        Assert.Equal(ErrorCode.None, cluster[1].Produce(1, "b").Error);
        Assert.Equal(ErrorCode.RequestTimedOut, await cluster[1].Partition.Producing.WaitForReplicasAsync(appended, TimeSpan.Zero));
        cluster.Replicate(1, 2);
        Assert.Equal(ErrorCode.None, cluster.Propose(1));
        Assert.Equal(2, cluster[1].HighWatermark);
    }

    [Fact]
    public async Task A_shrinking_ISR_gives_not_enough_replicas_after_append()
    {
        using var cluster = new ReplicaCluster(minInSyncReplicas: 2);
        var appended = cluster[1].Produce(-1, "a");
        cluster.Replicate(1, 2, 3);
        cluster.Time.Advance(Lag);
        cluster[1].Produce(1, "b");
        cluster[1].Partition.CheckFollowers();
        cluster.Propose(1);
        Assert.Equal(
            ErrorCode.NotEnoughReplicasAfterAppend,
            await cluster[1].Partition.Producing.WaitForReplicasAsync(appended, TimeSpan.Zero)
        );
    }

    [Fact]
    public void Fetches_of_unknown_replicas_and_other_epochs_are_refused()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(-1, "a");
        var reading = cluster[1].Partition.Reading;
        var fetch = new ReplicaFetch(new NodeId(2), 100, new LeaderEpoch(0), LeaderEpoch.None, 0, 0);
        Assert.Equal(ErrorCode.UnknownLeaderEpoch, Error(fetch with { Replica = new NodeId(9) }));
        Assert.Equal(ErrorCode.NotLeaderOrFollower, Error(fetch with { Replica = new NodeId(9), CurrentEpoch = LeaderEpoch.None }));
        Assert.Equal(ErrorCode.UnknownLeaderEpoch, Error(fetch with { CurrentEpoch = new LeaderEpoch(1) }));
        Assert.Equal(ErrorCode.OffsetOutOfRange, Error(fetch with { Offset = 5 }));
        Assert.Equal(ErrorCode.OffsetOutOfRange, Error(fetch with { LastFetchedEpoch = new LeaderEpoch(7) }));
        cluster.Controller.Elect(new NodeId(1));
        cluster.Publish(1);
        Assert.Equal(ErrorCode.FencedLeaderEpoch, Error(fetch));
        cluster.Controller.Elect(new NodeId(2));
        cluster.Publish(1);
        Assert.Equal(ErrorCode.NotLeaderOrFollower, Error(fetch with { CurrentEpoch = new LeaderEpoch(2) }));

        ErrorCode Error(ReplicaFetch asked)
        {
            var read = reading.ReadAsReplica(asked, 1 << 20, minOneBatch: true, noteProgress: true);
            read.Slice?.Dispose();
            return read.Error;
        }
    }

    [Fact]
    public async Task Followers_wait_for_the_log_end_until_the_epoch_ends()
    {
        using var cluster = new ReplicaCluster();
        var more = cluster[1].Partition.Reading.MonitorFor(isReplica: true)!.WaitForAsync(1, Timeout.InfiniteTimeSpan);
        cluster[1].Produce(1, "a");
        Assert.Equal(WaitOutcome.Reached, await more);
        var evenMore = cluster[1].Partition.Reading.MonitorFor(isReplica: true)!.WaitForAsync(2, Timeout.InfiniteTimeSpan);
        cluster.Controller.Elect(new NodeId(2));
        cluster.Publish(1);
        Assert.Equal(WaitOutcome.Closed, await evenMore);
        Assert.Null(cluster[1].Partition.Reading.MonitorFor(isReplica: true));
    }

    [Fact]
    public async Task DeleteRecords_waits_until_the_live_replicas_have_deleted_them()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(-1, "a");
        cluster[1].Produce(-1, "b");
        cluster.Replicate(1, 2, 3);
        cluster.Controller.Fence(new NodeId(3));
        cluster.Publish();
        var deleted = RecordDeletion.DeleteAsync(cluster[1].Partition, 1, Timeout.InfiniteTimeSpan);
        Assert.False(deleted.IsCompleted);
        cluster.Replicate(1, 2);
        Assert.Equal((ErrorCode.None, 1), await deleted);
        Assert.Equal(1, cluster[2].Partition.Log.LogStartOffset);
        Assert.Equal((ErrorCode.OffsetOutOfRange, -1), await RecordDeletion.DeleteAsync(cluster[1].Partition, 3, TimeSpan.Zero));
        Assert.Equal((ErrorCode.NotLeaderOrFollower, -1), await RecordDeletion.DeleteAsync(cluster[2].Partition, 1, TimeSpan.Zero));
    }
}
