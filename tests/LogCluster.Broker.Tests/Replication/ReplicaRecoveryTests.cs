using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Replication;

/// <summary>Replicas that cannot do their work give up their place while others can take it, and come back by themselves.</summary>
public sealed class ReplicaRecoveryTests
{
    private const string FirstSegment = "00000000000000000000.log";

    private static readonly (string Key, string Value)[] Config =
    [
        ("log.dirs", "/a,/b"),
        ("replica.lag.time.max.ms", "4000"),
        ("broker.session.timeout.ms", "3000"),
        ("broker.heartbeat.interval.ms", "500"),
    ];

    private static bool IsMetadata(string path) => path.Contains("__cluster_metadata", StringComparison.Ordinal);

    [Fact]
    public void A_leader_with_a_full_disk_hands_over_and_rejoins_the_ISR_later()
    {
        using var cluster = TestCluster.Combined(3, Config);
        cluster.Run(async () =>
        {
            var full = await cluster.CreateReplicatedAsync("t");
            var other = full == 1 ? 2 : 1;
            cluster.Machine(full).Disk.Faults.IsFull = path => !IsMetadata(path);
            Assert.Equal(ErrorCode.KafkaStorageError, await ProduceAsync(cluster, full));
            await cluster.UntilLedByAnotherAsync(other, "t", full);
            for (var i = 0; i < 3; i++)
                await ProduceSomewhereAsync(cluster, other);
            await cluster.UntilInSyncAsync(other, "t", 2);
            cluster.Machine(full).Disk.Faults.IsFull = null;
            await cluster.UntilInSyncAsync(other, "t", 3);
            Assert.False(cluster.Node(full).Failed.IsFaulted);
        });
    }

    [Theory]
    [InlineData("1")]
    [InlineData("3")]
    public void A_replica_stays_out_of_the_ISR_while_its_disk_is_full(string minInSync)
    {
        using var cluster = TestCluster.Combined(3, Config);
        cluster.Run(async () =>
        {
            var full = await cluster.CreateReplicatedAsync("t", 1, ("min.insync.replicas", minInSync));
            var other = full == 1 ? 2 : 1;
            cluster.Machine(full).Disk.Faults.IsFull = path => !IsMetadata(path);
            Assert.Equal(ErrorCode.KafkaStorageError, await ProduceAsync(cluster, full));
            await cluster.UntilLedByAnotherAsync(other, "t", full);
            for (var i = 0; i < 30; i++)
            {
                await cluster.Delay(TimeSpan.FromSeconds(1));
                Assert.DoesNotContain(full, (await cluster.DescribeAsync(other, "t")).IsrNodes);
            }

            cluster.Machine(full).Disk.Faults.IsFull = null;
            await cluster.UntilInSyncAsync(other, "t", 3);
        });
    }

    [Fact]
    public void A_new_partition_goes_to_the_directory_with_free_space()
    {
        using var cluster = TestCluster.Combined(3, Config);
        cluster.Machine(2).Disk.Faults.IsFull = path => path.StartsWith("/b", StringComparison.Ordinal);
        cluster.Run(async () =>
        {
            await cluster.CreateReplicatedAsync("t", partitions: 4);
            Assert.Equal(4, cluster.Machine(2).Disk.ListDirectories("/a").Count(name => name.StartsWith("t-", StringComparison.Ordinal)));
            Assert.DoesNotContain(cluster.Machine(2).Disk.ListDirectories("/b"), name => name.StartsWith("t-", StringComparison.Ordinal));
        });
        cluster.Kill(2);
        cluster.Start(2);
        cluster.Run(() => cluster.UntilInSyncAsync(2, "t", 3));
    }

