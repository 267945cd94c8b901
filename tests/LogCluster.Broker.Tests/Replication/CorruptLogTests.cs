using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Storage.Disk;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Replication;

/// <summary>Node 1 crashes, and a bit flips in the first of three batches. No journal can restore it.</summary>
public sealed class CorruptLogTests
{
    private const string Segment = "/data/t-0/00000000000000000000.log";

    [Fact]
    public void An_only_replica_stays_offline_and_unchanged_until_its_topic_is_deleted()
    {
        using var cluster = TestCluster.Combined(1);
        WriteAndCrash(cluster, nodeCount: 1);
        var content = cluster.Machine(1).Disk.ReadAllBytes(Segment);
        cluster.Start(1);
        cluster.Run(1, async connection =>
        {
            await cluster.Delay(TimeSpan.FromSeconds(15));
            Assert.NotEqual(ErrorCode.None, (await connection.ProduceAsync("t", Batch(cluster))).ErrorCode);
            var described = await connection.CallAsync(new DescribeLogDirsRequest { Topics = null }, version: 4);
            var log = described.Results[0].Topics.Single(topic => topic.Name == "t").Partitions[0];
            Assert.Equal((0, Segment), (log.DamagedOffset, log.DamagedFile));
            Assert.Contains(cluster.Log, entry => entry.Message.Contains("logctl log repair /data", StringComparison.Ordinal));
            Assert.Equal(content, cluster.Machine(1).Disk.ReadAllBytes(Segment));

            await connection.DeleteTopicAsync("t");
            await connection.CreateTopicAsync("t");
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("t", Batch(cluster))).ErrorCode);
        });
    }

    [Fact]
    public void After_all_nodes_crash_an_intact_replica_leads_and_the_corrupt_one_is_copied()
    {
        using var cluster = TestCluster.Combined(3);
        WriteAndCrash(cluster, nodeCount: 3);
        cluster.StartAll();
        cluster.Run(() => cluster.UntilInSyncAsync(2, "t", 3));
        Assert.Equal(cluster.Machine(2).Disk.ReadAllBytes(Segment), cluster.Machine(1).Disk.ReadAllBytes(Segment));
        Assert.Equal(3 * Batch(cluster).Length, cluster.Machine(1).Disk.Stat(Segment).LengthBytes);
    }

    private static byte[] Batch(TestCluster cluster) => Batches.At(cluster.ClientTime.WallClockMs(), "value");

    private static void WriteAndCrash(TestCluster cluster, int nodeCount)
    {
        cluster.Run(1, async connection =>
        {
            var request = CreateTopic("t", -1, ("flush.policy", "async"));
            request.Topics[0].ReplicationFactor = -1;
            request.Topics[0].Assignments.Add(new() { BrokerIds = [.. Enumerable.Range(1, nodeCount)] });
            await connection.CallAsync(request, version: 7);
            await cluster.Delay(TimeSpan.FromSeconds(1));
            for (var i = 0; i < 3; i++)
                Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("t", Batch(cluster))).ErrorCode);
        });
        for (var id = 1; id <= nodeCount; id++)
            cluster.Kill(id);
        cluster.Machine(1).Disk.CorruptByte(Segment, RecordBatchLayout.HeaderSizeBytes);
    }
}
