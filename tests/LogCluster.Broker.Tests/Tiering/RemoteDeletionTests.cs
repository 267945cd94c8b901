using LogCluster.Broker.Tests.Support;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Simulation.Buckets;
using LogCluster.Simulation.Clusters;
using static LogCluster.Broker.Tests.Support.Requests;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Tiering;

/// <summary>Remote deletions survive restarts, report their failures, and do not delay uploads.</summary>
public sealed class RemoteDeletionTests
{
    [Fact]
    public void A_hung_deletion_does_not_delay_uploads()
    {
        using var cluster = Create(
            1,
            ("remote.log.manager.copier.thread.pool.size", "1"),
            ("remote.log.manager.expiration.thread.pool.size", "1")
        );
        cluster.FillAndOffload(1);
        var old = cluster.Bucket.Objects.Keys.ToList();
        cluster.Bucket.Faults = (key, _) => old.Contains(key) ? BucketFault.Hangs : BucketFault.None;
        cluster.Run(async () =>
        {
            await cluster.AlterAsync(ConfigResource.Topic(Name), ("retention.bytes", "15000"));
            await cluster.Delay(TimeSpan.FromSeconds(3));
            await cluster.FillAsync(40, 60);
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 56, seconds: 3);
        });
        Assert.Equal(2, cluster.Bucket.RunningCountMax);
    }

    [Fact]
    public void A_topic_deletion_is_recorded_while_the_cleanup_of_another_topic_hangs()
    {
        using var cluster = Create(1, ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"));
        cluster.FillAndOffload(1);
        cluster.Bucket.Faults = (key, _) => SimulatedBucket.IsMarker(key) ? BucketFault.None : BucketFault.Hangs;
        cluster.Run(1, async connection =>
        {
            await connection.CallAsync(CreateTopic("second", 1, ("remote.storage.enable", "true")), CreateTopicsVersion);
            await connection.DeleteTopicAsync(Name);
            await cluster.Delay(TimeSpan.FromSeconds(3));
            var catalog = cluster.Node(1).Replicas!.Partitions.Find("__remote_log_metadata", 0)!.Log;
            var endOffset = catalog.LogEndOffset;
            await connection.DeleteTopicAsync("second");
            await cluster.UntilAsync(() => catalog.LogEndOffset == endOffset + 1, seconds: 1);
        });
    }

    [Fact]
    public void A_topic_deletion_that_no_broker_saw_is_replayed_and_its_failure_is_reported()
    {
        using var cluster = Create(1);
        cluster.FillAndOffload(1);
        cluster.Stop(1);
        StoppedMetadataLog.Append(cluster.Machine(1), new RemoveTopicRecord { TopicId = cluster.Image.FindTopic(Name)!.Id });
        cluster.Bucket.Faults = (_, isChange) => isChange ? BucketFault.Refuses : BucketFault.None;
        cluster.Start(1);
        cluster.Run(() => cluster.UntilAsync(() => cluster.StoreProblemOf(1).Contains("deleted topic t cannot", StringComparison.Ordinal)));
        cluster.Bucket.Faults = (_, _) => BucketFault.None;
        cluster.Run(() => cluster.UntilAsync(() => cluster.Bucket.Objects.Count == 0 && cluster.StoreProblemOf(1) == ""));
    }

    [Fact]
    public void A_topic_deletion_is_recorded_although_its_only_replica_and_the_leader_of_its_segment_metadata_hang()
    {
        using var cluster = new TestCluster(
            ["broker", "broker", "broker", "controller"],
            [.. Settings, ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"), ("default.replication.factor", "1")]
        );
        cluster.Run(1, async connection =>
        {
            await cluster.CreateTieredAsync();
            await cluster.UntilAsync(() => cluster.Image.Topics.ContainsKey("__remote_log_metadata"));
            var leader = cluster.Image.Topics["__remote_log_metadata"].Partitions[0].Leader.Value;
            while (cluster.Leader() != leader)
            {
                await connection.DeleteTopicAsync(Name);
                await cluster.CreateTieredAsync();
            }

            await cluster.FillAsync(0, 40);
            await cluster.UntilAsync(() => cluster.LogOf(leader).LocalStartOffset == 36);
            using var survivor = await cluster.ConnectAsync((leader % 3) + 1);

            cluster.Machine(leader).Pause(TimeSpan.FromHours(1));
            await survivor.DeleteTopicAsync(Name);

            await cluster.UntilAsync(() => cluster.Bucket.Objects.Count == 0, seconds: 120);
        });
    }
}
