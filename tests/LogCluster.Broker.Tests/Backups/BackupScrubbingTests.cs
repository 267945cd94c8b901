using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Protocol.Rpc;
using LogCluster.Simulation.Buckets;
using static LogCluster.Broker.Tests.Backups.BackedUpCluster;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Backups;

/// <summary>Detecting truncated, corrupt and archived objects, also in the last copies of deleted topics.</summary>
[Trait("Category", "Slow")]
public sealed class BackupScrubbingTests
{
    private const string IntervalKey = "logcluster.backup.scrub.interval.ms";

    /// <summary>Longer than one pass through all slices.</summary>
    private static readonly TimeSpan ScrubTime = TimeSpan.FromSeconds(70);

    [Theory]
    [InlineData("flipped")]
    [InlineData("archived")]
    [InlineData("archived silently")]
    public void Scrubbing_uploads_a_damaged_pack_again(string damage)
    {
        using var cluster = WithOnePack();
        cluster.Run(1, async connection =>
        {
            Damage(cluster, damage);
            await cluster.Delay(ScrubTime);
            Assert.True(await cluster.StatusAsync() is { IsDamaged: false, MissingCount: 1, Problem: "" });
            await cluster.RestoreAsync(TopicNamed(Name, "copy"));
            Assert.Equal(ValuesOf(0, 3), await connection.ReadCommittedAsync("copy"));
        });
    }

    [Theory]
    [InlineData("truncated", false)]
    [InlineData("archived", false)]
    [InlineData("flipped", true)]
    [InlineData("archived silently", true)]
    public void A_damaged_last_copy_is_reported_until_it_is_repaired(string damage, bool requiresScrubbing)
    {
        using var cluster = WithOnePack();
        cluster.Run(1, async connection =>
        {
            await connection.DeleteTopicAsync(Name);
            await cluster.BackUpAsync();
            Assert.False(await IsLostAsync(cluster));
            var repair = Damage(cluster, damage);
            await (requiresScrubbing ? cluster.Delay(ScrubTime) : cluster.BackUpAsync());
            Assert.True(await IsLostAsync(cluster));
            Assert.Equal(1, (await cluster.StatusAsync()).MissingCount);

            repair();
            await cluster.BackUpAsync();
            Assert.False(await IsLostAsync(cluster));
            await cluster.RestoreAsync(TopicNamed(Name));
            Assert.Equal(ValuesOf(0, 3), await cluster.ReadAsync());
        });
    }

    [Fact]
    public void A_new_coordinator_reports_a_corrupt_last_copy_without_scrubbing_again()
    {
        using var cluster = WithOnePack();
        Action repair = null!;
        cluster.Run(1, async connection =>
        {
            await connection.DeleteTopicAsync(Name);
            await cluster.BackUpAsync();
            repair = Damage(cluster, "flipped");
            await cluster.Delay(ScrubTime);
        });
        cluster.RestartWith(new());
        cluster.Run(async () =>
        {
            // The store fails every read of the pack, so only the stored finding can explain the status.
            cluster.Bucket.Faults = (key, _) => key.EndsWith(".pack", StringComparison.Ordinal) ? BucketFault.Refuses : BucketFault.None;
            await cluster.Delay(TimeSpan.FromSeconds(20));
            Assert.True(await IsLostAsync(cluster));

            cluster.Bucket.Faults = (_, _) => BucketFault.None;
            repair();
            await cluster.BackUpAsync();
            Assert.False(await IsLostAsync(cluster));
        });
    }

    [Fact]
    public void Restoring_the_intact_records_ends_the_report()
    {
        using var cluster = WithOnePack();
        cluster.Run(1, async connection =>
        {
            await connection.DeleteTopicAsync(Name);
            Damage(cluster, "truncated");
            await cluster.BackUpAsync();
            Assert.True(await IsLostAsync(cluster));
            await cluster.RestoreAsync(new() { Name = Name, SkipsDamage = true });
            Assert.False(await IsLostAsync(cluster));
        });
    }

