using LogCluster.Admin.Health;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Rules;
using LogCluster.Storage;
using static LogCluster.Broker.Tests.Groups.GroupSite;

namespace LogCluster.Broker.Tests.Groups;

/// <summary>Loss reports count records, and not the offsets of gaps, markers and aborted records.</summary>
public sealed class MissedRecordTests
{
    [Theory]
    [InlineData(50, 0)]
    [InlineData(47, 3)]
    public void A_trimmed_offset_gap_is_no_loss_even_after_a_restart(long committed, long missed)
    {
        Run(
            async site =>
            {
                await site.CreateAsync("t");
                await site.Connection.CommitAsync("g", "t", (0, committed));
                await site
                    .Cluster.Machine(1)
                    .Run(() =>
                    {
                        var partition = site.Cluster.Node(1).Replicas!.Partitions.Find("t", 0)!;
                        partition.Log.SkipTo(50 + OffsetGaps.Default, partition.Leadership.Epoch, Batches.FirstTimestampMs);
                        return Task.CompletedTask;
                    });
                await site.WriteAsync("t", 5);
                await site.TrimAsync("t", 50 + OffsetGaps.Default);
                await CheckAsync(site);
                // The log start offset is checkpointed once a minute.
                await site.PassAsync(130);
            },
            CheckAsync
        );

        async Task CheckAsync(GroupSite site)
        {
            Assert.Equal(50 + OffsetGaps.Default, await site.LookUpAsync("t", Earliest));
            Assert.Equal((missed, 5), (await site.MetricAsync("missed.records"), await site.MetricAsync("lag.records")));
            Assert.Equal(Math.Sign(missed), (await site.CheckGroupsAsync()).Warnings.Count);
            using var admin = site.Cluster.OpenAdmin(1);
            Assert.Equal(missed, (await admin.Lag.CountAsync([await admin.Groups.DescribeAsync("g")]))[0].Partitions[0].MissedCount);
        }
    }

    [Theory]
    [InlineData(false, 0)]
    [InlineData(true, 3)]
    public void Expired_markers_and_aborted_records_are_no_loss(bool commits, long missed) =>
        Run(async site =>
        {
            await site.Connection.CreateTopicAsync("t");
            await site.WriteAsync("t", 2);
            await site.Connection.CommitAsync("g", "t", (0, 2));
            await site.Connection.FindTransactionsAsync("writer");
            var producer = await site.Connection.InitAsync("writer");
            for (var i = 0; i < 3; i++)
            {
                await site.Connection.CallAsync(TransactionRequests.Produce(12, producer, "t", Uuid.Zero, "v"), 12);
                var ended = await site.Connection.CallAsync(TransactionRequests.End(producer, commits), TransactionRequests.EndVersion);
                producer = producer with { ProducerEpoch = ended.ProducerEpoch };
            }

            await site.PassAsync(120);
            await site.SkipAsync(TimeSpan.FromDays(8));
            Assert.Equal(8, await site.LookUpAsync("t", Earliest));
            Assert.Equal(missed, await site.MetricAsync("missed.records"));
            Assert.Equal(Math.Sign(missed), (await site.CheckGroupsAsync()).Warnings.Count);
        });

    [Fact]
    public void A_loss_is_reported_although_the_group_commits_before_the_next_sample() =>
        Run(async site =>
        {
            await site.CreateAsync("t");
            var member = new TestMember(site.Connection, "consumer");
            await member.SubscribeAsync("t");
            await member.CommitAsync("t", (0, 10));
            await site.TrimAsync("t", 40);
            Assert.Equal([40L], await member.FetchOffsetsAsync("t"));
            await member.CommitAsync("t", (0, 50));

            Assert.IsType<Finding.GroupUnwell>(Assert.Single((await site.CheckGroupsAsync()).Warnings));
        });

    [Fact]
    public void The_metrics_show_what_a_running_group_has_missed_and_skipped() =>
        Run(async site =>
        {
            await site.CreateAsync("t", recordCount: 20);
            var member = new TestMember(site.Connection, "consumer");
            await member.SubscribeAsync("t");
            await member.CommitAsync("t", (0, 1));
            Assert.Equal((0, 0), (await site.MetricAsync("missed.records"), await site.MetricAsync("skipped.records")));
            await site.TrimAsync("t", 11);
            await site.FetchAsync("t", 1);
            await site.LookUpAsync("t", Latest);
            Assert.Equal((10, 9), (await site.MetricAsync("missed.records"), await site.MetricAsync("skipped.records")));
        });
}
