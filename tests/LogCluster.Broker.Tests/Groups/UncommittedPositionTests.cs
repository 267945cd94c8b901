using LogCluster.Broker.Tests.Support;
using static LogCluster.Broker.Tests.Groups.GroupSite;

namespace LogCluster.Broker.Tests.Groups;

/// <summary>Where classic, consumer and streams groups continue in partitions without a valid commit.</summary>
public sealed class UncommittedPositionTests
{
    public static TheoryData<string> Protocols => ["classic", "consumer", "streams"];

    [Theory]
    [MemberData(nameof(Protocols))]
    public void A_group_that_subscribed_before_the_creation_reads_the_topic_from_its_start(string protocol) =>
        Run(
            async site =>
            {
                await site.CreateAsync("older");
                await new TestMember(site.Connection, protocol).SubscribeAsync("older", "t");
                await site.CreateAsync("t", partitionCount: 2);
            },
            async site =>
            {
                var member = new TestMember(site.Connection, protocol);
                Assert.Equal([0L, 0], await member.FetchOffsetsAsync("t", 2));
                Assert.Equal([0L, 0], await member.FetchOffsetsAsync("t", 2));
                Assert.Equal([-1L], await member.FetchOffsetsAsync("older"));
                Assert.Empty(await site.Connection.CommittedAsync("g"));
            }
        );

    [Theory]
    [InlineData("classic", 5, 0)]
    [InlineData("consumer", 5, 0)]
    [InlineData("classic", 120, -1)]
    [InlineData("consumer", 120, -1)]
    public void A_pattern_finds_a_new_topic_within_an_hour_and_a_later_subscription_applies_its_policy(
        string protocol,
        int minutes,
        long expected
    ) =>
        Run(async site =>
        {
            var member = new TestMember(site.Connection, protocol);
            await member.SubscribeAsync("other");
            await site.CreateAsync("t");
            site.Cluster.SkipTime(TimeSpan.FromMinutes(minutes), 1);
            await member.SubscribeAsync("other", "t");
            Assert.Equal([expected], await member.FetchOffsetsAsync("t"));
        });

    [Theory]
    [MemberData(nameof(Protocols))]
    public void A_topic_that_was_created_while_its_group_was_stopped_is_read_from_its_start(string protocol) =>
        Run(async site =>
        {
            await site.CreateAsync("other");
            var member = new TestMember(site.Connection, protocol);
            await member.SubscribeAsync("other");
            await member.CommitAsync("other", (0, 50));
            await member.LeaveAsync();
            await site.CreateAsync("t");
            await site.SkipAsync(TimeSpan.FromDays(1));
            await member.SubscribeAsync("other", "t");
            Assert.Equal([0L], await member.FetchOffsetsAsync("t"));
        });

    [Theory]
    [MemberData(nameof(Protocols))]
    public void A_stopped_group_reads_a_recreated_topic_from_its_start_and_tools_see_no_commits(string protocol) =>
        Run(
            async site =>
            {
                await site.CreateAsync("t");
                var member = new TestMember(site.Connection, protocol);
                await member.SubscribeAsync("t");
                await member.CommitAsync("t", (0, 50));
                await member.LeaveAsync();
                await site.Connection.DeleteTopicAsync("t");
                await site.SkipAsync(TimeSpan.FromDays(8));
                Assert.Equal([-1L], await member.FetchOffsetsAsync("t"));
                await site.CreateAsync("t");
            },
            async site =>
            {
                var (member, stranger) = (new TestMember(site.Connection, protocol), new TestMember(site.Connection, protocol, "new"));
                Assert.Empty(await site.Connection.CommittedAsync("g"));
                Assert.Equal([-1L], await member.FetchOffsetsAsync("t"));
                await member.SubscribeAsync("t");
                await stranger.SubscribeAsync("t");
                Assert.Equal([0L], await member.FetchOffsetsAsync("t"));
                Assert.Equal([-1L], await stranger.FetchOffsetsAsync("t"));
            }
        );

    [Fact]
    public void A_consumer_with_manual_assignment_reads_a_recreated_topic_from_its_start() =>
        Run(async site =>
        {
            await site.CreateAsync("t");
            await site.Connection.CommitAsync("g", "t", (0, 50));
            await site.Connection.DeleteTopicAsync("t");
            await site.CreateAsync("t");
            Assert.Equal([0L], await new TestMember(site.Connection, "classic").FetchOffsetsAsync("t"));
        });