    [Fact]
    public void A_partition_whose_log_cannot_be_created_is_led_by_other_brokers()
    {
        using var cluster = TestCluster.Combined(3, Config);
        cluster.Machine(2).Disk.Faults.IsFull = path => !IsMetadata(path);
        cluster.Run(async () =>
        {
            using (var connection = await cluster.ConnectAsync(1))
            {
                var request = CreateTopic("t", 3);
                request.Topics[0].ReplicationFactor = 3;
                Assert.Equal(ErrorCode.None, (await connection.CallAsync(request, CreateTopicsVersion)).Topics[0].ErrorCode);
            }

            for (var partition = 0; partition < 3; partition++)
            {
                await cluster.UntilInSyncAsync(1, "t", 2, partition);
                Assert.NotEqual(2, (await cluster.DescribeAsync(1, "t", partition)).LeaderId);
                await ProduceSomewhereAsync(cluster, 1, partition);
            }

            // The node continues meanwhile: it serves what it has, and follows the metadata.
            Assert.False(cluster.Node(2).Failed.IsFaulted);
            Assert.Equal(2, (await cluster.DescribeAsync(2, "t")).IsrNodes.Count);
            cluster.Machine(2).Disk.Faults.IsFull = null;
            for (var partition = 0; partition < 3; partition++)
                await cluster.UntilInSyncAsync(2, "t", 3, partition);
        });
    }

    [Fact]
    public void A_damaged_log_is_copied_again_from_another_replica()
    {
        using var cluster = TestCluster.Combined(3, Config);
        cluster.Run(async () =>
        {
            var damaged = await cluster.CreateReplicatedAsync("t");
            var other = damaged == 1 ? 2 : 1;
            for (var i = 0; i < 5; i++)
                Assert.Equal(ErrorCode.None, await ProduceAsync(cluster, damaged));
            var disk = cluster.Machine(damaged).Disk;
            var directory = disk.DirectoryExists("/a/t-0") ? "/a" : "/b";
            disk.CorruptByte($"{directory}/t-0/{FirstSegment}", Records.RecordBatchLayout.MagicAt, 0x70);
            Assert.Equal(ErrorCode.KafkaStorageError, await FetchAsync(cluster, damaged));
            var leader = await cluster.UntilLedByAnotherAsync(other, "t", damaged);
            await cluster.UntilInSyncAsync(leader, "t", 2);
            await cluster.UntilInSyncAsync(leader, "t", 3);
            cluster.Kill(leader);
            Assert.NotEqual(leader, await cluster.UntilLedByAnotherAsync(damaged, "t", leader));
            var copied = disk.ListDirectories("/a").Contains("t-0") ? "/a" : "/b";
            Assert.Equal(
                cluster
                    .Machine(leader)
                    .Disk.Stat($"{(cluster.Machine(leader).Disk.DirectoryExists("/a/t-0") ? "/a" : "/b")}/t-0/{FirstSegment}")
                    .LengthBytes,
                disk.Stat($"{copied}/t-0/{FirstSegment}").LengthBytes
            );
        });
    }

    /// <summary>The checksum of a batch is not checked when it is read, so only the replica that copies it notices.</summary>
    [Fact]
    public void A_replica_names_the_damaged_batch_that_it_cannot_copy_and_says_so_again()
    {
        using var cluster = TestCluster.Combined(3, ("log.dirs", "/data"));
        var (leader, wiped) = (0, 0);
        cluster.Run(async () =>
        {
            leader = await cluster.CreateReplicatedAsync("t");
            for (var i = 0; i < 5; i++)
                Assert.Equal(ErrorCode.None, await ProduceAsync(cluster, leader));
        });
        wiped = leader == 1 ? 2 : 1;
        cluster.Stop(wiped);
        var disk = cluster.Machine(leader).Disk;
        disk.CorruptByte($"/data/t-0/{FirstSegment}", (disk.Stat($"/data/t-0/{FirstSegment}").LengthBytes / 5 * 3) - 1, 0x70);
        cluster.Machine(wiped).Disk.DeleteDirectory("/data/t-0");
        cluster.Start(wiped);
        cluster.Run(() => cluster.Delay(TimeSpan.FromMinutes(1)));
        var line = Assert.Single(cluster.Log, entry => entry.EventId == EventIds.LeaderDamaged);
        Assert.Equal(wiped, line.Node);
        Assert.StartsWith($"The batch of t-0 at offset 2 is damaged on leader {leader}", line.Message, StringComparison.Ordinal);
        cluster.Run(async () =>
        {
            Assert.DoesNotContain(wiped, (await cluster.DescribeAsync(leader, "t")).IsrNodes);
            await cluster.Delay(TimeSpan.FromMinutes(10));
        });
        Assert.Equal(2, cluster.Log.Count(entry => entry.EventId == EventIds.LeaderDamaged));
    }

