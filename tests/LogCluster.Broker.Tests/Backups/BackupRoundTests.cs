using LogCluster.Backup.Format;
using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.Rpc;
using LogCluster.Simulation.Buckets;
using LogCluster.Simulation.Clusters;
using LogCluster.Storage.Objects;
using static LogCluster.Broker.Tests.Backups.BackedUpCluster;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Backups;

public sealed class BackupRoundTests
{
    [Theory]
    [InlineData($"{Address}?addressing=virtual")]
    [InlineData("azure://shop/backups")]
    public void A_new_kind_of_address_requires_a_finalized_upgrade(string address)
    {
        using var cluster = WithBackup(1);
        cluster.Run(() => cluster.BackUpAsync());
        cluster.Stop(1);
        StoppedMetadataLog.Append(cluster.Machine(1), MetadataLogs.OwnLevel(3));
        cluster.Start(1);
        cluster.Run(1, async connection =>
        {
            await cluster.BackUpAsync();
            var response = await connection.TryAsync(RpcCalls.StartBackup, new() { Address = address });
            Assert.Contains("the upgrade is not finalized", response.ErrorMessage, StringComparison.Ordinal);
        });
    }

    [Fact]
    public void An_idle_cluster_stays_within_its_lag_with_one_object_for_each_round()
    {
        using var cluster = WithBackup(1, ("logcluster.backup.lag.ms", "20000"));
        cluster.Run(1, async connection =>
        {
            await connection.CreateTopicAsync(Name, partitions: 50);
            await cluster.FillAsync(0, 10);
            await cluster.Delay(TimeSpan.FromSeconds(15));
            var before = cluster.Bucket.Objects.Count;
            await cluster.Delay(TimeSpan.FromSeconds(60));

            Assert.Equal(before + 6, cluster.Bucket.Objects.Count);
            Assert.Equal(cluster.LogOf(1).SizeBytes, cluster.KeysWith(".pack").Sum(key => cluster.Bucket.Objects[key].Length));
            var status = await cluster.StatusAsync();
            Assert.InRange(status.WallClockMs - status.Topics[0].TimeMs, 0, 10_000);
        });
    }

