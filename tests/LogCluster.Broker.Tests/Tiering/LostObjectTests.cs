using LogCluster.Broker.Tests.Support;
using LogCluster.Metadata.Images;
using LogCluster.Simulation.Buckets;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Tiering;

/// <summary>A lifecycle rule has removed objects that the segment metadata still lists.</summary>
public sealed class LostObjectTests
{
    [Fact]
    public void Expired_objects_are_found_without_a_read_and_again_after_a_restart()
    {
        using var cluster = Create(1);
        cluster.FillAndOffload(1);
        cluster.Bucket.Expire(3);
        cluster.Run(() => cluster.UntilAsync(() => cluster.LogOf(1).RemoteStatus?.LostEndOffset == 12));
        cluster.Stop(1);
        cluster.Start(1);
        cluster.Run(() => cluster.UntilAsync(() => cluster.LogOf(1).RemoteStatus?.LostEndOffset == 12, seconds: 5));
    }

    [Fact]
    public void Local_retention_stops_at_a_segment_that_the_store_lacks()
    {
        using var cluster = Create(1);
        cluster.Run(async () =>
        {
            await cluster.CreateTieredAsync(("local.retention.bytes", null));
            await cluster.FillAsync(0, 40);
            await cluster.UntilAsync(() => cluster.LogOf(1).Tier.CopiedEndOffset == 36);
            var (key, bytes) = cluster.Bucket.Objects.ElementAt(3 * 4);
            cluster.Bucket.Objects.Remove(key);
            await cluster.AlterAsync(ConfigResource.Topic(Name), ("local.retention.bytes", "1"));
            await cluster.Delay(TimeSpan.FromSeconds(20));
            Assert.Equal(16, cluster.LogOf(1).LocalStartOffset);
            Assert.Contains("offsets 16 to 19", cluster.LogOf(1).RemoteStatus!.Problem, StringComparison.Ordinal);
            Assert.Equal(ValuesOf(0, 40), await cluster.ReadAsync());

            cluster.Bucket.Objects[key] = bytes;
            await cluster.UntilAsync(() => cluster.LogOf(1) is { LocalStartOffset: 36, RemoteStatus.Problem: null });
        });
    }

    [Fact]
    public void Lost_offsets_are_named_until_their_objects_are_restored_but_not_during_an_outage()
    {
        using var cluster = Create(1);
        cluster.FillAndOffload(1);
        var saved = cluster.Bucket.Objects.ToList();
        cluster.Bucket.Expire(3);
        cluster.Run(1, async connection =>
        {
            cluster.Bucket.Faults = (_, _) => BucketFault.Refuses;
            await connection.FetchAsync(5);
            await cluster.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal(0, cluster.LogOf(1).RemoteStatus!.LostEndOffset);

            cluster.Bucket.Faults = (_, _) => BucketFault.None;
            await connection.FetchAsync(5);
            await cluster.Delay(TimeSpan.FromSeconds(60));
            Assert.Matches(
                "^offsets 0 to 11 are lost.*logctl topics trim --to 12 --execute -- t:0$",
                cluster.LogOf(1).RemoteStatus!.Problem
            );

            saved.ForEach(entry => cluster.Bucket.Objects[entry.Key] = entry.Value);
            await cluster.UntilAsync(() => cluster.LogOf(1).RemoteStatus!.Problem is null);
            Assert.Equal(ValuesOf(0, 40), await cluster.ReadAsync());
        });
    }

    [Fact]
    public void A_follower_catches_up_although_all_objects_are_lost()
    {
        using var cluster = Create(3);
        cluster.FillAndOffload(1, 2, 3);
        var (leader, away) = (cluster.Leader(), (cluster.Leader() % 3) + 1);
        cluster.Stop(away);
        cluster.Run(async () =>
        {
            await cluster.FillAsync(40, 80);
            await cluster.UntilAsync(() => cluster.LogOf(leader).LocalStartOffset == 76);
        });
        cluster.Bucket.Objects.Clear();
        cluster.Start(away);
        cluster.Run(async () =>
        {
            await cluster.UntilInSyncAsync(leader, Name, 3);
            await cluster.FillAsync(80, 100);
            await cluster.UntilAsync(() => cluster.LogOf(away) is { LogStartOffset: 0, LocalStartOffset: 96 });
        });
        Assert.Equal(0, cluster.LogOf(away).LeaderEpochs.Entries[0].StartOffset);
        Assert.Empty(cluster.Failures);
    }
}
