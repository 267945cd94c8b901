using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Buckets;
using static LogCluster.Broker.Tests.Support.Requests;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Tiering;

/// <summary>What cold fetches may take of the node's memory and of the bucket.</summary>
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
