using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Buckets;
using LogCluster.Simulation.Clusters;
using static LogCluster.Broker.Tests.Support.Requests;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Tiering;

/// <summary>What cold fetches may take of the node's memory and of the bucket.</summary>
[Trait("Category", "Slow")]
public sealed class ColdFetchTests
{
    private const int PartitionCount = 20;

    [Fact]
    public void A_fetch_of_many_partitions_starts_only_the_downloads_that_it_can_take()
    {
        using var cluster = Create(1, ("remote.log.reader.threads", "100"), ("remote.log.manager.copier.thread.pool.size", "1"));
        cluster.Run(1, async connection =>
        {
            (string, string?)[] tiered = [("remote.storage.enable", "true"), ("local.retention.bytes", "0")];
            await connection.CallAsync(CreateTopic(Name, PartitionCount, tiered), CreateTopicsVersion);
            await cluster.Delay(TimeSpan.FromSeconds(1));
            var partitions = Enumerable.Range(0, PartitionCount).ToList();
            foreach (var partition in partitions)
                await connection.ProduceAsync(Name, Batches.Of("one"), partition: partition);
            await cluster.UntilAsync(() => cluster.SegmentCount() == PartitionCount);
            await cluster.Delay(TimeSpan.FromSeconds(2));

            cluster.Bucket.Faults = (_, _) => BucketFault.IsSlow;
            var fetch = new FetchRequest { MinBytes = 1, Topics = [Topic(12, Name, Uuid.Zero, [.. partitions.Select(one => (one, 0L))])] };
            await connection.CallAsync(fetch, version: 12);
        });
        Assert.Equal(8, cluster.Bucket.RunningCountMax);
    }

    [Fact]
    public void The_hung_downloads_of_one_topic_delay_no_other_topic_even_in_the_same_fetch()
    {
        using var cluster = Create(1, ("remote.log.reader.threads", "2"));
        cluster.FillAndOffload(1);
        cluster.Run(1, async connection =>
        {
            await connection.CallAsync(
                CreateTopic("hung", PartitionCount, ("remote.storage.enable", "true"), ("local.retention.bytes", "0")),
                CreateTopicsVersion
            );
            await cluster.Delay(TimeSpan.FromSeconds(1));
            (int Index, long Offset)[] starts = [.. Enumerable.Range(0, PartitionCount).Select(index => (index, 0L))];
            foreach (var (index, _) in starts)
                await connection.ProduceAsync("hung", Batches.Of("one"), partition: index);
            await cluster.Delay(TimeSpan.FromSeconds(10));

            cluster.Bucket.Faults = (key, _) => key.Contains("/hung-", StringComparison.Ordinal) ? BucketFault.Hangs : BucketFault.None;
            var fetch = new FetchRequest
            {
                MinBytes = 1,
                Topics = [Topic(12, "hung", Uuid.Zero, starts), Topic(12, Name, Uuid.Zero, (0, 0))],
            };
            var response = await connection.CallAsync(fetch, version: 12);
            Assert.Equal(ValuesOf(0, 4), Batches.ValuesOf(response.Responses[1].Partitions[0].Records));
        });
    }

    [Fact]
    public void A_sequential_reader_gets_a_larger_window_and_fewer_requests()
    {
        using var cluster = Create(1);
        string[] values = [.. Enumerable.Range(0, 48).Select(number => $"{number}".PadRight(530_000))];
        cluster.Run(1, async connection =>
        {
            await cluster.CreateTieredAsync(("internal.segment.bytes", "14000000"), ("local.retention.bytes", null));
            foreach (var value in values)
                await connection.ProduceAsync(Name, Batches.Of(value));
            await cluster.AlterAsync(ConfigResource.Topic(Name), ("local.retention.bytes", "0"));
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == values.Length, seconds: 120);
            var readCount = cluster.Bucket.ReadCount;
            cluster.Bucket.Faults = (_, _) => BucketFault.IsSlow;
            Assert.Equal(values, await cluster.ReadAsync());
            Assert.InRange(cluster.Bucket.ReadCount - readCount, 1, values.Length * 2 / 3);
            Assert.InRange(cluster.Bucket.RunningCountMax, 6, 10);
        });
    }

    /// <summary>A lag check fetches at the committed offset of a stopped group, with the byte limit of an ordinary consumer.</summary>
    [Theory]
    [InlineData(new long[] { 5 }, 1)]
    [InlineData(new long[] { 5, 6, 21 }, 2)]
    public void Repeated_fetches_at_the_same_offsets_trigger_no_read_ahead(long[] offsets, int segmentCount)
    {
        using var cluster = Create(1);
        cluster.FillAndOffload(1);
        var readCount = cluster.Bucket.ReadCount;
        cluster.Run(1, async connection =>
        {
            for (var check = 0; check < 10; check++)
            {
                foreach (var offset in offsets)
                    Assert.Equal(ValueOf(offset), Batches.ValuesOf((await connection.FetchAsync(offset)).Records)[0]);
                await cluster.Delay(TimeSpan.FromSeconds(5));
            }
        });

        // A segment has three objects: its manifest, its indexes and its records.
        Assert.Equal(3 * segmentCount, cluster.Bucket.ReadCount - readCount);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Timestamp_lookups_count_against_the_fetch_quota_across_connections(bool usesGateway)
    {
        using var cluster = Create(3, [.. ClusterNodes.WithGateway]);
        cluster.FillAndOffload(1, 2, 3);
        int? gateway = usesGateway ? (cluster.Leader() % 3) + 1 : null;
        cluster.Run(1, async connection =>
        {
            var quota = new AlterClientQuotasRequest { Entries = [new() { Ops = [new() { Key = "consumer_byte_rate", Value = 100 }] }] };
            quota.Entries[0].Entity.Add(new() { EntityType = "client-id", EntityName = null });
            await connection.CallAsync(quota, version: 1);
            await cluster.Delay(TimeSpan.FromSeconds(1));
            var started = cluster.World.Now;
            foreach (var offset in (int[])[0, 4, 8])
                Assert.Equal((ErrorCode.None, offset), await cluster.ListAsync(Batches.FirstTimestampMs + offset, gateway));
            Assert.InRange((cluster.World.Now - started).TotalSeconds, 10, 60);
        });
    }

    [Fact]
    public void A_fetch_copies_no_old_records_while_the_memory_for_responses_is_used_up()
    {
        using var cluster = Create(1);
        cluster.Run(1, async connection =>
        {
            await cluster.CreateTieredAsync();
            await cluster.FillAsync(0, 8);
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 4);
            var (budget, readCount) = (cluster.Node(1).Budgets!.ClientResponses, cluster.Bucket.ReadCount);
            var takenBytes = budget.FreeBytes;
            budget.Charge(takenBytes);
            var fetching = connection.FetchAsync(0);
            await cluster.Delay(TimeSpan.FromSeconds(1));
            Assert.Equal(readCount, cluster.Bucket.ReadCount);

            budget.Release(takenBytes);
            Assert.Equal(ErrorCode.None, (await fetching).ErrorCode);
            Assert.Equal(ValuesOf(0, 8), await cluster.ReadAsync());
        });
    }
}
