using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Storage.Disk;

namespace LogCluster.Broker.Tests.Failures;

public sealed class FailedFlushTests
{
    [Fact]
    public void A_follower_that_cannot_flush_a_large_batch_gives_way_at_once_and_is_repaired()
    {
        using var cluster = TestCluster.Combined(3);
        cluster.Run(async () =>
        {
            using var admin = await cluster.ConnectAsync(1);
            await admin.CallAsync(
                new Protocol.CreateTopicsRequest
                {
                    Topics =
                    [
                        new()
                        {
                            Name = "t",
                            NumPartitions = 1,
                            ReplicationFactor = 3,
                            Configs = [new() { Name = "flush.policy", Value = "group" }],
                        },
                    ],
                },
                7
            );
            await cluster.Delay(TimeSpan.FromSeconds(2));
            var leader = cluster.Image.Topics["t"].Partitions[0].Leader.Value;
            var faults = cluster.Machine((leader % 3) + 1).Disk.Faults;
            faults.Flushing = path =>
            {
                if (!path.Contains("/t-0/", StringComparison.Ordinal))
                    return;
                faults.Flushing = null;
                throw new IOException("The thin volume is full.", DiskFull.Code);
            };
            using var producer = await cluster.ConnectAsync(leader);
            var startedAt = cluster.World.Now;

            Assert.Equal(ErrorCode.None, (await producer.ProduceAsync("t", Batches.OfSize(100_000))).ErrorCode);

            Assert.InRange((cluster.World.Now - startedAt).TotalSeconds, 0, 10);
            await cluster.Delay(TimeSpan.FromSeconds(60));
            Assert.Equal(3, cluster.Image.Topics["t"].Partitions[0].InSyncReplicas.Length);
        });
        Assert.NotEmpty(cluster.Failures);
        cluster.Failures.Clear();
    }
}
