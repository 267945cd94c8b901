using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Storage.Disk;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Replication;

/// <summary>All replicas of a partition die at once, while the controller lives and sees it.</summary>
public sealed class DeathOfAllReplicasTests
{
    private const int Replicas = 3;

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void The_records_survive_although_one_broker_returns_with_a_new_disk(int replaced)
    {
        using var cluster = new TestCluster(["broker", "broker", "broker", "controller"]);
        cluster.Run(async () =>
        {
            using var connection = await cluster.ConnectAsync(await cluster.CreateReplicatedAsync("t"));
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("t", Batches.Of("a", "b"))).ErrorCode);
        });
        for (var id = 1; id <= Replicas; id++)
            cluster.Kill(id);
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(3)));
        cluster.Machine(replaced).Disk.DeleteDirectory("/data");
        for (var id = 1; id <= Replicas; id++)
            cluster.Start(id);
        cluster.Run(async () =>
        {
            using var connection = await cluster.ConnectAsync(await cluster.UntilLedByAnotherAsync(1, "t", old: replaced));
            // The high watermark advances only once a second replica is in sync.
            await cluster.UntilInSyncAsync(1, "t", Replicas);
            Assert.Equal(
                ["a", "b"],
                Batches.ValuesOf((await connection.CallAsync(Fetch(12, "t", Uuid.Zero, 0), version: 12)).Only().Records)
            );
        });
    }

    public enum Loss
    {
        DirectoryBeforeTheStop,
        Directory,
        Batches,
    }

    /// <summary>The marker of a clean stop is still there, but must no longer vouch for the broker.</summary>
    [Theory]
    [InlineData(Loss.DirectoryBeforeTheStop)]
    [InlineData(Loss.Directory)]
    [InlineData(Loss.Batches)]
    public void The_records_survive_although_the_last_leader_stops_cleanly_and_loses_its_log(Loss loss)
    {
        using var cluster = new TestCluster(["broker", "broker", "broker", "controller"]);
        cluster.Run(async () =>
        {
            using var connection = await cluster.ConnectAsync(await cluster.CreateReplicatedAsync("t", 1, ("min.insync.replicas", "2")));
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("t", Batches.Of("a", "b"))).ErrorCode);
        });
        for (var id = Replicas; id > 1; id--)
            cluster.Stop(id);
        if (loss == Loss.DirectoryBeforeTheStop)
            cluster.Machine(1).Disk.DeleteDirectory("/data/t-0");
        cluster.Stop(1);
        if (loss == Loss.Directory)
            cluster.Machine(1).Disk.DeleteDirectory("/data/t-0");
        if (loss == Loss.Batches)
        {
            using var segment = cluster.Machine(1).Disk.Open("/data/t-0/00000000000000000000.log", DiskOpen.Existing);
            segment.SetLength(0);
        }

        for (var id = 1; id <= Replicas; id++)
            cluster.Start(id);
        cluster.Run(async () =>
        {
            await cluster.UntilInSyncAsync(1, "t", Replicas);
            using var connection = await cluster.ConnectAsync((await cluster.DescribeAsync(1, "t")).LeaderId);
            await cluster.Delay(TimeSpan.FromSeconds(1));
            Assert.Equal(
                ["a", "b"],
                Batches.ValuesOf((await connection.CallAsync(Fetch(12, "t", Uuid.Zero, 0), version: 12)).Only().Records)
            );
        });
    }
}
