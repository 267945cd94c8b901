using LogCluster.Admin.Health;
using LogCluster.Broker.Tests.Support;
using LogCluster.Coordinators.Groups;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Wording;
using static LogCluster.Broker.Tests.Groups.GroupSite;

namespace LogCluster.Broker.Tests.Groups;

/// <summary>Throwaway groups must neither exhaust the memory nor hide the groups that matter.</summary>
public sealed class AbandonedGroupTests
{
    private const long MemoryBytes = 8 << 20;

    [Fact]
    public void Health_reports_a_full_pool_and_idle_groups_never_cause_a_rejection() => Run(MemoryBytes, async site =>
        {
            await site.CreateAsync("t", partitionCount: 12);
            var count = 0;
            while (await CommitAsync(site, $"first-{count}") == ErrorCode.None)
                count++;
            var check = await site.CheckGroupsAsync();
            Assert.Contains(
                "POLICY_VIOLATION. Delete unused groups",
                FindingText.Of(Assert.Single(check.Problems)),
                StringComparison.Ordinal
            );

            // The first commit of each week meets a full pool.
            for (var week = 0; week < 6; week++)
            {
                site.Cluster.SkipTime(TimeSpan.FromDays(8), 1);
                await site.PassAsync(2);
                for (var i = 0; i < count * 9 / 10; i++)
                    Assert.Equal(ErrorCode.None, await CommitAsync(site, $"{week}-{i}"));
            }

            site.Cluster.SkipTime(TimeSpan.FromDays(8), 1);
            await site.PassAsync(2);
            Assert.True(await site.CheckGroupsAsync() is { IsHealthy: true, Warnings: [] });
        });

    [Fact]
    public void Groups_without_commits_are_evicted_without_a_warning_about_offsets() => Run(MemoryBytes, async site =>
        {
            await site.CreateAsync("t", partitionCount: 12, recordCount: 0);
            for (var i = 0; i < 2_000; i++)
                await VisitAsync(site, $"visitor-{i}");
            Assert.Contains(site.Cluster.Log, entry => entry.EventId == EventIds.UncommittedGroupsEvicted);
            Assert.DoesNotContain(site.Cluster.Log, entry => entry.EventId is EventIds.GroupsEvicted or EventIds.GroupMemoryShort);
        });

    [Fact]
    public void A_group_without_commits_expires_after_seven_days() =>
        Run(async site =>
        {
            await site.CreateAsync("t", recordCount: 0);
            await VisitAsync(site, "g");
            await site.SkipAsync(TimeSpan.FromDays(6));
            Assert.Equal(["g"], await site.ListAsync());
            await site.SkipAsync(TimeSpan.FromDays(1));
            Assert.Empty(await site.ListAsync());
        });

    [Fact]
    public void Health_summarizes_abandoned_groups_and_metrics_prefer_active_groups() =>
        Run(async site =>
        {
            await site.CreateAsync("t", partitionCount: 12);
            await site.Connection.CommitAsync("payments", "t", (0, 45));
            for (var i = 0; i < 600; i++)
                await CommitAsync(site, $"abandoned-{i}");
            await site.PassAsync();
            await site.Connection.CommitAsync("reports", "t", (0, 2));
            await new TestMember(site.Connection, "classic", "payments").SubscribeAsync("t");
            var lineCount = site.Cluster.Log.Count;
            await site.TrimAsync("t", 40);
            await site.PassAsync(30);

            var check = await site.CheckGroupsAsync();
            Assert.Equal(6, check.Warnings.Count);
            Assert.Contains(check.Warnings, warning => warning is Finding.GroupUnwell { Group.Description.Group: "reports" });
            Assert.StartsWith("at least 495 more groups without members", FindingText.Of(check.Warnings[^1]), StringComparison.Ordinal);
            Assert.EndsWith("; 101 idle were not diagnosed", FindingText.Of(check.Summary!), StringComparison.Ordinal);
            Assert.Equal((5, 1), (await site.MetricAsync("lag.records", "payments"), await site.MetricAsync("verdict", "payments")));
            Assert.Equal((38, 1), (await site.MetricAsync("missed.records", "reports"), await site.MetricAsync("verdict", "reports")));
            Assert.InRange(site.Cluster.Log.Count - lineCount, 0, 10);
        });

    [Theory]
    [InlineData("t", true)]
    [InlineData("t", false)]
    [InlineData("other", true)]
    public void A_loss_is_reported_despite_newer_abandoned_groups(string topic, bool haveLosses) =>
        Run(async site =>
        {
            await site.CreateAsync("t", partitionCount: 12);
            await site.CreateAsync("other");
            await site.Connection.CommitAsync("billing", topic, (0, 0));
            // On the topic of the abandoned groups, only its repeated use distinguishes the group.
            if (topic == "t" && haveLosses)
            {
                await site.PassAsync(600);
                await site.Connection.CommitAsync("billing", topic, (0, 0));
            }

            await site.PassAsync();
            for (var i = 0; i < 600; i++)
                await site.Connection.CommitAsync($"abandoned-{i}", "t", (0, haveLosses ? 1 : 45));
            await site.TrimAsync("t", 40);
            await site.TrimAsync("other", 40);
            await site.PassAsync(60);

            Assert.Contains((await site.CheckGroupsAsync()).Warnings, warning =>
                warning is Finding.GroupUnwell { Group.Description.Group: "billing" }
            );
            Assert.Equal((40, 1), (await site.MetricAsync("missed.records", "billing"), await site.MetricAsync("verdict", "billing")));
        });

    [Fact]
    public void Setting_the_displayed_offset_retention_changes_nothing()
    {
        const string Key = "offsets.retention.minutes";
        Assert.Null(GroupSettings.From(NodeConfig.Defaults).OffsetsRetentionMs);
        Assert.Null(GroupSettings.From(NodeConfig.Of((Key, NodeConfig.Defaults.Effective(Key).Value!))).OffsetsRetentionMs);
        Assert.Equal(GroupSettings.ProtectedMs, GroupSettings.From(NodeConfig.Of((Key, "10080"))).OffsetsRetentionMs);
    }

    private static async Task<ErrorCode> CommitAsync(GroupSite site, string group)
    {
        var request = GroupRequests.Commit(group, 9, "t", Uuid.Zero, [.. Enumerable.Range(0, 12).Select(index => (index, 1L))]);
        return (await site.Connection.CallAsync(request, 9)).Topics[0].Partitions[0].ErrorCode;
    }

    private static async Task VisitAsync(GroupSite site, string group)
    {
        var member = new TestMember(site.Connection, "consumer", group);
        await member.SubscribeAsync("t");
        await member.FetchOffsetsAsync("t");
        await member.LeaveAsync();
    }
}
