using LogCluster.Backup.Format;
using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Simulation.Buckets;
using static LogCluster.Broker.Tests.Backups.BackedUpCluster;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Backups;

/// <summary>A restore reports success only if everything came back.</summary>
public sealed class RestoreComparisonTests
{
    [Fact]
    public void Another_topic_or_queue_of_the_same_name_is_a_conflict_but_a_restored_one_is_not()
    {
        using var source = WithRecords();
        source.RunAmqp(1, channel => channel.DeclareAsync("jobs"));
        source.Run(() => source.BackUpAsync());
        using var target = source.Successor(1);
        target.Run(1, async connection =>
        {
            var channel = await target.OpenAmqpAsync(1);
            await channel.DeclareAsync("jobs");
            await target.CreatePlainAsync();
            await target.BackUpAsync();
            var differences = (await target.RestoreAsync(Everything())).Differences;
            ExpectSentence(differences, "Conflict: the topic t ");
            ExpectSentence(differences, "Conflict: the queue jobs ");

            await connection.DeleteTopicAsync(Name);
            await channel.CallAsync("queue.delete", "jobs");
            await target.Delay(TimeSpan.FromSeconds(5));
            Assert.Empty((await target.RestoreAsync(Everything())).Differences);
            await target.ReleaseAsync();
            Assert.Empty((await target.RestoreAsync(Everything())).Differences);
            Assert.Contains("restore.origin", target.Image.ConfigsOf(ConfigResource.Topic(Name)).Keys, StringComparer.Ordinal);
            Assert.Equal(ValuesOf(0, 9), await target.ReadAsync());
        });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_own_backup_is_preferred_to_that_of_a_predecessor(bool backupsOverlap)
    {
        using var source = WithRecords();
        using var target = source.Successor(1, ("logcluster.backup.url", backupsOverlap ? Address : ""));
        target.Run(1, async connection =>
        {
            await target.OperateAsync(RpcCalls.StartBackup, new() { Address = Address });
            await target.RestoreAsync(Everything());
            await target.FillAsync(9, 12);
            await target.BackUpAsync();
            await connection.DeleteTopicAsync(Name);
            await target.RestoreAsync(Everything());
            Assert.Equal(ValuesOf(0, 12), await target.ReadAsync());
        });
    }

    [Fact]
    public void Saved_broker_defaults_become_overrides_in_a_cluster_that_is_in_use()
    {
        using var source = WithBackup(1, ("log.retention.hours", "-1"), ("compression.type", "zstd"));
        source.Run(1, async connection =>
        {
            await connection.CreateTopicAsync(Name);
            await source.AlterAsync(ConfigResource.AllBrokers, ("message.max.bytes", "5000000"));
            await source.BackUpAsync();
        });
        using var target = source.Successor(1);
        target.Run(1, async connection =>
        {
            await connection.CreateTopicAsync("smoke-test");
            await target.RestoreAsync(Everything());
            var settings = target.Image.ConfigsOf(ConfigResource.Topic(Name));
            Assert.Equal("zstd", settings["compression.type"]);
            Assert.Equal(("-1", "5000000"), (settings["retention.ms"], settings["max.message.bytes"]));
            Assert.DoesNotContain("message.max.bytes", target.Image.ConfigsOf(ConfigResource.AllBrokers).Keys, StringComparer.Ordinal);
        });
    }

    [Fact]
    public void Deletions_name_the_last_good_restore_point_and_a_restored_exchange_routes_again()
    {
        using var cluster = WithRecords();
        cluster.Run(1, async connection =>
        {
            var channel = await cluster.OpenAmqpAsync(1);
            await channel.DeclareExchangeAsync("events", "fanout");
            await channel.BindAsync(await channel.DeclareAsync("jobs"), "events");
            var user = new AlterUserScramCredentialsRequest.ScramCredentialUpsertion
            {
                Name = "u",
                Mechanism = 1,
                Iterations = 4_096,
                Salt = new byte[8],
                SaltedPassword = new byte[32],
            };
            await connection.CallAsync(new AlterUserScramCredentialsRequest { Upsertions = [user] }, version: 0);
            var (request, goodMs) = (Everything(), await cluster.BackUpAsync());
            await connection.CallAsync(
                new AlterUserScramCredentialsRequest { Deletions = [new() { Name = "u", Mechanism = 1 }] },
                version: 0
            );
            await channel.CallAsync("exchange.delete", "events");
            await connection.DeleteTopicAsync(Name);
            await cluster.BackUpAsync();
            var notes = (await cluster.RestoreAsync(request)).Notes;
            Assert.All([": t.", "1 user", "events"], part => ExpectSentence(notes, part, $"--at {PointHistory.Show(goodMs)}"));

            request.AtMs = goodMs;
            Assert.Empty((await cluster.RestoreAsync(request)).Differences);
            await channel.PublishAsync("events", "", "routed");
            Assert.Equal(["routed"], await channel.DrainAsync("jobs"));
        });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Skipped_damage_is_named_and_a_repeated_restore_still_reports_it(bool isMissing)
    {
        using var cluster = WithRecords();
        var pack = cluster.KeysWith(".pack")[1];
        if (isMissing)
            cluster.Bucket.Objects.Remove(pack);
        else
            cluster.Bucket.Objects[pack][^1] ^= 1;
        cluster.Run(1, async connection =>
        {
            await connection.DeleteTopicAsync(Name);
            await cluster.RestoreAsync(TopicNamed(Name), failing: Name);
            ExpectSentence(
                (await cluster.RestoreAsync(new() { Name = Name, SkipsDamage = true })).Differences,
                "t-0 lacks offsets 3 to 5",
                pack
            );
            Assert.Equal(ValuesOf(0, 3).Concat(ValuesOf(6, 9)), await cluster.ReadAsync(), StringComparer.Ordinal);
            ExpectSentence((await cluster.RestoreAsync(TopicNamed(Name))).Differences, "offset gaps");
        });
    }

    [Fact]
    public void A_skipped_abort_marker_exposes_no_aborted_record()
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync();
            foreach (var value in new[] { "aborted", "committed" })
            {
                var producer = await connection.InitAsync("p");
                await connection.CallAsync(TransactionRequests.Produce(12, producer, Name, Uuid.Zero, value), version: 12);
                await cluster.BackUpAsync();
                await connection.CallAsync(TransactionRequests.End(producer, value == "committed"), TransactionRequests.EndVersion);
                await cluster.Delay(TimeSpan.FromSeconds(1));
                await cluster.BackUpAsync();
            }

            cluster.Bucket.Objects.Remove(cluster.KeysWith(".pack")[1]);
            await cluster.RestoreAsync(
                new()
                {
                    Name = Name,
                    NewName = "copy",
                    SkipsDamage = true,
                }
            );
            Assert.Equal(["committed"], await connection.ReadCommittedAsync("copy"));
        });
    }

    [Fact]
    public void A_restore_that_does_not_fit_is_rejected()
    {
        using var cluster = WithRecords();
        cluster.Run(1, async connection =>
        {
            for (var batch = 0; batch < 10; batch++)
            {
                await connection.CreateTopicAsync($"large-{batch}");
                await connection.ProduceAsync($"large-{batch}", Batches.Of(new string('x', 900_000)));
            }

            await cluster.BackUpAsync();
        });
        using var target = cluster.Successor(1);
        var disk = target.Machine(1).Disk;
        disk.Faults.CapacityBytes = 1L << 40;
        disk.Faults.CapacityBytes -= disk.GetFreeBytes("/") - 8_000_000;
        target.Run(1, connection => connection.ExpectRefusalAsync(Everything(), "requires about 9 MB"));
    }

    [Theory]
    [InlineData(true, "is missing")]
    [InlineData(false, "is skipped")]
    public void Falling_back_from_a_damaged_restore_point_is_a_difference(bool isMissing, string words)
    {
        using var cluster = WithRecords();
        cluster.Run(1, async connection =>
        {
            var last = cluster.KeysWith("/points/")[^1];
            await connection.DeleteTopicAsync(Name);
            await cluster.BackUpAsync();
            if (isMissing)
                cluster.Bucket.Objects.Remove(last);
            else
                cluster.Bucket.Objects[last] = cluster.Bucket.Objects[last][..^5];
            ExpectSentence((await cluster.RestoreAsync(TopicNamed(Name))).Differences, words);
            await cluster.OperateAsync(RpcCalls.StartBackup, new() { RetentionMs = 30 * TimeSpan.MillisecondsPerDay });
            await cluster.Delay(TimeSpan.FromSeconds(10));
            Assert.True(!isMissing || (await cluster.StatusAsync()).MissingCount == 1);
        });
    }

    [Fact]
    public void New_records_do_not_hide_that_a_topic_came_from_an_earlier_restore_point()
    {
        using var source = WithRecords();
        var earlier = Everything();
        source.Run(async () =>
        {
            earlier.AtMs = await source.BackUpAsync();
            await source.FillAsync(9, 12);
            await source.BackUpAsync();
        });
        using var target = source.Successor(1, ("logcluster.backup.url", ""));
        target.Run(1, async connection =>
        {
            await target.RestoreAsync(earlier);
            await target.ReleaseAsync();
            await target.FillAsync(20, 30);
            await connection.TrimAsync(5);
            var report = await target.RestoreAsync(Everything());
            ExpectSentence(report.Differences, "earlier restore point");
            ExpectSentence(report.Notes, "oldest saved records");
        });
    }

    [Fact]
    public void A_restore_from_a_slow_store_downloads_each_pack_once()
    {
        using var cluster = WithRecords();
        var readCount = 0;
        cluster.Bucket.Faults = (key, isChange) =>
        {
            if (isChange || !key.EndsWith(".pack", StringComparison.Ordinal))
                return BucketFault.None;
            readCount++;
            return BucketFault.IsSlow;
        };
        cluster.Run(() => cluster.RestoreAsync(TopicNamed(Name, "copy")));
        Assert.Equal(3, readCount);
    }

    [Theory]
    [InlineData(0, -1)]
    [InlineData(1, -1)]
    [InlineData(1, 1_024)]
    public void A_gap_with_room_for_too_few_markers_exposes_no_aborted_record(int abortedIndex, long bytesPerSecond)
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            await cluster.BackUpAsync();
            await connection.CreateTopicAsync(Name);
            TransactionalProducer[] open = [await BeginAsync(0, "0"), await BeginAsync(1, "1")];
            await cluster.BackUpAsync();
            await EndAsync(open[abortedIndex], isCommit: false);
            await cluster.BackUpAsync();
            // With a throttle, the restore step ends after this pack.
            await cluster.FillAsync(0, 5);
            await cluster.BackUpAsync();
            await EndAsync(open[1 - abortedIndex], isCommit: true);
            await EndAsync(await BeginAsync(abortedIndex, "next"), isCommit: true);
            await EndAsync(await BeginAsync(abortedIndex, "last"), isCommit: true);
            await cluster.BackUpAsync();

            cluster.Bucket.Objects.Remove(cluster.KeysWith(".pack")[1]);
            await connection.DeleteTopicAsync(Name);
            await cluster.RestoreAsync(
                new()
                {
                    Name = Name,
                    SkipsDamage = true,
                    BytesPerSecond = bytesPerSecond,
                }
            );
            Assert.Equal(
                ValuesOf(0, 5).Append("last"),
                (await connection.ReadCommittedAsync(Name)).Where(value => value != "next"),
                StringComparer.Ordinal
            );

            async Task<TransactionalProducer> BeginAsync(int index, string value)
            {
                var producer = await connection.InitAsync($"p{index}");
                await connection.CallAsync(TransactionRequests.Produce(12, producer, Name, Uuid.Zero, value), version: 12);
                return producer;
            }

            async Task EndAsync(TransactionalProducer producer, bool isCommit)
            {
                await connection.CallAsync(TransactionRequests.End(producer, isCommit), TransactionRequests.EndVersion);
                await cluster.Delay(TimeSpan.FromSeconds(1));
            }
        });
    }

    [Fact]
    public void The_records_of_an_early_client_do_not_hide_the_backup_of_a_predecessor()
    {
        using var source = WithRecords();
        using var target = source.Successor(1, ("logcluster.backup.url", ""));
        target.Run(1, async connection =>
        {
            await target.OperateAsync(RpcCalls.StartBackup, new() { Address = Address });
            await target.CreatePlainAsync();
            await target.FillAsync(20, 21);
            await target.BackUpAsync();
            await connection.DeleteTopicAsync(Name);
            await target.BackUpAsync();

            var (request, id) = (Everything(), source.Image.ConfigsOf(ConfigResource.AllBrokers)[MetadataImageRecords.BackupIdKey]);
            await connection.ExpectRefusalAsync(request, $"--backup: {id}");
            request.BackupId = id;
            await target.RestoreAsync(request);
            Assert.Equal(ValuesOf(0, 9), await target.ReadAsync());
        });
    }

    [Fact]
    public void The_metrics_show_the_progress_and_the_result_of_a_restore()
    {
        using var cluster = WithRecords();
        var meters = cluster.Meters[1] = new();
        cluster.RestartWith(new());
        cluster.Run(async () =>
        {
            var restoring = cluster.RestoreAsync(
                new()
                {
                    Name = Name,
                    NewName = "copy",
                    BytesPerSecond = 1_024,
                }
            );
            await cluster.UntilAsync(() => Read("completed.offsets") > 0);
            Assert.Equal((1, 9 - Read("completed.offsets")), (Read("running"), Read("remaining.offsets")));
            await restoring;
            Assert.Equal((0, 9, 0, 0), (Read("running"), Read("completed.offsets"), Read("remaining.offsets"), Read("differences")));

            cluster.KeysWith(".pack").ForEach(key => cluster.Bucket.Objects.Remove(key));
            await cluster.RestoreAsync(TopicNamed(Name, "failed"), failing: "failed");
            Assert.Equal(1, Read("differences"));
        });

        int Read(string name) => (int)meters.Read($"logcluster.restore.{name}");
    }

    [Theory]
    [InlineData(0)]
    [InlineData(100)]
    public void A_requested_backup_replaces_a_truncated_pack(int lengthBytes)
    {
        using var cluster = WithRecords();
        var pack = cluster.KeysWith(".pack")[1];
        cluster.Bucket.Objects[pack] = cluster.Bucket.Objects[pack][..lengthBytes];
        cluster.Run(1, async connection =>
        {
            await cluster.BackUpAsync();
            await connection.DeleteTopicAsync(Name);
            await cluster.RestoreAsync(TopicNamed(Name));
            Assert.Equal(ValuesOf(0, 9), await cluster.ReadAsync());
        });
    }

    [Fact]
    public void A_recreated_topic_requires_a_choice_even_after_its_own_deletion()
    {
        using var cluster = WithRecords();
        cluster.Run(1, async connection =>
        {
            var goodMs = await cluster.BackUpAsync();
            var choice = $"the deleted one with --at {PointHistory.Show(goodMs)}";
            await connection.DeleteTopicAsync(Name);
            await cluster.CreatePlainAsync();
            await cluster.BackUpAsync();
            await connection.ExpectRefusalAsync(TopicNamed(Name, "old"), choice);
            await connection.ExpectRefusalAsync(Everything(), choice);
            await connection.DeleteTopicAsync(Name);
            await cluster.BackUpAsync();
            await connection.ExpectRefusalAsync(TopicNamed(Name), choice);

            await cluster.RestoreAsync(TopicNamed(Name, atMs: goodMs));
            await cluster.BackUpAsync();
            await cluster.RestoreAsync(TopicNamed(Name, "copy"));
            Assert.Equal(ValuesOf(0, 9), await cluster.ReadAsync());
        });
    }

    /// <summary>Returns a cluster whose backup has three packs of three records.</summary>
    private static TestCluster WithRecords()
    {
        var cluster = WithBackup(1);
        cluster.Run(async () =>
        {
            await cluster.BackUpAsync();
            await cluster.CreatePlainAsync();
            for (var from = 0; from < 9; from += 3, await cluster.BackUpAsync())
                await cluster.FillAsync(from, from + 3);
        });
        return cluster;
    }
}