    [Theory]
    [InlineData("32000", 2, 5)]
    [InlineData("0", 0, 0)]
    public void Scrubbing_reads_a_pack_once_per_interval(string intervalMs, int readsMin, int readsMax)
    {
        using var cluster = WithOnePack(intervalMs);
        cluster.Run(async () =>
        {
            var (pack, readCount) = (cluster.KeysWith(".pack").Single(), 0);
            cluster.Bucket.Faults = (key, _) =>
            {
                readCount += key == pack ? 1 : 0;
                return BucketFault.None;
            };
            await cluster.Delay(2 * ScrubTime);
            Assert.InRange(readCount, readsMin, readsMax);
        });
    }

    [Fact]
    public void A_failing_read_is_reported_and_retried_without_a_new_upload()
    {
        using var cluster = WithOnePack();
        cluster.Run(async () =>
        {
            var pack = cluster.KeysWith(".pack").Single();
            cluster.Bucket.Faults = (key, _) => key == pack ? BucketFault.Refuses : BucketFault.None;
            await cluster.Delay(ScrubTime);
            Assert.Contains("scrubbing has failed", (await cluster.StatusAsync()).Problem, StringComparison.Ordinal);

            cluster.Bucket.Faults = (_, _) => BucketFault.None;
            await cluster.Delay(TimeSpan.FromSeconds(5));
            Assert.True(await cluster.StatusAsync() is { MissingCount: 0, Problem: "" });
            Assert.Equal([pack], cluster.KeysWith(".pack"));
        });
    }

    [Fact]
    public void Garbage_collection_retains_the_objects_of_an_archived_restore_point()
    {
        using var cluster = WithOnePack();
        cluster.RestartWith(new() { DayMs = 5_000 });
        cluster.Run(1, async connection =>
        {
            var timeMs = await cluster.BackUpAsync();
            await connection.TrimAsync(3);
            await cluster.BackUpAsync();
            cluster.KeysWith("/points/").ForEach(key => cluster.Bucket.Archived[key] = true);
            await cluster.Delay(TimeSpan.FromSeconds(20));
            await cluster.OperateAsync(RpcCalls.StartBackup, new() { RetentionMs = TimeSpan.MillisecondsPerDay });
            await cluster.Delay(TimeSpan.FromSeconds(10));
            Assert.Contains("is archived", (await cluster.StatusAsync()).Problem, StringComparison.Ordinal);

            cluster.Bucket.Archived.Clear();
            await cluster.RestoreAsync(TopicNamed(Name, "copy", timeMs));
            Assert.Equal(ValuesOf(0, 3), await connection.ReadCommittedAsync("copy"));
        });
    }

    private static TestCluster WithOnePack(string intervalMs = "32000")
    {
        var cluster = WithBackup(1, ("logcluster.backup.lag.ms", "2000"), (IntervalKey, intervalMs));
        cluster.Run(async () =>
        {
            await cluster.CreatePlainAsync();
            await cluster.BackUpAsync();
            await cluster.FillAsync(0, 3);
            await cluster.BackUpAsync();
        });
        return cluster;
    }

    private static async Task<bool> IsLostAsync(TestCluster cluster) =>
        (await cluster.StatusAsync()).Topics.Exists(topic => topic is { Name: Name, IsDamaged: true });

    /// <summary>Damages the only pack, and returns an action that repairs it.</summary>
    private static Action Damage(TestCluster cluster, string damage)
    {
        var key = cluster.KeysWith(".pack").Single();
        var intact = cluster.Bucket.Objects[key];
        if (damage == "truncated")
            cluster.Bucket.Objects[key] = intact[..10];
        else if (damage == "flipped")
            cluster.Bucket.Objects[key] = [.. intact[..^1], (byte)(intact[^1] ^ 1)];
        else
            cluster.Bucket.Archived[key] = damage == "archived";
        return () =>
        {
            cluster.Bucket.Objects[key] = intact;
            cluster.Bucket.Archived.Clear();
        };
    }
}
