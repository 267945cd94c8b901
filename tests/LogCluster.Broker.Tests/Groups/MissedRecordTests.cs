using LogCluster.Admin.Health;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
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

    [Theory]
    [InlineData(1)]
    [InlineData(40)]
    public void A_stopped_group_without_a_commit_has_lag_and_misses_records(long trimmed)
    {
        Run(
            async site =>
            {
                await site.CreateAsync("t", recordCount: 0);
                await VisitAsync(site);
                await site.WriteAsync("t", 50);
                await CheckAsync(site, lag: 50, missed: 0);
                await site.TrimAsync("t", trimmed);
                await CheckAsync(site, 50 - trimmed, trimmed);
                await site.PassAsync(130);
            },
            site => CheckAsync(site, 50 - trimmed, trimmed)
        );
    }

    [Fact]
    public void An_added_partition_has_lag_and_misses_records() =>
        Run(async site =>
        {
            await site.CreateAsync("t", recordCount: 0);
            await site.Connection.CommitAsync("g", "t", (0, 0));
            await VisitAsync(site);
            var request = new CreatePartitionsRequest
            {
                TimeoutMs = 5_000,
                Topics =
                [
                    new()
                    {
                        Name = "t",
                        Count = 2,
                        Assignments = null,
                    },
                ],
            };
            Assert.Equal(ErrorCode.None, (await site.Connection.CallAsync(request, 3)).Results[0].ErrorCode);
            await site.PassAsync();
            await site.WriteAsync("t", 50, partition: 1);
            await site.TrimAsync("t", 30, partition: 1);
            await CheckAsync(site, lag: 20, missed: 30);
        });

    [Fact]
    public void A_stopped_group_has_lag_and_misses_records_in_a_recreated_topic() =>
        Run(async site =>
        {
            await site.CreateAsync("t");
            await VisitAsync(site);
            await site.Connection.CommitAsync("g", "t", (0, 50));
            await site.Connection.DeleteTopicAsync("t");
            await site.CreateAsync("t", recordCount: 20);
            await CheckAsync(site, lag: 20, missed: 0);
            await site.TrimAsync("t", await site.LookUpAsync("t", Latest) - 15);
            await CheckAsync(site, lag: 15, missed: 5);
        });

    [Fact]
    public void A_single_missed_record_is_reported_after_a_restart()
    {
        Run(
            async site =>
            {
                await site.CreateAsync("t");
                await site.Connection.CommitAsync("g", "t", (0, 49));
                await site.TrimAsync("t", 50);
                await CheckAsync(site, lag: 0, missed: 1);
                await site.PassAsync(130);
            },
            site => CheckAsync(site, lag: 0, missed: 1)
        );
    }

    /// <summary>A librdkafka consumer commits the offset of the marker that follows its last record.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Deleted_offsets_without_records_are_no_loss_after_a_restart(bool hasCommit)
    {
        Run(
            async site =>
            {
                await site.CreateAsync("t", recordCount: 0);
                await VisitAsync(site);
                await site.Connection.FindTransactionsAsync("writer");
                var producer = await site.Connection.InitAsync("writer");
                await site.Connection.CallAsync(TransactionRequests.Produce(12, producer, "t", Uuid.Zero, "v"), 12);
                await site.Connection.CallAsync(TransactionRequests.End(producer, hasCommit), TransactionRequests.EndVersion);
                if (hasCommit)
                    await site.Connection.CommitAsync("g", "t", (0, 1));
                await site.TrimAsync("t", 2);
                await CheckAsync(site, lag: 0, missed: 0);
                await site.PassAsync(130);
            },
            site => CheckAsync(site, lag: 0, missed: 0)
        );
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_loss_is_reported_although_the_group_commits_before_the_next_sample(bool hasCommit) =>
        Run(async site =>
        {
            await site.CreateAsync("t", recordCount: 0);
            await VisitAsync(site);
            await site.WriteAsync("t", 50);
            var member = new TestMember(site.Connection, "consumer");
            await member.SubscribeAsync("t");
            if (hasCommit)
                await member.CommitAsync("t", (0, 10));
            await site.TrimAsync("t", 40);
            Assert.Equal([40L], await member.FetchOffsetsAsync("t"));
            await member.CommitAsync("t", (0, 50));

            Assert.IsType<Finding.GroupUnwell>(Assert.Single((await site.CheckGroupsAsync()).Warnings));
            Assert.Equal(hasCommit ? 30 : 40, await site.MetricAsync("missed.records"));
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

    private static async Task VisitAsync(GroupSite site)
    {
        var member = new TestMember(site.Connection, "consumer");
        await member.SubscribeAsync("t");
        await member.FetchOffsetsAsync("t");
        await member.LeaveAsync();
    }

    /// <summary>Checks that the metrics, the tools' lag and the health report agree.</summary>
    private static async Task CheckAsync(GroupSite site, long lag, long missed)
    {
        await site.PassAsync();
        Assert.Equal((lag, missed), (await site.MetricAsync("lag.records"), await site.MetricAsync("missed.records")));
        using var admin = site.Cluster.OpenAdmin(1);
        var partitions = (await admin.Lag.ReportAsync(["g"], CancellationToken.None)).Groups[0].Partitions;
        Assert.Equal((lag, missed), (PartitionLag.TotalOf(partitions), partitions.Sum(one => one.MissedCount)));
        Assert.Equal(Math.Sign(missed), (await site.CheckGroupsAsync()).Warnings.Count);
    }
}
