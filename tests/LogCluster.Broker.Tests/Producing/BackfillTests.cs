using LogCluster.Broker.Tests.SettingEffects;
using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;

namespace LogCluster.Broker.Tests.Producing;

/// <summary>Records with old timestamps are retained for one retention period after their append, and no longer.</summary>
public sealed class BackfillTests
{
    private static readonly (string Key, string? Value) TenHours = ("retention.ms", "36000000");

    /// <summary>A timestamp in seconds, which reads as January 1970.</summary>
    private static readonly byte[] Old = Batches.At(Batches.FirstTimestampMs / 1_000, "v");

    [Theory]
    [InlineData("true", 0)]
    [InlineData("false", 1)]
    public void Retention_counts_from_the_append_also_after_a_restart(string byAppendTime, long startOffset)
    {
        using var trial = new Trial([1], [("logcluster.retention.by.append.time", byAppendTime)], TenHours);
        trial.Observe(async _ => await trial.ProduceAsync(Old));
        trial.Restart();
        Assert.Equal(startOffset, StartAfter(trial, hours: 9, 1));
        Assert.Equal(1, StartAfter(trial, hours: 2, 1));
    }

    [Fact]
    public void Continuing_appends_with_one_timestamp_do_not_retain_a_segment_forever()
    {
        using var trial = new Trial([1], [], TenHours, ("segment.ms", "3600000"));
        foreach (var expected in (long[])[0, 0, 1, 2])
        {
            trial.Observe(async _ => await trial.ProduceAsync(Old));
            Assert.Equal(expected, StartAfter(trial, hours: 4, 1));
        }
    }

    [Fact]
    public void Copies_of_a_replica_expire_when_the_original_would()
    {
        using var trial = new Trial([3], [], TenHours);
        trial.Observe(_ => trial.UseAsync<object>(async leader => await leader.ProduceAsync(Trial.Topic, Old), node: 3));
        foreach (var node in (int[])[2, 3, 1])
        {
            trial.Cluster.SkipTime(TimeSpan.FromHours(3), 1, 2, 3);
            trial.Cluster.Run(() => trial.LeadAsync(node));
            trial.Restart();
        }

        Assert.Equal(0, StartAfter(trial, hours: 0, 1, 2, 3));
        Assert.Equal(1, StartAfter(trial, hours: 2, 1, 2, 3));
    }

    [Fact]
    public void An_append_by_a_clock_that_was_ahead_does_not_block_retention()
    {
        using var trial = new Trial([1], [], TenHours);
        trial.Skip(hours: 1_000);
        trial.Observe(async _ => await trial.ProduceAsync(Old));
        Assert.Equal(0, StartAfter(trial, hours: -1_000, 1));
        Assert.Equal(1, StartAfter(trial, hours: 11, 1));
    }

    [Fact]
    public void Tiered_segments_expire_by_their_append_time()
    {
        using var cluster = TieredCluster.Create(1);
        cluster.Run(async () =>
        {
            cluster.SkipTime(TimeSpan.FromDays(30), 1);
            await cluster.CreateTieredAsync(TenHours);
            await cluster.FillAsync(0, 40);
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 36);
            cluster.SkipTime(TimeSpan.FromHours(9), 1);
            await cluster.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal(0, cluster.LogOf(1).LogStartOffset);
            cluster.SkipTime(TimeSpan.FromHours(2), 1);
            await cluster.UntilAsync(() => cluster.LogOf(1).LogStartOffset == 40);
        });
    }

    /// <summary>Skips time, and returns the log start offset of node 1.</summary>
    private static long StartAfter(Trial trial, int hours, params int[] nodes)
    {
        trial.Cluster.SkipTime(TimeSpan.FromHours(hours), nodes);
        trial.Cluster.World.RunFor(TimeSpan.FromSeconds(5));
        return trial.Cluster.Node(1).Replicas!.Partitions.Find(Trial.Topic, 0)!.Log.LogStartOffset;
    }
}
