using LogCluster.Broker.Tests.SettingEffects;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;

namespace LogCluster.Broker.Tests.Replication;

/// <summary>Broker 1 leads, and each flush of its follower takes a while.</summary>
public sealed class FetchAheadTests
{
    private const string Segment = Trial.LogPath + "/00000000000000000000.log";
    private const int BatchBytes = 800_000;
    private const int BatchCount = 6;

    [Theory]
    [InlineData(50)]
    [InlineData(120)]
    public void A_follower_fetches_during_its_flush_and_acknowledges_only_flushed_records(int flushMs)
    {
        using var trial = new Trial([1, 2], [("min.insync.replicas", "2")]);
        var (cluster, disk) = (trial.Cluster, trial.Cluster.Machine(2).Disk);
        cluster.Run(() => cluster.UntilInSyncAsync(1, Trial.Topic, 2));
        var (acknowledged, flushed, overlaps, early) = (0, 0L, 0, 0);
        disk.Faults.Flushing = path =>
        {
            if (path != Segment)
                return;
            var covered = StoredBatches();
            cluster.World.RunFor(TimeSpan.FromMilliseconds(flushMs));
            overlaps += StoredBatches() > covered ? 1 : 0;
            early += acknowledged > flushed ? 1 : 0;
            flushed = covered;
        };

        cluster.Run(async () =>
        {
            foreach (var sent in Enumerable.Range(0, BatchCount).Select(_ => ProduceAsync()).ToList())
                await sent;
        });

        Assert.Equal((BatchCount, 0), (acknowledged, early));
        Assert.InRange(overlaps, 1, BatchCount);

        long StoredBatches() => (disk.Stat(Segment).LengthBytes + (BatchBytes / 2)) / BatchBytes;

        async Task ProduceAsync()
        {
            using var leader = await cluster.ConnectAsync(1);
            Assert.Equal(ErrorCode.None, (await leader.ProduceAsync(Trial.Topic, Batches.OfSize(BatchBytes))).ErrorCode);
            acknowledged++;
        }
    }
}
