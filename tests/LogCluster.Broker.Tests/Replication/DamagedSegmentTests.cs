using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Disk;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Replication;

/// <summary>
/// The scrubber finds what a disk has changed in old segments, and the node gets these records back from another replica.
/// </summary>
[Trait("Category", "Slow")]
public sealed class DamagedSegmentTests
{
    private const int Segments = 6;
    private const string First = "/data/t-0/00000000000000000000.log";

    private static readonly (string, string)[] Scrubbing =
    [
        ("log.dirs", "/data"),
        ("log.initial.task.delay.ms", "1000"),
        ("logcluster.scrub.interval.ms", "1000"),
    ];

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_replica_copies_only_its_damaged_segment_again(bool isLeader)
    {
        using var cluster = TestCluster.Combined(3, Scrubbing);
        cluster.Run(async () =>
        {
            var leader = await cluster.CreateReplicatedAsync("t", configs: ("segment.ms", "1000"));
            using (var connection = await cluster.ConnectAsync(leader))
                await FillAsync(connection);
            var (damaged, other) = isLeader ? (leader, (leader % 3) + 1) : ((leader % 3) + 1, leader);
            var (disk, sound) = (cluster.Machine(damaged).Disk, cluster.Machine(other).Disk.ReadAllBytes(First));
            disk.CorruptByte(First, sound.Length - 1);
            await UntilLoggedAsync(cluster, EventIds.DamageRepaired);
            await cluster.UntilInSyncAsync(other, "t", 3);

            Assert.Equal(sound, disk.ReadAllBytes(First));
            var found = Assert.Single(cluster.Log, entry => entry.EventId == EventIds.DamageFound);
            Assert.Equal((damaged, $"{First} is damaged at offset 0."), (found.Node, found.Message.Split(": ")[1]));
            Assert.DoesNotContain(cluster.Log, entry => entry.EventId == EventIds.ReplicaCopied);
            Assert.Equal(isLeader, (await cluster.DescribeAsync(other, "t")).LeaderId != leader);
        });
    }

    [Fact]
    public void A_replica_that_has_lost_the_outcome_of_a_transaction_copies_its_log_at_startup()
    {
        using var cluster = TestCluster.Combined(3);
        var damaged = 0;
        cluster.Run(async () =>
        {
            damaged = await cluster.CreateReplicatedAsync("t", configs: ("segment.ms", "60000"));
            using var connection = await cluster.ConnectAsync(damaged);
            using var coordinator = await cluster.ConnectAsync(await connection.FindTransactionsAsync("id"));
            var producer = await coordinator.InitAsync("id");
            await connection.CallAsync(TransactionRequests.Produce(12, producer, "t", Uuid.Zero, "aborted"), 12);
            await coordinator.CallAsync(TransactionRequests.End(producer, isCommit: false), TransactionRequests.EndVersion);
            await cluster.Delay(TimeSpan.FromSeconds(61));
            await connection.ProduceAsync("t", Batches.At(cluster.ClientTime.WallClockMs(), "later"));
        });
        cluster.Stop(damaged);
        var (disk, index) = (cluster.Machine(damaged).Disk, Path.ChangeExtension(First, ".txnindex"));
        var aborts = disk.ReadAllBytes(index);
        disk.CorruptByte(First, disk.Stat(First).LengthBytes - 1);
        disk.DeleteFile(index);

        cluster.Start(damaged);

        cluster.Run(async () =>
        {
            await UntilLoggedAsync(cluster, EventIds.ReplicaCopied);
            await cluster.UntilInSyncAsync(damaged, "t", 3);
        });
        Assert.Equal(aborts, disk.ReadAllBytes(index));
    }

