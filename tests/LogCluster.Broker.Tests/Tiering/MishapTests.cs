using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Buckets;
using static LogCluster.Broker.Tests.Support.Requests;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Tiering;

/// <summary>Ordinary steps of clients and operators that must neither lose segments nor stop the copies.</summary>
public sealed class MishapTests
{
    private static readonly ConfigResource Topic = ConfigResource.Topic(Name);

    [Fact]
    public void No_client_gives_the_list_of_segments_a_retention_or_compaction()
    {
        using var cluster = Create(1, ("log.retention.check.interval.ms", "500"), ("log.roll.ms", "1000"));
        cluster.Run(1, async connection =>
        {
            var created = await connection.CallAsync(CreateTopic(SystemTopic.RemoteLogMetadata.Name), CreateTopicsVersion);
            Assert.Equal(ErrorCode.InvalidConfig, created.Topics[0].ErrorCode);

            // As a broker of Kafka with remote.log.metadata.topic.retention.ms would.
            await connection.CallAsync(CreateTopic(SystemTopic.RemoteLogMetadata.Name, 1, ("retention.ms", "1000")), CreateTopicsVersion);
            await cluster.CreateTieredAsync();
            await cluster.FillAsync(0, 20);
            await cluster.Delay(TimeSpan.FromSeconds(20));
            var list = ConfigResource.Topic(SystemTopic.RemoteLogMetadata.Name);
            Assert.Equal(ErrorCode.InvalidConfig, await cluster.AlterAsync(list, ("cleanup.policy", "compact")));
        });
        cluster.Stop(1);
        cluster.Start(1);
        cluster.Run(async () => Assert.Equal(ValuesOf(0, 20), await cluster.ReadAsync()));
    }

    [Fact]
    public void Replacing_the_settings_of_the_brokers_keeps_the_copy_id()
    {
        using var cluster = Create(1);
        cluster.Run(1, async connection =>
        {
            await cluster.CreateTieredAsync();
            await cluster.AlterAsync(ConfigResource.AllBrokers, (MetadataImageRecords.CopyIdKey, "x"));
            var replaced = new AlterConfigsRequest.AlterConfigsResource
            {
                ResourceType = ConfigResource.BrokerType,
                Configs = [new() { Name = "min.insync.replicas", Value = "1" }],
            };
            var response = await connection.CallAsync(new AlterConfigsRequest { Resources = [replaced] }, version: 2);
            Assert.Equal(ErrorCode.None, response.Responses[0].ErrorCode);
            await cluster.Delay(TimeSpan.FromSeconds(1));
        });
        Assert.Equal("x", cluster.Image.ConfigsOf(ConfigResource.AllBrokers)[MetadataImageRecords.CopyIdKey]);
    }

    [Fact]
    public void A_cluster_of_one_node_that_has_new_addresses_is_restored_with_a_copy_id()
    {
        var (port, source) = (9092, "-1");
        using var cluster = TestCluster.Unstarted(1, [.. Settings, .. ReplicasFor(1), ("controller.quorum.voters", "")]);
        cluster.Overrides = _ =>
            [
                ("controller.quorum.bootstrap.servers", $"localhost:{port + 1}"),
                ("listeners", $"PLAINTEXT://node1:{port},CONTROLLER://node1:{port + 1}"),
                ("controller.quorum.auto.join.enable", source == "1" ? "true" : "false"),
                (CopiedNode.RestoreKey, source),
            ];
        cluster.Start(1);
        cluster.Run(() => cluster.CreateTieredAsync());
        cluster.Stop(1);

        port = 9192;
        Assert.Contains("looks like a copy", Assert.Throws<InvalidDataException>(() => cluster.Start(1)).Message, StringComparison.Ordinal);
        source = "1";
        cluster.Start(1);
        Assert.Contains(MetadataImageRecords.CopyIdKey, cluster.Image.ConfigsOf(ConfigResource.AllBrokers).Keys);
    }