    /// <summary>A replica may be elected, or lose its leader, just when its log is about to be copied again.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    public void A_damaged_log_is_copied_again_although_leaders_change_meanwhile(int seed)
    {
        using var cluster = TestCluster.Seeded(seed, 3, Config);
        cluster.Run(async () =>
        {
            var damaged = await cluster.CreateReplicatedAsync("t");
            for (var i = 0; i < 5; i++)
                Assert.Equal(ErrorCode.None, await ProduceAsync(cluster, damaged));
            var disk = cluster.Machine(damaged).Disk;
            disk.CorruptByte(
                $"{(disk.DirectoryExists("/a/t-0") ? "/a" : "/b")}/t-0/{FirstSegment}",
                Records.RecordBatchLayout.MagicAt,
                0x70
            );
            Assert.Equal(ErrorCode.KafkaStorageError, await FetchAsync(cluster, damaged));
            foreach (var restarted in Enumerable.Range(1, 3).Where(id => id != damaged))
            {
                await cluster.Delay(TimeSpan.FromMilliseconds(400 * seed));
                await cluster.Machine(restarted).Run(cluster.Node(restarted).StopAsync);
                await cluster.Begin(restarted);
            }

            await cluster.UntilInSyncAsync(damaged, "t", 3);
        });
    }

    /// <summary>The replica without room was an eligible leader that could never lead, and so the partition stayed offline.</summary>
    [Fact]
    public void A_leader_that_crashes_while_the_other_replica_has_no_room_leads_again()
    {
        using var cluster = TestCluster.Combined(3, [.. Config, ("min.insync.replicas", "2")]);
        var (leader, follower) = (0, 0);
        cluster.Run(async () =>
        {
            using (var connection = await cluster.ConnectAsync(1))
            {
                var request = CreateTopic("t", 1);
                request.Topics[0].ReplicationFactor = 2;
                Assert.Equal(ErrorCode.None, (await connection.CallAsync(request, CreateTopicsVersion)).Topics[0].ErrorCode);
            }

            await cluster.UntilInSyncAsync(1, "t", 2);
            var partition = await cluster.DescribeAsync(1, "t");
            (leader, follower) = (partition.LeaderId, partition.ReplicaNodes.Single(id => id != partition.LeaderId));
            cluster.Machine(follower).Disk.Faults.IsFull = path => !IsMetadata(path);
            await cluster.UntilInSyncAsync(leader, "t", 2);
            using var producer = await cluster.ConnectAsync(leader);
            Assert.Equal(ErrorCode.None, (await producer.ProduceAsync("t", Batches.Of("a"), acks: 1)).ErrorCode);
            await cluster.UntilInSyncAsync(leader, "t", 1);
        });
        cluster.Kill(leader);
        cluster.Machine(follower).Disk.Faults.IsFull = null;
        cluster.Start(leader);
        cluster.Run(() => cluster.UntilInSyncAsync(follower, "t", 2));
    }

    private static async Task<ErrorCode> FetchAsync(TestCluster cluster, int id)
    {
        using var connection = await cluster.ConnectAsync(id);
        var response = await connection.CallAsync(Fetch(12, "t", Uuid.Zero, 0), version: 12);
        return response.Responses[0].Partitions[0].ErrorCode;
    }

    private static async Task<ErrorCode> ProduceAsync(TestCluster cluster, int id, int partition = 0)
    {
        using var connection = await cluster.ConnectAsync(id);
        return (await connection.ProduceAsync("t", Batches.Of("a"), partition: partition)).ErrorCode;
    }

    /// <summary>Retries until the current leader appends it.</summary>
    private static async Task ProduceSomewhereAsync(TestCluster cluster, int asked, int partition = 0)
    {
        while (true)
        {
            var leader = (await cluster.DescribeAsync(asked, "t", partition)).LeaderId;
            if (leader > 0 && await ProduceAsync(cluster, leader, partition) == ErrorCode.None)
                return;
            await cluster.Delay(TimeSpan.FromMilliseconds(50));
        }
    }
}