    [Theory]
    [MemberData(nameof(Protocols))]
    public void A_restarted_group_skips_nothing_in_an_overtaken_or_formerly_empty_partition(string protocol) =>
        Run(async site =>
        {
            await site.CreateAsync("t", partitionCount: 2, recordCount: 0);
            var member = new TestMember(site.Connection, protocol);
            await member.SubscribeAsync("t");
            Assert.Equal([-1L, -1], await member.FetchOffsetsAsync("t", 2));
            await site.WriteAsync("t", 20);
            await member.CommitAsync("t", (0, 1));
            await member.LeaveAsync();
            await site.WriteAsync("t", 20, partition: 1);
            await site.TrimAsync("t", 11);
            await member.SubscribeAsync("t");
            Assert.Equal([11L, 0], await member.FetchOffsetsAsync("t", 2));
        });

    /// <summary>Sarama looks up both ends of a partition, whatever its reset policy is.</summary>
    [Theory]
    [InlineData("classic", Latest, false, 50)]
    [InlineData("classic", Latest, true, 50)]
    [InlineData("consumer", Latest, false, 50)]
    [InlineData("streams", Latest, false, 50)]
    [InlineData("classic", Earliest, false, -1)]
    [InlineData("classic", Earliest, true, -1)]
    [InlineData("consumer", Earliest, true, -1)]
    public void A_quiet_partition_continues_where_its_first_member_started_at_the_end(
        string protocol,
        long policy,
        bool looksUpBoth,
        long expected
    ) =>
        Run(
            async site =>
            {
                await site.CreateAsync("t", partitionCount: 2);
                var member = new TestMember(site.Connection, protocol);
                await member.SubscribeAsync("t");
                Assert.Equal([-1L, -1], await member.FetchOffsetsAsync("t", 2));
                if (looksUpBoth)
                    await site.LookUpAsync("t", policy == Latest ? Earliest : Latest, partition: 1);
                await site.FetchAsync("t", await site.LookUpAsync("t", policy, partition: 1), partition: 1);
                await member.CommitAsync("t", (0, 50));
                await member.LeaveAsync();
                await site.WriteAsync("t", 10, partition: 1);
                await site.SkipAsync(TimeSpan.FromDays(2));
            },
            async site =>
            {
                Assert.Equal(expected < 0 ? 0 : 10, await site.MetricAsync("lag.records"));
                var member = new TestMember(site.Connection, protocol);
                await member.SubscribeAsync("t");
                Assert.Equal([50, expected], await member.FetchOffsetsAsync("t", 2));
            }
        );

    [Theory]
    [InlineData(true, 1)]
    [InlineData(false, 1)]
    [InlineData(true, 20)]
    public void Another_application_at_the_end_takes_no_records_from_an_earliest_consumer(bool hasFetched, int otherCount) =>
        Run(async site =>
        {
            await site.CreateAsync("t");
            var member = new TestMember(site.Connection, "classic");
            await member.SubscribeAsync("t");
            await member.FetchOffsetsAsync("t");
            await site.LookUpAsync("t", Earliest);
            if (hasFetched)
                await site.FetchAsync("t", 0);
            using var connection = await site.Cluster.ConnectAsync(1);
            var other = site with { Connection = connection };
            for (var i = 0; i < otherCount; i++)
                await other.FetchAsync("t", await other.LookUpAsync("t", Latest));
            await site.PassAsync(20);
            await member.LeaveAsync();
            await site.WriteAsync("t", 10);
            await member.SubscribeAsync("t");
            Assert.Equal([-1L], await member.FetchOffsetsAsync("t"));
        });

    [Fact]
    public void A_group_without_commits_gets_its_inferred_position_only_for_new_records_and_for_seven_days() =>
        Run(async site =>
        {
            await site.CreateAsync("t");
            var member = new TestMember(site.Connection, "classic");
            foreach (var expected in (long[])[-1, -1, 50])
            {
                if (expected > 0)
                    await site.WriteAsync("t", 10);
                await member.SubscribeAsync("t");
                Assert.Equal([expected], await member.FetchOffsetsAsync("t"));
                await site.FetchAsync("t", await site.LookUpAsync("t", Latest));
                await member.LeaveAsync();
                await site.PassAsync(40);
            }

            await site.SkipAsync(TimeSpan.FromDays(6));
            Assert.Single(await site.ListAsync());
            await site.SkipAsync(TimeSpan.FromDays(1));
            Assert.Empty(await site.ListAsync());
        });
}
