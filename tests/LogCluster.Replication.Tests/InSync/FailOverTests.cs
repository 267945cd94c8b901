using System.Buffers.Binary;
using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Replication.InSync;

namespace LogCluster.Replication.Tests.InSync;

/// <summary>The logs of replicas when their leader changes.</summary>
public sealed class FailOverTests
{
    private static void Elect(ReplicaCluster cluster, int leader, params int[] knownBy)
    {
        cluster.Controller.Elect(new NodeId(leader));
        cluster.Publish(knownBy);
    }

    [Fact]
    public void Followers_truncate_records_that_the_new_leader_does_not_have()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(1, "a");
        cluster.Replicate(1, 2, 3);
        cluster[1].Produce(1, "lost");
        Elect(cluster, 2);
        cluster[2].Produce(1, "b");
        cluster.Replicate(2, 1, 3);
        Assert.All(cluster.Nodes, node => Assert.Equal(["0:a", "1:b"], node.Records()));
        Assert.All(cluster.Nodes, node => Assert.Equal(2, node.HighWatermark));
    }

    /// <summary>The history of KIP-279: a replica that slept through two leaders must not keep what only the first of them had.</summary>
    [Fact]
    public void Logs_agree_after_two_quick_fail_overs()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(1, "a");
        cluster.Replicate(1, 2, 3);
        // Replica 1 appends alone, 2 takes over and appends alone, and 1 becomes the leader again before anyone fetches from 2.
        cluster[1].Produce(1, "b0");
        Elect(cluster, 2);
        cluster[2].Produce(1, "b1");
        cluster[2].Produce(1, "c1");
        Elect(cluster, 1);
        cluster[1].Produce(1, "c2");
        cluster.Replicate(1, 2, 3);
        Assert.All(cluster.Nodes, node => Assert.Equal(["0:a", "0:b0", "2:c2"], node.Records()));
        Assert.Equal(cluster[1].Partition.Log.LeaderEpochs.Entries, cluster[2].Partition.Log.LeaderEpochs.Entries);
        Assert.Equal(cluster[1].Partition.Log.LeaderEpochs.Entries, cluster[3].Partition.Log.LeaderEpochs.Entries);
    }

    [Fact]
    public void An_epoch_without_records_leaves_no_entry()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(1, "a");
        cluster.Replicate(1, 2, 3);
        Elect(cluster, 2);
        Elect(cluster, 1);
        cluster[1].Produce(1, "b");
        cluster.Replicate(1, 2, 3);
        Assert.All(cluster.Nodes, node => Assert.Equal(["0:a", "2:b"], node.Records()));
        Assert.DoesNotContain(cluster[2].Partition.Log.LeaderEpochs.Entries, entry => entry.Epoch == new LeaderEpoch(1));
    }

    [Fact]
    public void A_late_answer_of_a_former_leader_changes_nothing()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(1, "a");
        var position = cluster[2].Partition.Following.Position!.Value;
        var response = cluster[2].Ask(cluster[1], position);
        Elect(cluster, 3);
        Assert.Equal(ErrorCode.FencedLeaderEpoch, cluster[2].Take(position, response));
        Assert.Equal(0, cluster[2].End);
    }

    [Fact]
    public void A_leader_replaced_during_a_read_does_not_return_its_successors_records()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(1, "a");
        cluster.Replicate(1, 2, 3);
        cluster[1].Produce(1, "lost");
        cluster[3].FetchFrom(cluster[1]);
        var position = cluster[3].Partition.Following.Position!.Value;
        cluster[1].BeforeRead = () =>
        {
            Elect(cluster, 2, knownBy: [1, 2]);
            cluster[2].Produce(1, "b", "c");
            cluster[1].FetchFrom(cluster[2]);
            cluster[1].FetchFrom(cluster[2]);
        };
        Assert.Equal(ErrorCode.NotLeaderOrFollower, cluster[3].Ask(cluster[1], position, noteProgress: false).Error);
        Assert.Equal(["0:a", "1:b", "1:c"], cluster[1].Records());
    }

    /// <summary>The leader may be replaced after it has read, and before the bytes of its file are sent.</summary>
    [Fact]
    public void A_follower_refuses_records_of_a_later_epoch_once()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(1, "a");
        cluster.Replicate(1, 2, 3);
        var position = cluster[2].Partition.Following.Position!.Value;
        var later = ReplicaNode.Batch("b");
        BinaryPrimitives.WriteInt64BigEndian(later.Span, 1);
        BinaryPrimitives.WriteInt32BigEndian(later.Span[RecordBatchLayout.LeaderEpochAt..], 1);
        var response = new FetchedPartition(1, later, 1, 0, null);
        cluster[2].Partition.Following.ApplyFetchResponse(position.Epoch, response);
        Assert.Equal(1, cluster[2].End);
        // The leader still leads, so a disk changed the epoch.
        cluster[2].Partition.Following.ApplyFetchResponse(position.Epoch, response);
        Assert.Equal(2, cluster[2].End);
    }

    [Fact]
    public void The_next_leaders_high_watermark_commits_no_batch_of_the_former_leader()
    {
        using var cluster = new ReplicaCluster();
        var lost = cluster[1].Produce(-1, "lost");
        Elect(cluster, 2);
        cluster[2].Produce(-1, "a", "b");
        cluster.Replicate(2, 1, 3);
        Assert.True(cluster[1].HighWatermark > lost.LastOffset);
        Assert.False(cluster[1].Partition.Producing.IsCommitted(lost));
    }

    [Fact]
    public void An_answer_that_arrives_twice_is_appended_once()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(1, "a");
        var position = cluster[2].Partition.Following.Position!.Value;
        var (first, second) = (cluster[2].Ask(cluster[1], position), cluster[2].Ask(cluster[1], position));
        Assert.Equal(ErrorCode.None, cluster[2].Take(position, first));
        Assert.Equal(ErrorCode.None, cluster[2].Take(position, second));
        Assert.Equal(["0:a"], cluster[2].Records());
    }

    /// <summary>
    /// A new leader has all committed records, but may not know yet that they are committed. No replica joins its ISR without them.
    /// </summary>
    [Fact]
    public void A_replica_joins_a_new_leader_only_with_all_records_from_before_its_epoch()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(-1, "a");
        cluster.Replicate(1, 2);
        cluster.Time.Advance(TimeSpan.FromSeconds(31));
        cluster.Replicate(1, 2);
        cluster[1].Partition.CheckFollowers();
        cluster.Propose(1);
        Assert.Equal(1, cluster[1].HighWatermark);
        // Replica 2 has the record, but does not know that it is committed.
        Assert.Equal(0, cluster[2].HighWatermark);
        cluster.Controller.Fence(new NodeId(1));
        cluster.Publish(2, 3);
        cluster[3].FetchFrom(cluster[2]);
        Assert.Null(cluster[2].Partition.PendingProposal);
        cluster[3].FetchFrom(cluster[2]);
        Assert.NotNull(cluster[2].Partition.PendingProposal);
    }

    [Fact]
    public async Task A_new_leader_has_no_latest_offset_until_it_knows_the_high_watermark()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(-1, "a");
        cluster[2].FetchFrom(cluster[1]);
        Elect(cluster, 2);
        var reading = cluster[2].Partition.Reading;
        Assert.Equal(
            ErrorCode.OffsetNotAvailable,
            (await reading.FindOffsetAsync(OffsetQuery.Latest, readCommitted: false, forReplica: false)).Error
        );
        Assert.Equal(1, (await reading.FindOffsetAsync(OffsetQuery.Latest, readCommitted: false, forReplica: true)).Found?.Offset);
        cluster.Replicate(2, 1, 3);
        Assert.Equal(ErrorCode.None, (await reading.FindOffsetAsync(OffsetQuery.Latest, readCommitted: false, forReplica: false)).Error);
    }

    [Fact]
    public void An_unclean_leader_truncates_committed_records_and_reports_it()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(-1, "a", "b");
        cluster.Replicate(1, 2, 3);
        cluster[1].Produce(-1, "c");
        cluster.Replicate(1, 2, 3);
        Assert.Equal(3, cluster[2].HighWatermark);
        // No replica has flushed, so the restarted leader lacks acknowledged records.
        cluster[1].Crash(powerLoss: true);
        cluster.Controller.ElectUnclean(new NodeId(1));
        cluster[1].Start(cluster.Controller.State);
        cluster.Publish(2, 3);
        var position = cluster[2].Partition.Following.Position!.Value;
        var outcome = Follow(cluster, position);
        Assert.True(outcome.LostBelowHighWatermark > 0);
        Assert.Equal(cluster[2].End, cluster[2].HighWatermark);
    }

    private static FollowOutcome Follow(ReplicaCluster cluster, FollowerPosition position)
    {
        var read = cluster[2].Ask(cluster[1], position);
        if (read.Error == ErrorCode.OffsetOutOfRange)
            return cluster[2].TakeBoundsOf(cluster[1]);
        Assert.NotNull(read.Diverging);
        return cluster[2]
            .Partition.Following.ApplyFetchResponse(
                position.Epoch,
                new FetchedPartition(position.Offset, default, read.HighWatermark, read.LogStartOffset, read.Diverging)
            );
    }

    [Fact]
    public void A_follower_behind_the_leaders_log_start_restarts_there()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(1, "a");
        cluster[1].Produce(1, "b", "c");
        cluster.Replicate(1, 3);
        cluster.Controller.Fence(new NodeId(2));
        cluster.Publish();
        cluster.Replicate(1, 3);
        // The offset is within the second batch.
        Assert.Equal(ErrorCode.None, cluster[1].Partition.Log.Retention.AdvanceLogStartOffset(2));
        Assert.Equal(ErrorCode.OffsetOutOfRange, cluster[2].FetchFrom(cluster[1]));
        cluster[2].TakeBoundsOf(cluster[1]);
        Assert.Equal((2, 2), (cluster[2].Partition.Log.LogStartOffset, cluster[2].HighWatermark));
        cluster.Replicate(1, 2);
        Assert.Equal((2, 3, 3), (cluster[2].Partition.Log.LogStartOffset, cluster[2].End, cluster[2].HighWatermark));
    }

    /// <summary>It needs their space for the next records.</summary>
    [Fact]
    public void A_follower_with_a_full_disk_deletes_the_records_that_the_leader_deleted()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(1, "a");
        cluster[1].Produce(1, "b");
        cluster.Replicate(1, 2, 3);
        cluster[1].Produce(1, "c");
        Assert.Equal(ErrorCode.None, cluster[1].Partition.Log.Retention.AdvanceLogStartOffset(1));
        cluster[2].IsDiskFull = true;
        Assert.Equal(ErrorCode.KafkaStorageError, cluster[2].FetchFrom(cluster[1]));
        Assert.Equal((1, 2), (cluster[2].Partition.Log.LogStartOffset, cluster[2].End));
        cluster[2].IsDiskFull = false;
        cluster.Replicate(1, 2);
        Assert.Equal(["0:b", "0:c"], cluster[2].Records());
    }

    [Fact]
    public void A_follower_truncates_batches_of_epochs_that_never_existed()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(1, "a");
        cluster.Replicate(1, 2, 3);
        cluster[1].Produce(1, "b");
        // A flipped bit in the leader epoch, which no checksum covers.
        var damaged = ReplicaNode.Batch("b");
        BinaryPrimitives.WriteInt64BigEndian(damaged.Span, 1);
        BinaryPrimitives.WriteInt32BigEndian(damaged.Span[RecordBatchLayout.LeaderEpochAt..], 1 << 19);
        Assert.True(cluster[2].Partition.Log.AppendAsFollower(damaged, 0).Succeeded);

        Assert.Equal(ErrorCode.OffsetOutOfRange, cluster[2].FetchFrom(cluster[1]));
        Assert.Equal(2, cluster[2].TakeBoundsOf(cluster[1]).TruncatedFrom);
        cluster.Replicate(1, 2, 3);
        Assert.Equal(cluster[1].Records(), cluster[2].Records());
        Assert.Equal(2, cluster[2].HighWatermark);
    }

    [Fact]
    public void After_a_restart_the_high_watermark_is_that_of_the_checkpoint()
    {
        using var cluster = new ReplicaCluster();
        cluster[1].Produce(1, "a");
        cluster.Replicate(1, 2, 3);
        cluster[1].Produce(1, "b");
        cluster[2].FetchFrom(cluster[1]);
        cluster[2].WriteHighWatermark();
        cluster[2].Crash(powerLoss: false);
        cluster[2].Start(cluster.Controller.State);
        Assert.Equal((1, 2), (cluster[2].HighWatermark, cluster[2].End));
        cluster[1].Crash(powerLoss: false);
        cluster[1].Start(cluster.Controller.State);
        // The leader never wrote its checkpoint, so it learns the high watermark from its followers.
        Assert.Equal((0, 2), (cluster[1].HighWatermark, cluster[1].End));
        cluster.Replicate(1, 2, 3);
        Assert.Equal(2, cluster[1].HighWatermark);
    }

    [Fact]
    public void Appends_of_an_ended_epoch_do_not_reach_the_log()
    {
        using var cluster = new ReplicaCluster();
        var log = new PartitionReplicatedLog(cluster[1].Partition, new LeaderEpoch(0));
        Assert.Equal(0, log.TryAppend(ReplicaNode.Batch("a")));
        Elect(cluster, 2);
        Elect(cluster, 1);
        // It is the leader again, but only another coordinator may use that.
        Assert.True(cluster[1].Partition.CanAppend);
        Assert.False(log.IsLeader);
        Assert.Null(log.TryAppend(ReplicaNode.Batch("b")));
        Assert.Equal(ErrorCode.NotLeaderOrFollower, cluster[2].Produce(1, "b").Error);
    }

    [Fact]
    public void A_coordinators_log_refuses_appends_while_too_few_replicas_are_in_sync()
    {
        using var cluster = new ReplicaCluster(minInSyncReplicas: 2);
        var log = new PartitionReplicatedLog(cluster[1].Partition, new LeaderEpoch(0));
        Assert.True(log.TakesAppends);
        cluster.Controller.Fence(new NodeId(2));
        cluster.Controller.Fence(new NodeId(3));
        cluster.Publish();
        Assert.Equal((true, false), (log.IsLeader, log.TakesAppends));
        Assert.Throws<IOException>(() => log.TryAppend(ReplicaNode.Batch("a")));
    }
}
