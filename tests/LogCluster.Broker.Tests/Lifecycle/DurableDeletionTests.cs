using LogCluster.Admin.Operations;
using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Storage.Checkpoints;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary>Records do not return after a crash, once DeleteRecords has succeeded.</summary>
public sealed class DurableDeletionTests
{
    private const int RecordCount = 3;

    /// <summary>A deletion of all records also removes their segment, which the next retention round does.</summary>
    [Theory]
    [InlineData(1, 2, 0, false)]
    [InlineData(1, 2, 0, true)]
    [InlineData(1, RecordCount, 3, true)]
    [InlineData(3, 2, 0, false)]
    [InlineData(3, 2, 0, true)]
    [InlineData(3, RecordCount, 3, true)]
    public void Every_replica_starts_at_the_new_offset_after_a_crash(int nodeCount, long offset, int waitSeconds, bool isPowerLoss)
    {
        using var cluster = TestCluster.Combined(
            nodeCount,
            ("log.initial.task.delay.ms", "0"),
            ("log.retention.check.interval.ms", "1000")
        );
        var leader = Fill(cluster, nodeCount, partitionCount: 1);
        cluster.Run(leader, async connection => Assert.Equal([offset], await DeleteAsync(connection, partitionCount: 1, offset)));
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(waitSeconds)));
        AssertStartAfterCrash(cluster, nodeCount, leader, offset, isPowerLoss);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void A_deletion_fails_while_a_replica_has_no_space_for_its_checkpoint(int nodeCount)
    {
        using var cluster = TestCluster.Combined(nodeCount);
        var leader = Fill(cluster, nodeCount, partitionCount: 1);
        var faults = cluster.Machine((leader % nodeCount) + 1).Disk.Faults;
        faults.IsFull = IsCheckpoint;
        cluster.Run(leader, async connection =>
        {
            Assert.Equal([-1L], await DeleteAsync(connection, partitionCount: 1, offset: 2));
            var retry = DeleteAsync(connection, partitionCount: 1, offset: 2);
            await cluster.Delay(TimeSpan.FromSeconds(2));
            faults.IsFull = null;
            Assert.Equal([2L], await retry);
        });
        AssertStartAfterCrash(cluster, nodeCount, leader, offset: 2, isPowerLoss: true);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void A_deletion_of_whole_segments_requires_no_checkpoint(int nodeCount)
    {
        using var cluster = TestCluster.Combined(
            nodeCount,
            ("log.initial.task.delay.ms", "0"),
            ("log.retention.check.interval.ms", "1000")
        );
        var leader = Fill(cluster, nodeCount, partitionCount: 1);
        var faults = Enumerable.Range(1, nodeCount).Select(id => cluster.Machine(id).Disk.Faults).ToList();
        faults.ForEach(disk => disk.IsFull = IsCheckpoint);
        cluster.Run(leader, async connection => Assert.Equal([RecordCount], await DeleteAsync(connection, partitionCount: 1, RecordCount)));
        faults.ForEach(disk => disk.IsFull = null);
        AssertStartAfterCrash(cluster, nodeCount, leader, RecordCount, isPowerLoss: true);
    }

    /// <summary>As after retention, or after an attempt that a leader change interrupted.</summary>
    [Fact]
    public void Followers_checkpoint_a_start_offset_that_they_had_adopted_before_the_request()
    {
        using var cluster = TestCluster.Combined(3);
        var leader = Fill(cluster, nodeCount: 3, partitionCount: 1);
        cluster.Run(leader, async connection =>
        {
            Assert.Equal(ErrorCode.None, cluster.Node(leader).Replicas!.Partitions.Find("t", 0)!.DeleteBelow(2).Error);
            await cluster.UntilAsync(() => Enumerable.Range(1, 3).All(id => cluster.LogOf(id).LogStartOffset == 2));
            await cluster.Delay(TimeSpan.FromSeconds(2));
            Assert.Equal([2L], await DeleteAsync(connection, partitionCount: 1, offset: 2));
        });
        AssertStartAfterCrash(cluster, nodeCount: 3, leader, offset: 2, isPowerLoss: false);
    }

    [Fact]
    public void A_repeated_deletion_waits_for_a_replica_that_has_returned()
    {
        using var cluster = TestCluster.Combined(3);
        var leader = Fill(cluster, nodeCount: 3, partitionCount: 1);
        var follower = (leader % 3) + 1;
        cluster.Stop(follower);
        cluster.Run(leader, async connection => Assert.Equal([2L], await DeleteAsync(connection, partitionCount: 1, offset: 2)));
        var faults = cluster.Machine(follower).Disk.Faults;
        faults.IsFull = path => path.Contains(OffsetCheckpoint.LogStartFile, StringComparison.Ordinal);
        cluster.Start(follower);
        cluster.Run(leader, async connection =>
        {
            await cluster.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal([-1L], await DeleteAsync(connection, partitionCount: 1, offset: 2));
            faults.IsFull = null;
            Assert.Equal([2L], await DeleteAsync(connection, partitionCount: 1, offset: 2));
        });
    }

    [Fact]
    public void Logctl_completes_a_trim_that_failed_after_hiding_the_records()
    {
        using var cluster = TestCluster.Combined(1);
        Fill(cluster, nodeCount: 1, partitionCount: 1);
        cluster.Machine(1).Disk.Faults.IsFull = IsCheckpoint;
        cluster.Run(1, async connection => Assert.Equal([-1L], await DeleteAsync(connection, partitionCount: 1, offset: 2)));
        cluster.Machine(1).Disk.Faults.IsFull = null;
        cluster.Run(async () =>
        {
            using var admin = cluster.OpenAdmin(1);
            var trim = new TopicTrim(admin);
            var plan = await trim.PlanAsync(new() { [new("t", 0)] = 2 });
            Assert.Empty(plan.Moves);
            (await trim.ApplyAsync(plan)).RequireComplete();
        });
        AssertStartAfterCrash(cluster, nodeCount: 1, leader: 1, offset: 2, isPowerLoss: false);
    }

    private static bool IsCheckpoint(string path) => path.Contains("-offset-checkpoint", StringComparison.Ordinal);

    private static void AssertStartAfterCrash(TestCluster cluster, int nodeCount, int leader, long offset, bool isPowerLoss)
    {
        var nodes = Enumerable.Range(1, nodeCount).ToList();
        nodes.ForEach(id => cluster.Machine(id).Crash(isPowerLoss));
        nodes.ForEach(cluster.Kill);

        // The former leader stays down, so that it cannot repeat the deletion.
        nodes.RemoveAll(id => nodeCount > 1 && id == leader);
        var started = Task.WhenAll(nodes.Select(cluster.Begin));
        cluster.Run(() => started);
        cluster.Run(async () =>
        {
            var successor = await cluster.UntilLedByAnotherAsync(nodes[0], "t", old: nodeCount > 1 ? leader : -1);
            await cluster.Delay(TimeSpan.FromSeconds(1));
            using var connection = await cluster.ConnectAsync(successor);
            var read = (await connection.CallAsync(Fetch(12, "t", Uuid.Zero, offset), version: 12)).Only();
            Assert.Equal((ErrorCode.None, offset), (read.ErrorCode, read.LogStartOffset));
        });
        Assert.Empty(cluster.Failures);
        Assert.All(nodes, id =>
            Assert.DoesNotContain(cluster.Machine(id).Disk.ListFiles("/data/t-0"), name =>
                name.EndsWith(".damaged", StringComparison.Ordinal)
            )
        );
    }

    [Fact]
    public void One_checkpoint_covers_all_partitions_of_a_request()
    {
        const int PartitionCount = 50;
        using var cluster = TestCluster.Combined(1);
        Fill(cluster, nodeCount: 1, PartitionCount);
        var writeCount = 0;
        cluster.Machine(1).Disk.Faults.IsFull = path =>
        {
            writeCount += path.Contains(OffsetCheckpoint.LogStartFile, StringComparison.Ordinal) ? 1 : 0;
            return false;
        };
        cluster.Run(1, async connection =>
            Assert.Equal(Enumerable.Repeat(2L, PartitionCount), await DeleteAsync(connection, PartitionCount, offset: 2))
        );
        // Replacing a file takes several operations.
        Assert.InRange(writeCount, 1, 5);
    }

    [Fact]
    public void A_repeated_partition_advances_once_and_each_entry_gets_its_own_result()
    {
        using var cluster = TestCluster.Combined(1);
        Fill(cluster, nodeCount: 1, partitionCount: 1);
        var request = new DeleteRecordsRequest { TimeoutMs = 10_000 };
        foreach (var (topic, offset) in new[] { ("t", 1), ("missing", 1), ("t", RecordCount + 1), ("t", 2) })
            request.Topics.Add(new() { Name = topic, Partitions = [new() { Offset = offset }] });
        cluster.Run(1, async connection =>
        {
            var results = (await connection.CallAsync(request, version: 2)).Topics.SelectMany(topic => topic.Partitions);
            Assert.Equal(
                [(ErrorCode.None, 2), (ErrorCode.UnknownTopicOrPartition, -1), (ErrorCode.OffsetOutOfRange, -1), (ErrorCode.None, 2L)],
                results.Select(result => (result.ErrorCode, result.LowWatermark))
            );
        });
    }

    /// <summary>Creates and fills the topic, and returns the leader of its first partition.</summary>
    private static int Fill(TestCluster cluster, int nodeCount, int partitionCount)
    {
        var leader = 1;
        if (nodeCount == 1)
            cluster.Run(leader, connection => connection.CreateTopicAsync("t", partitionCount));
        else
            cluster.Run(async () => leader = await cluster.CreateReplicatedAsync("t", partitionCount));
        cluster.Run(leader, async connection =>
        {
            for (var i = 0; i < RecordCount * partitionCount; i++)
                Assert.Equal(
                    ErrorCode.None,
                    (await connection.ProduceAsync("t", Batches.Of("secret"), partition: i % partitionCount)).ErrorCode
                );
        });
        return leader;
    }

    /// <summary>Returns the low watermark of each partition, which is -1 after an error.</summary>
    private static async Task<List<long>> DeleteAsync(TestConnection connection, int partitionCount, long offset)
    {
        var request = new DeleteRecordsRequest { TimeoutMs = 10_000, Topics = [new() { Name = "t" }] };
        for (var index = 0; index < partitionCount; index++)
            request.Topics[0].Partitions.Add(new() { PartitionIndex = index, Offset = offset });
        return (await connection.CallAsync(request, version: 2)).Topics[0].Partitions.ConvertAll(partition => partition.LowWatermark);
    }
}
