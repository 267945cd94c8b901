using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol;
using LogCluster.Simulation.Buckets;
using static LogCluster.Broker.Tests.Support.Requests;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Tiering;

/// <summary>Faults that tiered storage has had in other brokers. Each test names the report.</summary>
public sealed class KnownFaultTests
{
    /// <summary>KAFKA-14915 and KAFKA-19795.</summary>
    [Theory]
    [InlineData(1 << 20, 4)]
    [InlineData(600, 1)]
    public void A_fetch_serves_all_its_partitions_from_the_bucket_within_its_limit(int bytesMax, int servedCount)
    {
        using var cluster = Create(1);
        cluster.Run(1, async connection =>
        {
            await cluster.CreateTieredAsync();
            var grown = new CreatePartitionsRequest.CreatePartitionsTopic
            {
                Name = Name,
                Count = 4,
                Assignments = null,
            };
            await connection.CallAsync(new CreatePartitionsRequest { Topics = [grown] }, version: 3);
            await cluster.Delay(TimeSpan.FromSeconds(1));
            foreach (var number in Enumerable.Range(0, 20))
                await connection.ProduceAsync(Name, Batches.Of(ValueOf(number)), partition: number % 4);
            await cluster.UntilAsync(() =>
                cluster.Node(1).Replicas!.Partitions.All.Count(partition => partition.Log.LocalStartOffset == 4) == 4
            );

            var fetch = new FetchRequest
            {
                MinBytes = 1,
                MaxBytes = bytesMax,
                Topics = [Topic(12, Name, Uuid.Zero, (0, 0), (1, 0), (2, 0), (3, 0))],
            };
            // The first partition that has records ends a fetch. By then the downloads of all have begun.
            await connection.CallAsync(fetch, version: 12);
            await cluster.Delay(TimeSpan.FromMilliseconds(100));
            var served = (await connection.CallAsync(fetch, version: 12)).Responses[0].Partitions;
            Assert.Equal(servedCount, served.Count(partition => partition.Records.Length > 0));
            Assert.InRange(served.Sum(partition => partition.Records.Length), 1, bytesMax);
        });
    }

    /// <summary>KAFKA-20609.</summary>
    [Fact]
    public void A_timestamp_in_the_future_keeps_no_segment_on_the_disk()
    {
        using var cluster = Create(1);
        cluster.Run(1, async connection =>
        {
            await cluster.CreateTieredAsync(("local.retention.bytes", null), ("local.retention.ms", "2000"));
            await connection.ProduceAsync(Name, Batches.At(Batches.FirstTimestampMs + 3_000_000, ValueOf(0)));
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 1);
        });
    }

    /// <summary>KAFKA-17995.</summary>
    [Fact]
    public void A_huge_retention_by_time_leaves_that_by_size_at_work()
    {
        using var cluster = Create(1);
        cluster.Run(async () =>
        {
            await cluster.CreateTieredAsync(("retention.ms", $"{long.MaxValue}"), ("retention.bytes", "9000"));
            await cluster.FillAsync(0, 40);
            await cluster.UntilAsync(() => cluster.LogOf(1) is { LogStartOffset: 20, LocalStartOffset: 36 } && cluster.SegmentCount() == 4);
        });
    }

    /// <summary>Issue 470 of the plugin.</summary>
    [Fact]
    public void A_download_outlasts_the_fetches_that_time_out()
    {
        using var cluster = Create(1);
        cluster.Run(async () =>
        {
            await cluster.CreateTieredAsync();
            await cluster.FillAsync(0, 8);
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 4);
            cluster.Bucket.Faults = (_, _) => BucketFault.IsSlow;
            Assert.Equal(ValuesOf(0, 8), await cluster.ReadAsync());
        });
        // The check of the copy, and then the manifest, the indexes and the records.
        Assert.Equal(1 + 3, cluster.Bucket.ReadCount);
    }

    /// <summary>KAFKA-20732 and KAFKA-15168. A restart makes each leader roll at other offsets.</summary>
    [Fact]
    public void New_leaders_count_each_offset_once_for_the_retention()
    {
        const int KeptCount = 40;
        using var cluster = Create(3);
        var batchBytes = Batches.Of(ValueOf(0)).Length;
        cluster.Run(() => cluster.CreateTieredAsync(("retention.bytes", $"{KeptCount * batchBytes}"), ("local.retention.bytes", "9000")));
        for (var end = 27; end <= 108; end += 27)
        {
            var (leader, from) = (cluster.Leader(), end - 27);
            cluster.Run(() => cluster.FillAsync(from, from + 27));
            cluster.Stop(leader);
            cluster.Start(leader);
            cluster.Run(async () =>
            {
                await cluster.UntilInSyncAsync(leader, Name, 3);
                await cluster.Delay(TimeSpan.FromSeconds(5));
                var start = (int)cluster.LogOf(cluster.Leader()).LogStartOffset;
                Assert.InRange(from + 27 - start, Math.Min(from + 27, KeptCount), KeptCount + 4);
                Assert.Equal(ValuesOf(start, from + 27), await cluster.ReadAsync(start));
            });
        }
    }

    /// <summary>KAFKA-19599 and KAFKA-19426.</summary>
    [Fact]
    public void While_the_list_of_segments_cannot_be_loaded_fetches_wait_and_the_node_never_gives_up()
    {
        using var cluster = Create(
            3,
            ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
            ("rlmm.config.remote.log.metadata.topic.replication.factor", "1")
        );
        cluster.Run(async () =>
        {
            await cluster.CreateTieredAsync();
            await cluster.FillAsync(0, 20);
            await cluster.UntilAsync(() => Enumerable.Range(1, 3).All(node => cluster.LogOf(node).LocalStartOffset == 16));
        });
        var keeper = cluster.Image.FindTopic(SystemTopic.RemoteLogMetadata.Name)!.Partitions[0].Leader.Value;
        cluster.Stop(keeper);
        foreach (var node in Enumerable.Range(1, 3).Where(node => node != keeper))
        {
            cluster.Kill(node);
            cluster.Start(node);
            cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(15)));
        }

        cluster.Run(cluster.Leader(), async connection =>
        {
            await cluster.FillAsync(20, 40);
            await cluster.Delay(TimeSpan.FromMinutes(3));
            var askedAt = cluster.World.Now;
            Assert.True(await connection.FetchAsync(0) is { ErrorCode: ErrorCode.None, Records.Length: 0 });
            Assert.InRange(cluster.World.Now - askedAt, TimeSpan.FromMilliseconds(400), TimeSpan.FromSeconds(1));
        });
        cluster.Start(keeper);
        cluster.Run(async () =>
        {
            await cluster.UntilAsync(() => cluster.LogOf(cluster.Leader()).LocalStartOffset == 36);
            Assert.Equal(ValuesOf(0, 40), await cluster.ReadAsync());
        });
    }
}