    [Fact]
    public void A_node_that_cannot_be_restored_asks_for_a_copy_id()
    {
        using var cluster = TestCluster.Unstarted(1, [.. Settings, (CopiedNode.RestoreKey, "1")]);
        var refusal = Assert.Throws<InvalidDataException>(() => cluster.Start(1));
        Assert.Contains(MetadataImageRecords.CopyIdKey, refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void No_segment_leaves_the_disk_for_a_store_that_returns_nothing()
    {
        using var cluster = Create(1);
        cluster.Bucket.Faults = (key, isChange) => isChange || SimulatedBucket.IsMarker(key) ? BucketFault.None : BucketFault.Refuses;
        cluster.Run(async () =>
        {
            await cluster.CreateTieredAsync();
            await cluster.FillAsync(0, 20);
            await cluster.UntilAsync(() => cluster.SegmentCount() > 2 && cluster.LogOf(1).Tier.Remote!.Status.IsCopyBehind);
        });
        Assert.Equal(0, cluster.LogOf(1).LocalStartOffset);
    }

    [Fact]
    public void A_replica_whose_first_batches_were_compacted_away_gives_up_its_segments()
    {
        using var cluster = Create(3, ("log.cleaner.backoff.ms", "300"));
        (string, string?)[] plain = [("remote.storage.enable", null), ("local.retention.bytes", null), ("cleanup.policy", "compact")];
        cluster.Run(() => cluster.CreateTieredAsync(plain));
        var (leader, away) = (cluster.Leader(), (cluster.Leader() % 3) + 1);
        cluster.Stop(away);
        cluster.Run(leader, async connection =>
        {
            foreach (var number in Enumerable.Range(0, 20))
                await connection.ProduceAsync(Name, Batches.Keyed(Batches.FirstTimestampMs, $"{Math.Max(1, number)}", ValueOf(number)));
            await cluster.Delay(TimeSpan.FromSeconds(10));
        });
        cluster.Start(away);
        cluster.Run(async () =>
        {
            await cluster.UntilInSyncAsync(leader, Name, 3);
            Assert.Equal(1, cluster.LogOf(away).LeaderEpochs.Entries[0].StartOffset);
            await cluster.AlterAsync(Topic, ("cleanup.policy", "delete"));
            await cluster.AlterAsync(Topic, ("remote.storage.enable", "true"), ("local.retention.bytes", "1"));
            await cluster.UntilAsync(() => cluster.LogOf(away) is { SegmentCount: 1, LogStartOffset: 0 });
        });
    }

    [Fact]
    public void The_longest_name_of_a_topic_gives_keys_that_a_directory_takes()
    {
        var name = new string('n', 249);
        using var cluster = Create(1);
        cluster.Run(1, async connection =>
        {
            await connection.CallAsync(
                CreateTopic(name, 1, ("remote.storage.enable", "true"), ("local.retention.bytes", "0")),
                CreateTopicsVersion
            );
            await cluster.Delay(TimeSpan.FromSeconds(1));
            await connection.ProduceAsync(name, Batches.Of("only"));
            await cluster.UntilAsync(() => cluster.Node(1).Replicas!.Partitions.Find(name, 0)!.Log.LocalStartOffset == 1);
            var fetched = await connection.CallAsync(Fetch(LastFetchVersionByName, name, Uuid.Zero, 0), LastFetchVersionByName);
            Assert.Equal(["only"], Batches.ValuesOf(fetched.Only().Records));
        });
        Assert.All(cluster.Bucket.Objects.Keys.SelectMany(key => key.Split('/')), part => Assert.InRange(part.Length, 1, 255));
    }

    [Fact]
    public void Partitions_that_the_bucket_refuses_hold_up_no_other()
    {
        using var cluster = Create(1);
        cluster.Bucket.Faults = (key, _) => key.Contains("/refused-", StringComparison.Ordinal) ? BucketFault.Refuses : BucketFault.None;
        cluster.Run(1, async connection =>
        {
            await connection.CallAsync(
                CreateTopic("refused", 12, ("remote.storage.enable", "true"), ("local.retention.bytes", "0")),
                CreateTopicsVersion
            );
            await cluster.CreateTieredAsync();
            foreach (var partition in Enumerable.Range(0, 12))
                await connection.ProduceAsync("refused", Batches.Of("one"), partition: partition);
            await cluster.Delay(TimeSpan.FromSeconds(5));
            await cluster.FillAsync(0, 40);
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 36, seconds: 3);
        });
    }

    [Fact]
    public void A_local_retention_of_nothing_rolls_once_in_an_interval()
    {
        using var cluster = Create(1);
        cluster.Run(async () =>
        {
            await cluster.CreateTieredAsync(("local.retention.bytes", "0"), ("internal.segment.bytes", "1000000"));
            for (var number = 0; number < 500; number++)
            {
                await cluster.FillAsync(number, number + 1);
                await cluster.Delay(TimeSpan.FromMilliseconds(10));
            }
        });
        Assert.InRange(cluster.SegmentCount(), 2, 8);
    }

    [Fact]
    public void Objects_that_cannot_be_deleted_keep_no_others_in_the_bucket()
    {
        using var cluster = Create(1, ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"));
        cluster.Run(1, async connection =>
        {
            await cluster.CreateTieredAsync();
            await cluster.FillAsync(0, 8);
            await connection.CallAsync(
                CreateTopic("stuck", 4, ("remote.storage.enable", "true"), ("local.retention.bytes", "0")),
                CreateTopicsVersion
            );
            await cluster.Delay(TimeSpan.FromSeconds(1));
            foreach (var partition in Enumerable.Range(0, 4))
                await connection.ProduceAsync("stuck", Batches.Of("one"), partition: partition);
            await cluster.UntilAsync(() => cluster.SegmentCount() == 5);
            await cluster.Delay(TimeSpan.FromSeconds(1));

            // Whichever partition the sweep meets first is refused permanently.
            string? refused = null;
            cluster.Bucket.Faults = (key, _) =>
                !SimulatedBucket.IsMarker(key) && (refused ??= Path.GetDirectoryName(key)) == Path.GetDirectoryName(key)
                    ? BucketFault.Refuses
                    : BucketFault.None;
            await connection.DeleteTopicAsync("stuck");
            await connection.DeleteTopicAsync(Name);
            await cluster.UntilAsync(() => cluster.SegmentCount() == 1);
        });
    }

    [Fact]
    public void A_higher_rate_ends_the_wait_that_a_low_one_has_caused()
    {
        const string Rate = "remote.log.manager.copy.max.bytes.per.second";
        using var cluster = Create(1, (Rate, "1"));
        cluster.Run(async () =>
        {
            await cluster.CreateTieredAsync();
            await cluster.FillAsync(0, 20);
            await cluster.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal(ErrorCode.None, await cluster.AlterAsync(ConfigResource.AllBrokers, (Rate, "1000000")));
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 16, seconds: 5);
        });
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_objects_go_although_the_setting_that_deletes_them_is_taken_back_early(bool deletesTopic)
    {
        using var cluster = Create(1);
        cluster.Run(1, async connection =>
        {
            await cluster.CreateTieredAsync();
            await cluster.FillAsync(0, 20);
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 16);
            cluster.Bucket.Faults = (_, _) => BucketFault.Refuses;
            await cluster.AlterAsync(Topic, ("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true"));
            await cluster.Delay(TimeSpan.FromSeconds(2));
            Assert.Equal(ErrorCode.None, await cluster.AlterAsync(Topic, ("remote.log.delete.on.disable", "false")));
            await cluster.Delay(TimeSpan.FromSeconds(2));
            if (deletesTopic)
                await connection.DeleteTopicAsync(Name);
            cluster.Bucket.Faults = (_, _) => BucketFault.None;
            await cluster.UntilAsync(() => cluster.Bucket.Objects.Count == 0);
        });
    }
}
