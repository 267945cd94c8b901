using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Protocol.Rpc;
using LogCluster.Simulation.Buckets;
using static LogCluster.Broker.Tests.Backups.BackedUpCluster;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Backups;

/// <summary>Thinning, garbage collection, repacking and the check for missing objects.</summary>
[Trait("Category", "Slow")]
public sealed class BackupMaintenanceTests
{
    private static readonly (string, string)[] Brief = [("logcluster.backup.lag.ms", "2000"), ("logcluster.backup.retention.ms", "16000")];

    [Fact]
    public void Small_packs_are_merged_and_deleted_records_leave_them()
    {
        using var cluster = WithBackup(1, Brief);
        cluster.Run(1, async connection =>
        {
            await connection.CreateTopicAsync(Name, partitions: 2);
            for (var round = 0; round < 40; round++)
            {
                await cluster.FillAsync(round, round + 1);
                await connection.ProduceAsync(Name, Batches.Of($"{round}"), partition: 1);
                await cluster.BackUpAsync();
            }

            await cluster.Delay(TimeSpan.FromSeconds(25));
            Assert.InRange(cluster.KeysWith(".pack").Count, 1, 4);
            await connection.TrimAsync(38);
            await cluster.Delay(TimeSpan.FromSeconds(25));
            Assert.InRange(cluster.KeysWith(".pack").Sum(key => cluster.Bucket.Objects[key].Length), 0, 5_000);
            await connection.DeleteTopicAsync(Name);
            await cluster.RestoreAsync(TopicNamed(Name));
            Assert.Equal(ValuesOf(38, 40), await cluster.ReadAsync(38));
            Assert.Equal(Enumerable.Range(0, 40), (await connection.ReadCommittedAsync(Name, 1)).Select(int.Parse));
        });
    }

    [Fact]
    public void A_restore_reads_each_pack_once_for_all_partitions()
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            await connection.CreateTopicAsync(Name, partitions: 20);
            for (var round = 0; round < 10; round++, await cluster.BackUpAsync())
            {
                for (var partition = 0; partition < 20; partition++)
                    await connection.ProduceAsync(Name, Batches.Of("a"), partition: partition);
            }

