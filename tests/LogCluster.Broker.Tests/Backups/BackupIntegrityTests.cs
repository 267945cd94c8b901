using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Buckets;
using static LogCluster.Broker.Tests.Backups.BackedUpCluster;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Backups;

/// <summary>Restore points under clock jumps, clones, upgrades, transactions and concurrent deletions.</summary>
public sealed class BackupIntegrityTests
{
    [Theory]
    [InlineData(30, false)]
    [InlineData(30, true)]
    [InlineData(-30, false)]
    [InlineData(-30, true)]
    public void A_clock_jump_deletes_no_history_and_hides_no_restore_point(int days, bool restarts)
    {
        using var cluster = WithBackup(1, ("logcluster.backup.lag.ms", "2000"), ("logcluster.backup.retention.ms", "100000"));
        foreach (var (name, skewDays) in new[] { ("before", 0), ("during", days), ("after", 0) })
        {
            cluster.Machine(1).ClockSkew = TimeSpan.FromDays(skewDays);
            if (restarts)
                cluster.RestartWith(new());
            cluster.Run(1, async connection =>
            {
                await connection.CreateTopicAsync(name, 1, ("retention.ms", "-1"), ("message.timestamp.type", "LogAppendTime"));
                await connection.ProduceAsync(name, Batches.Of(name));
                await cluster.BackUpAsync();
                await connection.DeleteTopicAsync(name);
                await cluster.Delay(TimeSpan.FromSeconds(15));
            });
        }

        cluster.Run(1, async connection =>
        {
            foreach (var name in new[] { "before", "during", "after" })
            {
                await cluster.RestoreAsync(TopicNamed(name));
                Assert.Equal([name], await connection.ReadCommittedAsync(name));
            }

            await cluster.Delay(TimeSpan.FromSeconds(120));
            Assert.InRange(cluster.KeysWith("/points/").Count, 100, 110);
            cluster.Bucket.Faults = (_, _) => BucketFault.Refuses;
            cluster.Machine(1).ClockSkew = TimeSpan.FromDays(-1);
            await cluster.Delay(TimeSpan.FromSeconds(5));
            Assert.True((await cluster.StatusAsync()).IsLate);
        });
    }

