using System.Buffers.Binary;
using System.IO.Compression;
using LogCluster.Backup.Format;
using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Simulation.Buckets;
using LogCluster.Storage.Objects;
using static LogCluster.Broker.Tests.Backups.BackedUpCluster;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Backups;

/// <summary>Restore points under clock jumps, clones, upgrades, transactions and concurrent deletions.</summary>
[Trait("Category", "Slow")]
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

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_restore_point_in_the_older_format_is_rejected_after_a_signed_one(bool allowsUnauthenticated)
    {
        using var cluster = WithRecords(("logcluster.backup.key", "a key of the operator"));
        cluster.Run(() => cluster.BackUpAsync());
        var forgedMs = 0L;
        Tamper(cluster, (archive, name) =>
        {
            forgedMs = name.TimeMs;
            return RewriteInOlderFormatAsync(cluster, archive, name);
        });
        var request = TopicNamed(Name, "copy", forgedMs);
        request.AllowsUnauthenticated = allowsUnauthenticated;

        cluster.Run(1, connection => connection.ExpectRefusalAsync(request, "it may be forged"));
    }

    [Fact]
    public void A_backup_in_the_older_format_is_restored_with_a_warning_and_continued()
    {
        using var cluster = WithRecords();
        var oldMs = 0L;
        Tamper(cluster, async (archive, newest) =>
        {
            oldMs = newest.TimeMs;
            foreach (var name in await archive.ListPointsAsync())
                await RewriteInOlderFormatAsync(cluster, archive, name);
        });
        cluster.RestartWith(new());
        cluster.Run(async () =>
        {
            await cluster.BackUpAsync();
            var listed = (await cluster.OperateAsync(RpcCalls.ListRestorePoints)).Points;
            Assert.Equal(("Unsigned format of release 0.10.0", ""), (listed[0].Note, listed[^1].Note));
            var old = await cluster.RestoreAsync(TopicNamed(Name, "old", oldMs));
            Assert.Equal(3, old.Items[0].Offsets);
            Assert.Contains(old.Notes, note => note.Contains("may contain part of a transaction", StringComparison.Ordinal));
            Assert.Equal(3, (await cluster.RestoreAsync(TopicNamed(Name, "copy"))).Items[0].Offsets);
            Assert.Equal(0, (await cluster.StatusAsync()).MissingCount);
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
            await cluster.OperateAsync(RpcCalls.BackUpNow);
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

            await cluster.OperateAsync(RpcCalls.StartBackup, new() { Include = "", Exclude = "" });
            await cluster.BackUpAsync();
            Assert.Equal(3, (await cluster.StatusAsync()).Topics.Count(topic => topic.TimeMs > 0));
        });
    }

    [Theory]
    [InlineData("next round")]
    [InlineData("restart")]
    [InlineData("key change")]
    [InlineData("deleted history")]
    public void A_backup_does_not_continue_from_a_forged_restore_point(string occasion)
    {
        using var cluster = WithRecords(("logcluster.backup.key", "a key of the operator"));
        Assert.Contains("logcluster.backup.fingerprint", cluster.Image.ConfigsOf(ConfigResource.AllBrokers).Keys, StringComparer.Ordinal);
        Tamper(cluster, async (archive, name) =>
        {
            var (_, point) = await archive.ReadAsync(name);
            point.Topics[0].Partitions[0].StartOffset = 2;
            if (occasion == "deleted history")
                cluster.KeysWith("/points/").ForEach(key => cluster.Bucket.Objects.Remove(key));
            await archive.WriteAsync(new(new(name.Round.Epoch + 1, 1), name.TimeMs + 1), point, key: "");
        });
        if (occasion == "restart")
            cluster.RestartWith(new());
        cluster.Run(1, async connection =>
        {
            if (occasion == "key change")
                await cluster.OperateAsync(RpcCalls.StartBackup, new() { Key = "the next key of the operator" });
            await cluster.BackUpAsync();
            Assert.Equal(3, (await cluster.RestoreAsync(TopicNamed(Name, "copy"))).Items[0].Offsets);
            Assert.Equal(ValuesOf(0, 3), await connection.ReadCommittedAsync("copy"));
        });
    }

    [Fact]
    public void Changing_the_key_uploads_no_record_again()
    {
        using var cluster = WithRecords(("logcluster.backup.key", "a key of the operator"));
        foreach (var key in new[] { "the next key of the operator", "", "a key of the operator" })
        {
            cluster.Overrides = _ => [("logcluster.backup.key", key)];
            cluster.RestartWith(new());
            cluster.Run(() => cluster.BackUpAsync());
        }

        cluster.Run(() => cluster.RestoreAsync(TopicNamed(Name, "copy")));
        Assert.Single(cluster.KeysWith($"{cluster.Image.Topics[Name].Id}"));
    }

    [Theory]
    [InlineData(257, 1)]
    [InlineData(1, 257)]
    public void A_decompression_bomb_counts_as_damage(int memberMebibytes, int memberCount)
    {
        using var cluster = WithRecords();
        var (key, zeros) = (cluster.KeysWith("/points/")[^1], new byte[1 << 20]);
        using var output = new MemoryStream();
        output.Write([.. "LCB1"u8, .. new byte[8]]);
        for (var member = 0; member < memberCount; member++)
        {
            using var gzip = new GZipStream(output, CompressionLevel.Fastest, leaveOpen: true);
            gzip.Write(VersionPrefix.Encode(new RestorePoint()));
            for (var count = 0; count < memberMebibytes; count++)
                gzip.Write(zeros);
        }

        var bomb = cluster.Bucket.Objects[key] = output.ToArray();
        BinaryPrimitives.WriteInt32BigEndian(bomb.AsSpan(4), bomb.Length - 12);
        BinaryPrimitives.WriteUInt32BigEndian(bomb.AsSpan(8), Crc32C.Compute(bomb.AsSpan(12)));
        var allocatedBytes = GC.GetAllocatedBytesForCurrentThread();
        Tamper(cluster, (archive, name) => Assert.ThrowsAsync<InvalidDataException>(() => archive.ReadAsync(name)));
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - allocatedBytes, 0, 32 << 20);
    }

    [Fact]
    public void Writers_with_the_same_epoch_use_different_object_names()
    {
        using var source = WithBackup(1);
        using var twin = source.Successor(1);
        var (one, other) = (FirstRoundOf(source), FirstRoundOf(twin));
        Assert.Equal(one.Epoch, other.Epoch);
        Assert.True(Math.Abs(one.Number - other.Number) > 1_000);

        static RoundId FirstRoundOf(TestCluster cluster)
        {
            cluster.Run(() => cluster.BackUpAsync());
            var id = cluster.Image.ConfigsOf(ConfigResource.AllBrokers)[MetadataImageRecords.BackupIdKey];
            return RoundId.Of(Path.GetFileName(cluster.KeysWith($"{id}/points/")[0]))!;
        }
    }

    [Fact]
    public void The_second_offset_read_returns_only_the_groups_that_transactions_have_changed()
    {
        using var cluster = WithRecords();
        cluster.Run(1, async connection =>
        {
            await connection.FindCoordinatorAsync("plain");
            await connection.CommitAsync("plain", Name, (0, 1));
            var (early, late) = (await connection.InitAsync("early"), await connection.InitAsync("late"));
            await connection.CallAsync(TransactionRequests.Commit(late, "late", Name, 2), version: 5);
            await connection.CallAsync(TransactionRequests.Commit(early, "early", Name, 1), version: 5);
            var first = await CommitAndReadAsync(early, markerOffset: -1);
            Assert.Equal(["early", "plain"], first.Positions.ConvertAll(one => one.Group));
            await connection.CommitAsync("plain", Name, (0, 3));
            Assert.True((await CommitAndReadAsync(late, first.Shards[0].MarkerOffset)).Positions is [{ Group: "late", Offset: 2 }]);

            async Task<GroupOffsetsResponse> CommitAndReadAsync(TransactionalProducer producer, long markerOffset)
            {
                await connection.CallAsync(TransactionRequests.End(producer), TransactionRequests.EndVersion);
                await cluster.Delay(TimeSpan.FromSeconds(1));
                return (
                    await new TestRpc(connection).CallAsync(
                        RpcCalls.ReadAllGroupOffsets,
                        new() { Shards = [new() { MarkerOffset = markerOffset }] }
                    )
                ).Response!;
            }
        });
    }

    [Fact]
    public void Deleted_records_leave_the_disk_during_a_repository_outage()
    {
        using var cluster = WithRecords(("logcluster.backup.lag.ms", "2000"));
        cluster.Run(1, async connection =>
        {
            cluster.Bucket.Faults = (_, isChange) => isChange ? BucketFault.Refuses : BucketFault.None;
            await cluster.Delay(TimeSpan.FromSeconds(5));
            cluster.Bucket.Faults = (_, _) => BucketFault.Refuses;
            await cluster.FillAsync(3, 20);
            await connection.TrimAsync(20);
            await cluster.UntilAsync(() => cluster.LogOf(1).SegmentCount == 1);
        });
    }

    private static TestCluster WithRecords(params (string Key, string Value)[] config)
    {
        var cluster = WithBackup(1, config);
        cluster.Run(async () =>
        {
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(0, 3);
            await cluster.BackUpAsync();
            await cluster.Delay(TimeSpan.FromSeconds(5));
        });
        return cluster;
    }

    /// <summary>Opens the backup from another machine, and passes the name of its newest restore point.</summary>
    private static void Tamper(TestCluster cluster, Func<BackupArchive, RestorePointName, Task> action)
    {
        var machine = cluster.World.AddNode("forger");
        var running = machine.Run(async () =>
        {
            using var store = cluster.Bucket.Open(machine);
            var repository = new BackupRepository(BucketAddress.Parse(Address, ""), store, machine.Time, CancellationToken.None);
            var (archive, name) = (await repository.FindBackupsAsync()).Single();
            await action(archive, name);
        });
        cluster.World.RunUntil(running, TimeSpan.FromMinutes(1), "The forgery");
    }

    private static async Task RewriteInOlderFormatAsync(TestCluster cluster, BackupArchive archive, RestorePointName name)
    {
        var (_, point) = await archive.ReadAsync(name);
        (point.Writer, point.PinnedFromEpoch) = ("", 0);
        var key = cluster.KeysWith($"/points/{name}").Single();
        cluster.Bucket.Objects.Remove(key);
        await archive.WriteAsync(name, point, key: "");
        byte[] unsigned = [.. "LCB1"u8, .. cluster.Bucket.Objects[key][4..^32]];
        BinaryPrimitives.WriteInt32BigEndian(unsigned.AsSpan(4), unsigned.Length - 12);
        BinaryPrimitives.WriteUInt32BigEndian(unsigned.AsSpan(8), Crc32C.Compute(unsigned.AsSpan(12)));
        cluster.Bucket.Objects[key] = unsigned;
    }
}
