using LogCluster.Interop.Groups;

namespace LogCluster.Interop.Standbys;

/// <summary>Fails over an exactly-once Kafka Streams application, whose cluster is killed while it commits.</summary>
[Trait("Category", "Slow")]
public sealed class StreamsFailoverTests
{
    private static readonly string[] Settings = ["offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3"];

    [KafkaStreamsFact]
    public async Task The_counts_are_exact_although_the_repartition_topic_is_purged()
    {
        await using var source = await BrokerProcess.StartAsync(Settings);
        await using var standby = await BrokerProcess.StartAsync(Settings);
        var logctl = new StandbyTool(standby.Bootstrap);
        await logctl.FollowAsync(source.Bootstrap);
        await using (var before = ApplicationOn(source))
        {
            await before.PrepareAsync();
            before.Start(1);
            await before.RunUntilAsync(WordCount.Alone);
            await before.RunDuringAsync(logctl.SyncAsync());
            // These transactions commit after the sync point, so the standby has their records without their offsets.
            await before.RunUntilAsync(WordCount.Alone);
            await source.KillAsync();
        }

        await logctl.RunAsync("failover --execute");
        await using var after = ApplicationOn(standby);
        after.Resume();
        after.Start(1);
        await after.RunUntilAsync(WordCount.Alone);
        await after.CompleteAsync();
    }

    private static WordCount ApplicationOn(BrokerProcess node) =>
        new(node.Bootstrap, "classic", "commit.interval.ms=10", "repartition.purge.interval.ms=100");
}