    [Fact]
    public void A_restore_point_of_an_unknown_writer_starts_a_new_backup()
    {
        using var cluster = WithBackup(1);
        using var clone = cluster.Successor(1);
        var cloneId = "";
        clone.Run(async () =>
        {
            await clone.BackUpAsync();
            cloneId = (await clone.StatusAsync()).BackupId;
        });
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync();
            await cluster.BackUpAsync();
            var id = (await cluster.StatusAsync()).BackupId;
            Assert.Contains("logcluster.backup.writers", cluster.Image.ConfigsOf(ConfigResource.AllBrokers).Keys, StringComparer.Ordinal);
            cluster.Bucket.Objects[$"backups/{id}/points/999999999999-00000001-1"] = clone.Bucket.Objects[clone.KeysWith(cloneId)[^1]];
            var shared = cluster.KeysWith(id);
            await cluster.FillAsync(0, 3);
            await cluster.BackUpAsync();

            ExpectSentence((await cluster.RestoreAsync(TopicNamed(Name, "copy"))).Notes, $"--backup {id} --at");
            Assert.Equal(ValuesOf(0, 3), await connection.ReadCommittedAsync("copy"));
            Assert.Equal(shared, cluster.KeysWith(id));
        });
    }

    [Fact]
    public void Restarts_continue_the_backup_but_a_copy_id_starts_a_new_one()
    {
        using var cluster = WithBackup(1);
        var ids = new List<string>();
        for (var start = 0; start < 20; start++)
        {
            cluster.Overrides = _ => start < 18 ? [] : [(MetadataImageRecords.CopyIdKey, "trial")];
            cluster.RestartWith(new());
            cluster.Run(async () =>
            {
                await cluster.BackUpAsync();
                ids.Add((await cluster.StatusAsync()).BackupId);
            });
        }

        Assert.Equal([18, 2], ids.CountBy(id => id, StringComparer.Ordinal).Select(same => same.Value));
    }

    [Fact]
    public void The_previous_format_is_written_until_the_upgrade_is_finalized_and_stays_restorable()
    {
        const string Key = "a key of the operator";
        using var cluster = WithBackup(1, ("logcluster.backup.url", ""));
        TestRpc.UndoFinalize(cluster);
        cluster.Run(async () =>
        {
            await cluster.OperateAsync(BackupAction.Start, new() { Address = Address, Key = Key });
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(0, 3);
            await cluster.BackUpAsync();
            await cluster.RestoreAsync(TopicNamed(Name, "copy"));
        });
        Assert.All(cluster.KeysWith("/points/"), key => Assert.Equal("LCB1"u8.ToArray(), cluster.Bucket.Objects[key][..4]));
        using var target = cluster.Successor(1);
        target.Run(1, async connection =>
        {
            var request = Everything(Key);
            await connection.ExpectRefusalAsync(request, "--allow-unauthenticated");
            request.AllowsUnauthenticated = true;
            await target.RestoreAsync(request);
            Assert.Equal(ValuesOf(0, 3), await target.ReadAsync());
        });
    }

    [Fact]
    public void A_hanging_round_delays_a_commit_only_for_its_lease_and_writes_no_restore_point()
    {
        using var cluster = WithBackup(1);
        var hangs = false;
        cluster.RestartWith(new() { AfterEndMark = _ => Task.Delay(TimeSpan.FromSeconds(hangs ? 5 : 0), cluster.Machine(1).Time) });
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync();
            var producer = await connection.InitAsync("p");
            await connection.CallAsync(TransactionRequests.Produce(12, producer, Name, Uuid.Zero, "a"), version: 12);
            await cluster.BackUpAsync();
            var (points, startedAt) = (cluster.KeysWith("/points/"), cluster.World.Now);
            hangs = true;
            await cluster.OperateAsync(BackupAction.BackUpNow);
            await cluster.Delay(TimeSpan.FromMilliseconds(200));

            Assert.Equal(
                ErrorCode.None,
                (await connection.CallAsync(TransactionRequests.End(producer), TransactionRequests.EndVersion)).ErrorCode
            );
            Assert.InRange((cluster.World.Now - startedAt).TotalSeconds, 1, 1.3);
            await cluster.Delay(TimeSpan.FromSeconds(6));
            Assert.Equal(points, cluster.KeysWith("/points/"));
            Assert.Contains("commit pause expired", (await cluster.StatusAsync()).Problem, StringComparison.Ordinal);
        });
    }

    [Fact]
    public void Records_that_a_client_deletes_during_a_round_are_in_its_restore_point()
    {
        using var cluster = WithBackup(1);
        cluster.RestartWith(new() { AfterEndMark = _ => Task.Delay(TimeSpan.FromSeconds(5), cluster.Machine(1).Time) });
        cluster.Run(1, async connection =>
        {
            await cluster.BackUpAsync();
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(0, 20);
            var round = cluster.BackUpAsync();
            await cluster.Delay(TimeSpan.FromSeconds(1));
            await connection.TrimAsync(20);

            await cluster.RestoreAsync(TopicNamed(Name, "copy", await round));
            await cluster.UntilAsync(() => cluster.LogOf(1).SegmentCount == 1);
            await connection.DeleteTopicAsync(Name);
            await cluster.RestoreAsync(TopicNamed(Name, atMs: await round));
            Assert.Equal(ValuesOf(0, 20), await cluster.ReadAsync());
        });
    }

    [Fact]
    public void A_stuck_backup_does_not_block_local_retention_of_a_tiered_topic()
    {
        using var cluster = Create(1, ("logcluster.backup.url", Address));
        cluster.Bucket.Faults = (key, _) => key.EndsWith(".pack", StringComparison.Ordinal) ? BucketFault.Refuses : BucketFault.None;
        cluster.Run(async () =>
        {
            await cluster.CreateTieredAsync();
            await cluster.FillAsync(0, 40);
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 36);
        });
    }

    [Fact]
    public void An_excluded_topic_is_not_copied_and_its_retention_does_not_wait()
    {
        using var cluster = WithBackup(1, ("logcluster.backup.topics.include", "t*"), ("logcluster.backup.topics.exclude", "?"));
        cluster.Run(1, async connection =>
        {
            await connection.CreateTopicAsync("taken");
            await connection.CreateTopicAsync("other");
            await cluster.CreatePlainAsync(("retention.bytes", "1"));
            await cluster.FillAsync(0, 20);
            await cluster.BackUpAsync();
            await cluster.UntilAsync(() => cluster.LogOf(1).LogStartOffset > 0);
            Assert.Equal("taken", Assert.Single((await cluster.StatusAsync()).Topics).Name);
            Assert.Empty(cluster.KeysWith(".pack"));

            await cluster.OperateAsync(BackupAction.Start, new() { Include = "", Exclude = "" });
            await cluster.BackUpAsync();
            Assert.Equal(3, (await cluster.StatusAsync()).Topics.Count(topic => topic.TimeMs > 0));
        });
    }
}