            var before = cluster.Bucket.ReadCount;
            await cluster.RestoreAsync(TopicNamed(Name, "copy"));
            Assert.InRange(cluster.Bucket.ReadCount - before, 10, 20);
        });
    }

    [Fact]
    public void A_compacted_value_leaves_the_repository_within_three_retention_periods()
    {
        using var cluster = WithBackup(1, Brief);
        cluster.Run(1, async connection =>
        {
            await connection.CreateTopicAsync(Name, 2, ("cleanup.policy", "compact"), ("internal.segment.bytes", "2000"));
            await connection.ProduceAsync(Name, Batches.Keyed(Batches.FirstTimestampMs, "k", "secret"));
            await connection.ProduceAsync(Name, Batches.Keyed(Batches.FirstTimestampMs, "k", new string('x', 1_500)), partition: 1);
            await cluster.BackUpAsync();
            foreach (var value in ValuesOf(0, 6))
                await connection.ProduceAsync(Name, Batches.Keyed(Batches.FirstTimestampMs, "k", value));
            await cluster.UntilAsync(() => cluster.LogOf(1).CompactedOffset > 0);
            Assert.Contains(cluster.Bucket.Objects.Values, HasSecret);
            await cluster.Delay(TimeSpan.FromSeconds(48));
            Assert.DoesNotContain(cluster.Bucket.Objects.Values, HasSecret);
            await cluster.RestoreAsync(TopicNamed(Name, "copy"));
            Assert.Single(await connection.ReadCommittedAsync("copy", 1));
        });

        static bool HasSecret(byte[] bytes) => bytes.AsSpan().IndexOf("secret"u8) >= 0;
    }

    [Fact]
    public void Thinning_retains_the_last_day_and_the_restore_points_of_requests_and_before_deletions()
    {
        using var cluster = WithBackup(1, Brief[0], ("logcluster.backup.retention.ms", "250000"));
        cluster.RestartWith(new() { DayMs = 15_000 });
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(0, 2);
            var requestedMs = await cluster.BackUpAsync();
            await cluster.FillAsync(2, 4);
            await cluster.Delay(TimeSpan.FromSeconds(3));
            var untrimmedMs = (await cluster.StatusAsync()).CompleteMs;
            await connection.TrimAsync(4);
            await cluster.Delay(TimeSpan.FromSeconds(3));
            await cluster.FillAsync(4, 6);
            await cluster.Delay(TimeSpan.FromSeconds(2));
            await connection.DeleteTopicAsync(Name);
            await cluster.Delay(TimeSpan.FromSeconds(200));

            var times = (await cluster.OperateAsync(RpcCalls.ListRestorePoints)).Points.ConvertAll(point => point.TimeMs);
            Assert.InRange(times.Count(timeMs => timeMs < requestedMs + 75_000), 7, 11);
            Assert.InRange(times.Count(timeMs => timeMs > times[^1] - 15_000), 14, 16);
            await cluster.RestoreAsync(TopicNamed(Name, "requested", requestedMs));
            await cluster.RestoreAsync(TopicNamed(Name, "untrimmed", untrimmedMs));
            await cluster.RestoreAsync(TopicNamed(Name));
            Assert.Equal(ValuesOf(0, 2), await connection.ReadCommittedAsync("requested"));
            Assert.Equal(ValuesOf(0, 4), await connection.ReadCommittedAsync("untrimmed"));
            Assert.Equal(ValuesOf(4, 6), await cluster.ReadAsync(4));
        });
    }

    [Theory]
    [InlineData(".pack")]
    [InlineData(".index")]
    public void Missing_objects_are_reported_and_uploaded_again(string ending)
    {
        using var cluster = WithBackup(1, Brief);
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync();
            for (var round = 0; round < 4; round++, await cluster.BackUpAsync())
                await cluster.FillAsync(round, round + 1);
            await cluster.Delay(TimeSpan.FromSeconds(5));
            cluster.Bucket.Faults = (key, isChange) =>
                isChange && key.EndsWith(".pack", StringComparison.Ordinal) ? BucketFault.Refuses : BucketFault.None;
            cluster.KeysWith(ending).ForEach(key => cluster.Bucket.Objects.Remove(key));
            await cluster.Delay(TimeSpan.FromSeconds(5));
            Assert.True(await cluster.StatusAsync() is { IsDamaged: true, MissingCount: > 0 });

            cluster.Bucket.Faults = (_, _) => BucketFault.None;
            await cluster.Delay(TimeSpan.FromSeconds(25));
            Assert.True(await cluster.StatusAsync() is { IsDamaged: false, MissingCount: 0 });
            await cluster.RestoreAsync(TopicNamed(Name, "copy"));
            Assert.Equal(ValuesOf(0, 4), await connection.ReadCommittedAsync("copy"));
        });
    }

    [Fact]
    public void A_full_repository_recovers_after_the_retention_is_shortened()
    {
        using var cluster = WithBackup(1, Brief[0]);
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(0, 5);
            await cluster.BackUpAsync();
            await connection.DeleteTopicAsync(Name);
            await cluster.BackUpAsync();
            cluster.Bucket.Faults = (key, isChange) =>
                isChange && !cluster.Bucket.Objects.ContainsKey(key) && cluster.KeysWith(".pack").Count > 0
                    ? BucketFault.Refuses
                    : BucketFault.None;
            await cluster.Delay(TimeSpan.FromSeconds(10));
            Assert.True((await cluster.StatusAsync()).IsLate);

            await cluster.OperateAsync(RpcCalls.StartBackup, new() { RetentionMs = 5_000 });
            await cluster.BackUpAsync();
        });
    }

    [Fact]
    public void A_restore_point_does_not_expire_during_its_restore()
    {
        using var cluster = WithBackup(1, Brief);
        cluster.Run(1, async connection =>
        {
            await cluster.OperateAsync(RpcCalls.StartBackup, new() { BytesPerSecond = 4_000 });
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(0, 100);
            await cluster.BackUpAsync();
            await connection.DeleteTopicAsync(Name);
            await cluster.RestoreAsync(new() { Name = Name, BytesPerSecond = 1_024 });
            Assert.Equal(ValuesOf(0, 100), await cluster.ReadAsync());
        });
    }

    [Fact]
    public void A_restore_point_does_not_expire_between_its_preview_and_its_restore()
    {
        using var cluster = WithBackup(1, Brief);
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(0, 3);
            await cluster.BackUpAsync();
            var timeMs = (await cluster.OperateAsync(RpcCalls.PreviewRestore, TopicNamed(Name, "copy"))).Restore!.TimeMs;
            await connection.TrimAsync(3);
            await cluster.Delay(TimeSpan.FromSeconds(40));
            await cluster.RestoreAsync(TopicNamed(Name, "copy", timeMs));
            Assert.Equal(ValuesOf(0, 3), await connection.ReadCommittedAsync("copy"));
            await cluster.Delay(TimeSpan.FromSeconds(5));
            Assert.True((await cluster.StatusAsync()).OldestMs > timeMs);
        });
    }

    [Fact]
    public void The_lock_of_another_cluster_protects_its_restore_point()
    {
        using var cluster = WithBackup(1, Brief);
        cluster.Run(async () =>
        {
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(0, 5);
            await cluster.BackUpAsync();
        });
        using var other = cluster.Successor(1);
        other.Run(async () =>
        {
            other.Bucket.Faults = (key, _) => key.EndsWith(".pack", StringComparison.Ordinal) ? BucketFault.IsSlow : BucketFault.None;
            var restoring = other.RestoreAsync(Everything());
            await other.UntilAsync(() => other.KeysWith("/locks/").Count > 0);
            cluster.Bucket.Objects.Add(other.KeysWith("/locks/")[0], []);
            await restoring;
            Assert.Empty(other.KeysWith("/locks/"));
        });
        cluster.Run(1, async connection =>
        {
            await connection.DeleteTopicAsync(Name);
            await cluster.Delay(TimeSpan.FromSeconds(40));
            Assert.NotEmpty(cluster.KeysWith(".pack"));
            cluster.Bucket.Objects.Remove(cluster.KeysWith("/locks/")[0]);
            await cluster.UntilAsync(() => cluster.KeysWith(".pack") is []);
        });
    }

    [Fact]
    public void The_last_copy_of_a_lagging_topic_ages_from_its_deletion()
    {
        using var cluster = WithBackup(1, Brief);
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(0, 3);
            await cluster.BackUpAsync();
            var id = $"{cluster.Image.Topics[Name].Id}";
            cluster.Bucket.Faults = (key, isChange) =>
                isChange && key.EndsWith(".pack", StringComparison.Ordinal) ? BucketFault.Refuses : BucketFault.None;
            await cluster.FillAsync(3, 6);
            await cluster.Delay(TimeSpan.FromSeconds(25));
            await connection.DeleteTopicAsync(Name);
            await cluster.Delay(TimeSpan.FromSeconds(12));
            cluster.Bucket.Faults = (_, _) => BucketFault.None;

            await cluster.RestoreAsync(TopicNamed(Name));
            Assert.Equal(ValuesOf(0, 3), await cluster.ReadAsync());
            await cluster.UntilAsync(() => cluster.KeysWith(id) is []);
        });
    }

    [Fact]
    public void An_incomplete_restore_from_the_previous_repository_does_not_stop_garbage_collection()
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            await LosePackAsync(cluster);
            await cluster.RestoreAsync(TopicNamed(Name, "copy"), failing: "copy");
            await cluster.OperateAsync(RpcCalls.StartBackup, new() { Address = "s3://bucket/new", RetentionMs = 4_000 });
            await cluster.UntilAsync(() => cluster.KeysWith(".pack").Count > 0);
            await connection.DeleteTopicAsync(Name);
            await cluster.UntilAsync(() => cluster.KeysWith(".pack") is []);
        });
    }

    [Fact]
    public void A_requested_restore_point_is_confirmed_only_after_lost_packs_are_uploaded_again()
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            await LosePackAsync(cluster);
            await cluster.BackUpAsync();
            await connection.DeleteTopicAsync(Name);
            await cluster.RestoreAsync(TopicNamed(Name));
            Assert.Equal(ValuesOf(0, 3), await cluster.ReadAsync());
        });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Deleting_a_queue_pins_a_restore_point_unless_it_is_an_auto_delete_queue(bool isAutoDelete)
    {
        using var cluster = WithBackup(1, Brief[0]);
        cluster.RunAmqp(1, async channel =>
        {
            await channel.CallAsync("queue.declare", "jobs", false, true, false, isAutoDelete, false, null);
            await cluster.Delay(TimeSpan.FromSeconds(5));
            Assert.Contains((await cluster.StatusAsync()).Topics, topic => topic.TimeMs > 0);
            await channel.CallAsync("queue.delete", "jobs");
            await cluster.Delay(TimeSpan.FromSeconds(10));
            Assert.Equal(!isAutoDelete, (await cluster.OperateAsync(RpcCalls.ListRestorePoints)).Points.Exists(point => point.IsPinned));
        });
    }

    private static async Task LosePackAsync(TestCluster cluster)
    {
        await cluster.CreatePlainAsync();
        await cluster.FillAsync(0, 3);
        await cluster.BackUpAsync();
        await cluster.Delay(TimeSpan.FromSeconds(5));
        cluster.KeysWith(".pack").ForEach(key => cluster.Bucket.Objects.Remove(key));
    }
}