    [Theory]
    [InlineData("delete", BucketFault.Refuses)]
    [InlineData("delete", BucketFault.Hangs)]
    [InlineData("compact", BucketFault.Refuses)]
    public void Retention_and_compaction_wait_for_a_backup_that_is_late(string policy, BucketFault fault)
    {
        using var cluster = WithBackup(1, ("logcluster.backup.lag.ms", "20000"));
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync(("cleanup.policy", policy), ("retention.bytes", "1"));
            await cluster.BackUpAsync();
            cluster.Bucket.Faults = (_, _) => fault;
            foreach (var value in ValuesOf(0, 20))
                await connection.ProduceAsync(Name, Batches.Keyed(Batches.FirstTimestampMs, "k", value));
            await cluster.Delay(TimeSpan.FromSeconds(40));
            Assert.True((await cluster.StatusAsync()).IsLate);
            Assert.Equal(ValuesOf(0, 20), await cluster.ReadAsync());

            cluster.Bucket.Faults = (_, _) => BucketFault.None;
            var wholeMs = await cluster.BackUpAsync();
            await cluster.UntilAsync(() => cluster.LogOf(1).SizeBytes < 3_000);
            await connection.DeleteTopicAsync(Name);
            await cluster.RestoreAsync(TopicNamed(Name, atMs: wholeMs));
            await cluster.Delay(TimeSpan.FromSeconds(40));
            Assert.Equal(ValuesOf(0, 20), await cluster.ReadAsync());
        });
    }

    [Fact]
    public void A_listing_that_hangs_delays_a_requested_restore_point_by_one_request_timeout()
    {
        using var cluster = WithBackup(1);
        cluster.Run(async () =>
        {
            await cluster.CreatePlainAsync();
            await cluster.BackUpAsync();
            await cluster.Delay(TimeSpan.FromSeconds(5));
            var (start, count) = (cluster.World.Now, 0);
            cluster.Bucket.Faults = (key, _) =>
                key.EndsWith("/topics/", StringComparison.Ordinal) && ++count == 1 ? BucketFault.Hangs : BucketFault.None;
            await cluster.BackUpAsync();
            Assert.InRange(cluster.World.Now - start, BackupRepository.RequestTimeout, 2 * BackupRepository.RequestTimeout);
        });
    }

    [Fact]
    public void A_listing_of_many_slow_pages_may_exceed_the_request_timeout()
    {
        const int Count = 10_000;
        using var cluster = WithBackup(1);
        using var store = cluster.Bucket.Open(cluster.Machine(1));
        var repository = new BackupRepository(BucketAddress.Parse(Address, ""), store, cluster.Machine(1).Time, CancellationToken.None);
        foreach (var number in Enumerable.Range(0, Count))
            cluster.Bucket.Objects[$"backups/many/{number}"] = [];
        cluster.Bucket.Faults = (_, _) => BucketFault.IsSlow;
        var start = cluster.World.Now;
        cluster.Run(async () => Assert.Equal(Count, (await repository.ListAsync("many/")).Count));
        Assert.True(cluster.World.Now - start > 2 * BackupRepository.RequestTimeout);
    }

    [Fact]
    public void A_half_copied_log_that_is_compacted_while_the_backup_is_off_brings_no_deleted_key_back()
    {
        using var cluster = WithBackup(1, ("logcluster.backup.url", ""), ("logcluster.backup.lag.ms", "3000"));
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync(("cleanup.policy", "compact"), ("delete.retention.ms", "1"), ("min.cleanable.dirty.ratio", "1"));
            await ProduceAsync("deleted", "back");
            foreach (var number in Enumerable.Range(0, 40))
            {
                await (number == 20 ? ProduceAsync("deleted", null) : ProduceAsync($"{number}", ValueOf(number)));
                await cluster.Delay(TimeSpan.FromSeconds(number < 30 ? 0 : 5));
            }

            await cluster.OperateAsync(RpcCalls.StartBackup, new() { Address = Address, BytesPerSecond = 1_024 });
            await cluster.UntilAsync(() => cluster.KeysWith("/points/").Count > 0);
            await cluster.OperateAsync(RpcCalls.StopBackup);
            // The first compaction dates the tombstone, and the second removes it. Both end below the mark.
            await cluster.AlterAsync(ConfigResource.Topic(Name), ("min.cleanable.dirty.ratio", "0"), ("min.compaction.lag.ms", "45000"));
            await cluster.Delay(TimeSpan.FromSeconds(60));
            await cluster.OperateAsync(RpcCalls.StartBackup, new() { Address = Address });
            await cluster.BackUpAsync();

            await cluster.RestoreAsync(TopicNamed(Name, "copy"));
            Assert.DoesNotContain("back", await connection.ReadCommittedAsync("copy"), StringComparer.Ordinal);

            Task ProduceAsync(string key, string? value) =>
                connection.ProduceAsync(Name, Batches.Keyed(cluster.ClientTime.GetUtcNow().ToUnixTimeMilliseconds(), key, value));
        });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_coordinator_that_is_fenced_and_returns_within_one_round_begins_a_new_epoch(bool successorWrites)
    {
        using var cluster = WithBackup(3, ("logcluster.backup.lag.ms", "4000"));
        var resumed = new TaskCompletionSource();
        var isSuspended = false;
        cluster.RestartWith(new() { AfterEndMark = _ => isSuspended ? resumed.Task : Task.CompletedTask });
        cluster.Run(1, connection => connection.CreateTopicAsync(Name, partitions: 3));
        cluster.Run(async () =>
        {
            await cluster.BackUpAsync();
            isSuspended = true;
            await cluster.Delay(TimeSpan.FromSeconds(3));
            var epoch = Points()[^1].Round.Epoch;
            cluster.Bucket.Faults = (_, _) => successorWrites || resumed.Task.IsCompleted ? BucketFault.None : BucketFault.Refuses;
            cluster.Machine(1).Pause(TimeSpan.FromSeconds(25));
            await cluster.Delay(TimeSpan.FromSeconds(30));
            var successorEpoch = Points()[^1].Round.Epoch;
            Assert.Equal(successorWrites, successorEpoch > epoch);

            resumed.SetResult();
            var timeMs = await cluster.BackUpAsync();

            Assert.True(Points().Single(point => point.TimeMs == timeMs).Round.Epoch > successorEpoch);
            Assert.Equal(Points().OrderBy(point => point.TimeMs), Points());
        });

        List<RestorePointName> Points() => cluster.KeysWith("/points/").ConvertAll(key => RestorePointName.Parse(Path.GetFileName(key))!);
    }

    [Fact]
    public void A_store_that_was_emptied_gets_all_records_again()
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(0, 3);
            await cluster.BackUpAsync();
            await cluster.Delay(TimeSpan.FromSeconds(5));
            cluster.Bucket.Objects.Clear();
            await cluster.BackUpAsync();

            await cluster.RestoreAsync(TopicNamed(Name, "copy"));
            Assert.Equal(ValuesOf(0, 3), await connection.ReadCommittedAsync("copy"));
        });
    }

    [Fact]
    public void An_unmounted_directory_pauses_the_backup_until_the_operator_starts_over()
    {
        using var cluster = WithBackup(1, ("logcluster.backup.url", ""));
        var disk = cluster.Machine(1).Disk;
        disk.CreateDirectory("/volume");
        cluster.Run(async () =>
        {
            await cluster.OperateAsync(RpcCalls.StartBackup, new() { Address = "/volume" });
            await cluster.BackUpAsync();
            await cluster.Delay(TimeSpan.FromSeconds(5));
        });
        Assert.Contains("logcluster.backup.initialized", cluster.Image.ConfigsOf(ConfigResource.AllBrokers).Keys, StringComparer.Ordinal);
        cluster.Stop(1);
        disk.Rename("/volume", "/unmounted");
        disk.CreateDirectory("/volume");
        cluster.Start(1);
        cluster.Run(async () =>
        {
            await cluster.Delay(TimeSpan.FromSeconds(10));
            Assert.Contains("mount its volume", (await cluster.StatusAsync()).Problem, StringComparison.Ordinal);
            await cluster.OperateAsync(RpcCalls.StartBackup, new() { Address = "/volume" });
            await cluster.BackUpAsync();
        });
    }

    [Fact]
    public void Patterns_that_select_no_topic_are_a_problem()
    {
        using var cluster = WithBackup(1, ("logcluster.backup.topics.include", "t.*"));
        cluster.Run(async () =>
        {
            await cluster.CreatePlainAsync();
            await cluster.BackUpAsync();
            Assert.Contains("select no topic", (await cluster.StatusAsync()).Problem, StringComparison.Ordinal);
        });
    }

    [Fact]
    public void A_stop_longer_than_the_retention_and_a_stray_object_delete_no_history()
    {
        using var cluster = WithBackup(1, ("logcluster.backup.lag.ms", "4000"), ("logcluster.backup.retention.ms", "30000"));
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(0, 3);
            await cluster.BackUpAsync();
            await connection.DeleteTopicAsync(Name);
            await cluster.BackUpAsync();
            await cluster.OperateAsync(RpcCalls.StopBackup);
            cluster.Bucket.Objects[$"backups/{(await cluster.StatusAsync()).BackupId}/points/{long.MaxValue}-1-1"] = [0];
            await cluster.Delay(TimeSpan.FromMinutes(1));
            await cluster.OperateAsync(RpcCalls.StartBackup, new() { Address = Address });
            await cluster.BackUpAsync();
            await cluster.Delay(TimeSpan.FromSeconds(8));
            await cluster.RestoreAsync(TopicNamed(Name));
            Assert.Equal(ValuesOf(0, 3), await cluster.ReadAsync());
        });
    }

    [Fact]
    public void Old_points_go_with_the_records_that_only_they_need()
    {
        using var cluster = WithBackup(1, ("logcluster.backup.lag.ms", "4000"), ("logcluster.backup.retention.ms", "20000"));
        cluster.Run(1, async connection =>
        {
            var gone = await connection.CreateTopicAsync("gone");
            await connection.ProduceAsync("gone", Batches.Of("a"));
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(0, 10);
            await cluster.BackUpAsync();
            await connection.DeleteTopicAsync("gone");
            await cluster.Delay(TimeSpan.FromSeconds(18));
            Assert.NotEmpty(cluster.KeysWith($"{gone}"));

            await cluster.Delay(TimeSpan.FromSeconds(30));
            Assert.Empty(cluster.KeysWith($"{gone}"));
            Assert.InRange(cluster.KeysWith("/points/").Count, 10, 13);
            await connection.DeleteTopicAsync(Name);
            await cluster.RestoreAsync(TopicNamed(Name));
            Assert.Equal(ValuesOf(0, 10), await cluster.ReadAsync());
        });
    }

    [Fact]
    public void A_log_that_has_lost_its_end_and_has_grown_again_is_copied_anew()
    {
        using var cluster = WithBackup(1);
        var beforeMs = 0L;
        cluster.Run(async () =>
        {
            await cluster.CreatePlainAsync(("internal.segment.bytes", null), ("flush.policy", "async"));
            await cluster.FillAsync(0, 100);
            beforeMs = await cluster.BackUpAsync();
        });
        cluster.Bucket.Faults = (_, _) => BucketFault.Refuses;
        cluster.Machine(1).Crash(powerLoss: true);
        cluster.Start(1);
        cluster.Run(1, async connection =>
        {
            await cluster.Delay(TimeSpan.FromSeconds(2));
            Assert.InRange(cluster.LogOf(1).LogEndOffset, 0, 99);
            await cluster.FillAsync(200, 310);
            cluster.Bucket.Faults = (_, _) => BucketFault.None;
            await cluster.BackUpAsync();

            ExpectSentence((await cluster.RestoreAsync(TopicNamed(Name, "after"))).Notes, "truncated", PointHistory.Show(beforeMs));
            await cluster.RestoreAsync(TopicNamed(Name, "before", beforeMs));
            Assert.Equal(await cluster.ReadAsync(), await connection.ReadCommittedAsync("after"));
            Assert.Equal(ValuesOf(0, 100), await connection.ReadCommittedAsync("before"));
        });
    }

    [Fact]
    public void A_restored_cluster_has_a_folder_and_producer_ids_of_its_own()
    {
        using var source = WithBackup(1);
        var (id, producerId) = ("", 0L);
        source.Run(1, async connection =>
        {
            await source.CreatePlainAsync();
            await source.BackUpAsync();
            (id, producerId) = ((await source.StatusAsync()).BackupId, (await connection.InitAsync("after the point")).ProducerId);
        });
        using var target = source.Successor(1, ("logcluster.backup.id", id), ("logcluster.backup.retention.ms", "1000"));
        target.Run(1, async connection =>
        {
            await target.RestoreAsync(Everything());
            await target.FillAsync(0, 5);
            await target.BackUpAsync();
            await target.Delay(TimeSpan.FromSeconds(5));

            Assert.Equal(source.KeysWith(id), target.KeysWith(id));
            Assert.True((await connection.InitAsync("new")).ProducerId > producerId);
        });
    }
}