    [Fact]
    public void A_node_alone_names_the_damage_and_serves_the_rest()
    {
        using var broker = new TestBroker(Scrubbing);
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t", 1, ("segment.ms", "1000"));
            await FillAsync(connection);
            broker.Machine.Disk.CorruptByte(First, broker.Machine.Disk.Stat(First).LengthBytes - 1);
            await broker.Delay(TimeSpan.FromSeconds(3));

            var line = Assert.Single(broker.Log, entry => entry.EventId == EventIds.OnlyReplicaDamaged);
            Assert.StartsWith("The log of t-0 is damaged, and it has no other replica.", line.Message, StringComparison.Ordinal);
            Assert.EndsWith($"{First} is damaged at offset 0.", line.Message, StringComparison.Ordinal);
            var described = (await connection.CallAsync(new DescribeLogDirsRequest { Topics = null }, version: 4))
                .Results[0]
                .Topics.Single(topic => topic.Name == "t")
                .Partitions[0];
            Assert.Equal((0, First), (described.DamagedOffset, described.DamagedFile));
            var read = (await connection.CallAsync(Fetch(12, "t", Uuid.Zero, 0), version: 12)).Only();
            Assert.Equal((ErrorCode.CorruptMessage, 1), (read.ErrorCode, read.OffsetAfterDamage));
            Assert.Equal(["v1"], Batches.ValuesOf((await connection.CallAsync(Fetch(12, "t", Uuid.Zero, 1), version: 12)).Only().Records));
        });
        Assert.Single(broker.Failures);
        broker.Failures.Clear();
    }

    /// <summary>The scrubber reads 3.6 MB before it reaches the damaged segment.</summary>
    [Theory]
    [InlineData("100000", 36)]
    [InlineData("20000", 180)]
    public void The_scrubber_reads_at_its_rate(string bytesPerSecond, int seconds)
    {
        const string Fifth = "/data/t-0/00000000000000000004.log";
        using var broker = new TestBroker(
            ("log.dirs", "/data"),
            ("log.initial.task.delay.ms", "10000"),
            ("logcluster.scrub.bytes.per.second", bytesPerSecond)
        );
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t", 1, ("segment.ms", "1000"));
            await FillAsync(connection, valueBytes: 900_000);
            broker.Machine.Disk.CorruptByte(Fifth, broker.Machine.Disk.Stat(Fifth).LengthBytes - 1);
            await broker.Delay(TimeSpan.FromSeconds(seconds));
            Assert.DoesNotContain(broker.Log, entry => entry.EventId == EventIds.OnlyReplicaDamaged);
            // The scrubber began after the initial delay.
            await broker.Delay(TimeSpan.FromSeconds(12));
            Assert.Single(broker.Log, entry => entry.EventId == EventIds.OnlyReplicaDamaged);
        });
        broker.Failures.Clear();
    }

    [Fact]
    public void Metrics_report_the_size_of_a_log_and_its_first_damaged_offset()
    {
        const string Third = "/data/t-0/00000000000000000002.log";
        using var meters = new NodeMeters();
        using var broker = new TestBroker(meters, Scrubbing);
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t", 1, ("segment.ms", "1000"));
            await FillAsync(connection);
            broker.Machine.Disk.CorruptByte(Third, broker.Machine.Disk.Stat(Third).LengthBytes - 1);
            await broker.Delay(TimeSpan.FromSeconds(3));
            await broker.Machine.Run(broker.Node.RefreshMetricsAsync);
        });
        Assert.Equal(2, meters.Read("logcluster.log.damaged.offset", "t-0"));
        Assert.Equal(Segments * broker.Machine.Disk.Stat(First).LengthBytes, meters.Read("logcluster.log.size", "t"));
        broker.Failures.Clear();
    }

    [Fact]
    public void A_metric_counts_the_logs_that_a_start_truncated_before_damage()
    {
        using var meters = new NodeMeters();
        using var broker = new TestBroker(meters, ("log.dirs", "/data"));
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t");
            await FillAsync(connection);
        });
        broker.Kill();
        // A power failure has lost the first write.
        using (var file = broker.Machine.Disk.Open(First, DiskOpen.Existing))
            file.Write(0, new byte[65]);
        broker.Start();
        broker.Run(_ => broker.Machine.Run(broker.Node.RefreshMetricsAsync));
        Assert.Equal(1, meters.Read("logcluster.partitions.truncated"));
    }

    [Fact]
    public void The_scrubber_goes_on_after_it_was_stopped_within_a_round()
    {
        const string Rate = "logcluster.scrub.bytes.per.second";
        const string Fifth = "/data/t-0/00000000000000000004.log";
        using var broker = new TestBroker(
            ("log.dirs", "/data"),
            ("log.initial.task.delay.ms", "10000"),
            ("logcluster.scrub.interval.ms", "1000"),
            (Rate, "100000")
        );
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t", 1, ("segment.ms", "1000"));
            await FillAsync(connection, valueBytes: 900_000);
            broker.Machine.Disk.CorruptByte(Fifth, broker.Machine.Disk.Stat(Fifth).LengthBytes - 1);
            await broker.Delay(TimeSpan.FromSeconds(15));
            foreach (var (rate, found) in ((string, int)[])[("0", 0), ("10000000", 1)])
            {
                var request = new IncrementalAlterConfigsRequest
                {
                    Resources =
                    [
                        new()
                        {
                            ResourceType = 4,
                            ResourceName = "",
                            Configs = [new() { Name = Rate, Value = rate }],
                        },
                    ],
                };
                Assert.Equal(ErrorCode.None, (await connection.CallAsync(request, version: 1)).Responses[0].ErrorCode);
                await broker.Delay(TimeSpan.FromMinutes(1));
                Assert.Equal(found, broker.Log.Count(entry => entry.EventId == EventIds.OnlyReplicaDamaged));
            }
        });
        broker.Failures.Clear();
    }

    [Fact]
    public void A_leader_whose_follower_is_away_gets_its_records_back_from_it_later()
    {
        using var cluster = TestCluster.Combined(
            3,
            [
                .. Scrubbing,
                ("replica.lag.time.max.ms", "4000"),
                ("broker.session.timeout.ms", "3000"),
                ("broker.heartbeat.interval.ms", "500"),
            ]
        );
        var (leader, follower) = (0, 0);
        cluster.Run(async () =>
        {
            using (var connection = await cluster.ConnectAsync(1))
            {
                var request = CreateTopic("t", 1, ("segment.ms", "1000"));
                request.Topics[0].ReplicationFactor = 2;
                Assert.Equal(ErrorCode.None, (await connection.CallAsync(request, CreateTopicsVersion)).Topics[0].ErrorCode);
            }

            await cluster.UntilInSyncAsync(1, "t", 2);
            var partition = await cluster.DescribeAsync(1, "t");
            (leader, follower) = (partition.LeaderId, partition.ReplicaNodes.Single(id => id != partition.LeaderId));
            using var producer = await cluster.ConnectAsync(leader);
            await FillAsync(producer);
        });
        cluster.Kill(follower);
        cluster.Run(async () =>
        {
            await cluster.UntilInSyncAsync(leader, "t", 1);
            var disk = cluster.Machine(leader).Disk;
            disk.CorruptByte(First, disk.Stat(First).LengthBytes - 1);
            await UntilLoggedAsync(cluster, EventIds.DamageAwaitsReplica);
        });
        cluster.Start(follower);
        cluster.Run(() => UntilLoggedAsync(cluster, EventIds.DamageRepaired));
        Assert.DoesNotContain(cluster.Log, entry => entry.EventId == EventIds.OnlyReplicaDamaged);
    }

    [Fact]
    public void A_repair_pauses_longer_and_longer_while_the_leader_is_damaged_too()
    {
        using var cluster = TestCluster.Combined(3, Scrubbing);
        var attempts = 0;
        cluster.Run(async () =>
        {
            using (var connection = await cluster.ConnectAsync(await cluster.CreateReplicatedAsync("t", configs: ("segment.ms", "1000"))))
                await FillAsync(connection);
            for (var id = 1; id <= 3; id++)
            {
                var disk = cluster.Machine(id).Disk;
                disk.CorruptByte(First, disk.Stat(First).LengthBytes - 1);
                disk.Faults.Unreadable = path =>
                {
                    attempts += path.EndsWith(".cleaned", StringComparison.Ordinal) ? 1 : 0;
                    return false;
                };
            }

            await cluster.Delay(TimeSpan.FromMinutes(10));
        });
        Assert.InRange(attempts, 4, 50);
    }

    /// <summary>The replicas of a compacted log have different batches, so a damaged one is copied as a whole.</summary>
    [Fact]
    public void A_log_is_copied_again_once_its_disk_has_room_for_both()
    {
        using var cluster = TestCluster.Combined(3, [.. Scrubbing, ("log.cleaner.enable", "false")]);
        cluster.Run(async () =>
        {
            var leader = await cluster.CreateReplicatedAsync("t", configs: [("segment.ms", "1000"), ("cleanup.policy", "compact")]);
            using (var connection = await cluster.ConnectAsync(leader))
            {
                for (var i = 0; i < 12; i++)
                    Assert.Equal(
                        ErrorCode.None,
                        (
                            await connection.ProduceAsync(
                                "t",
                                Batches.Keyed(Batches.FirstTimestampMs + (i * 2_000), $"k{i}", new string('v', 900_000))
                            )
                        ).ErrorCode
                    );
            }

            var disk = cluster.Machine((leader % 3) + 1).Disk;
            disk.Faults.CapacityBytes -= disk.GetFreeBytes("/data") - (8 << 20);
            disk.CorruptByte(First, disk.Stat(First).LengthBytes - 1);
            await UntilLoggedAsync(cluster, EventIds.CopyLacksSpace);
            await cluster.Delay(TimeSpan.FromMinutes(1));
            Assert.True(disk.FileExists(First));
            Assert.DoesNotContain(cluster.Log, entry => entry.EventId == EventIds.ReplicaCopied);

            disk.Faults.CapacityBytes = SimulatedDiskFaults.UnlimitedBytes;
            await UntilLoggedAsync(cluster, EventIds.ReplicaCopied);
            await cluster.UntilInSyncAsync(leader, "t", 3);
            Assert.Single(cluster.Log, entry => entry.EventId == EventIds.CopyLacksSpace);
        });
    }

    /// <summary>The other directory would have been chosen because it has fewer logs.</summary>
    [Fact]
    public void A_copy_goes_to_a_log_directory_with_room_for_it()
    {
        using var cluster = TestCluster.Combined(3, [.. Scrubbing, ("log.dirs", "/data,/other"), ("log.cleaner.enable", "false")]);
        cluster.Run(async () =>
        {
            var leader = await cluster.CreateReplicatedAsync("t", configs: [("segment.ms", "1000"), ("cleanup.policy", "compact")]);
            using (var connection = await cluster.ConnectAsync(leader))
            {
                for (var i = 0; i < 3; i++)
                    Assert.Equal(
                        ErrorCode.None,
                        (await connection.ProduceAsync("t", Batches.Keyed(Batches.FirstTimestampMs + (i * 2_000), $"k{i}", "v"))).ErrorCode
                    );
            }

            var disk = cluster.Machine((leader % 3) + 1).Disk;
            var (present, other) = disk.FileExists(First) ? ("/data", "/other") : ("/other", "/data");
            var damaged = First.Replace("/data", present, StringComparison.Ordinal);
            disk.Faults.IsFull = path => path.StartsWith(other, StringComparison.Ordinal);
            disk.CorruptByte(damaged, disk.Stat(damaged).LengthBytes - 1);
            await UntilLoggedAsync(cluster, EventIds.ReplicaCopied);
            await cluster.UntilInSyncAsync(leader, "t", 3);
            Assert.True(disk.FileExists(damaged));
            Assert.False(disk.FileExists(First.Replace("/data", other, StringComparison.Ordinal)));
        });
    }

    private static async Task UntilLoggedAsync(TestCluster cluster, int eventId)
    {
        while (!cluster.Log.Exists(entry => entry.EventId == eventId))
            await cluster.Delay(TimeSpan.FromMilliseconds(100));
    }

    /// <summary>Each batch is in a segment of its own.</summary>
    private static async Task FillAsync(TestConnection connection, int valueBytes = 0)
    {
        for (var i = 0; i < Segments; i++)
            Assert.Equal(
                ErrorCode.None,
                (
                    await connection.ProduceAsync("t", Batches.At(Batches.FirstTimestampMs + (i * 2_000), $"v{i}".PadRight(valueBytes)))
                ).ErrorCode
            );
    }
}
