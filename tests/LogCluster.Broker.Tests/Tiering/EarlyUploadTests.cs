using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using static LogCluster.Broker.Tests.Support.Requests;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Tiering;

public sealed class EarlyUploadTests
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_replica_that_is_low_on_disk_space_offloads_only_its_large_active_segments(bool isLeader)
    {
        const int RecordBytes = 100_000;
        using var cluster = Create(3);
        cluster.Run(() => cluster.CreateTieredAsync(("internal.segment.bytes", null), ("local.retention.bytes", null)));
        var node = isLeader ? cluster.Leader() : (cluster.Leader() % 3) + 1;
        cluster.Run(cluster.Leader(), async connection =>
        {
            var small = CreateTopic("small", 7, ("remote.storage.enable", "true"));
            small.Topics[0].ReplicationFactor = 3;
            await connection.CallAsync(small, CreateTopicsVersion);
            await cluster.Delay(TimeSpan.FromSeconds(1));
            foreach (var partition in Enumerable.Range(0, 7))
                await connection.ProduceAsync("small", Batches.Of("one"), partition: partition);
            for (var count = 0; count < 20; count++)
                Assert.Equal(ErrorCode.None, (await connection.ProduceAsync(Name, Batches.Of(new string('x', RecordBytes)))).ErrorCode);
            await cluster.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal(0, cluster.SegmentCount());

            var disk = cluster.Machine(node).Disk;
            disk.Faults.CapacityBytes -= disk.GetFreeBytes("/data") - (4 * RecordBytes);
            await cluster.UntilAsync(() => cluster.LogOf(node).LocalStartOffset == 20);
            Assert.Equal(20, (await cluster.ReadAsync()).Length);
        });
        Assert.Equal(1, cluster.SegmentCount());
        Assert.Empty(cluster.Failures);
    }
}
