using LogCluster.Admin.Operations;
using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Backups;
using LogCluster.Broker.Tests.RocketMq;
using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Protocol;
using LogCluster.RocketMq.Wire;
using LogCluster.Rules;
using LogCluster.Simulation.RocketMq;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Standbys;

public sealed class PromotedStateTests
{
    [Fact]
    public void After_a_failover_a_consumer_without_epochs_skips_no_new_record() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await east.FillAsync(0, 10);
                await west.FollowAsync(east);
                await west.PromoteAsync(StandbyCommand.Failover);
                await east.FillAsync(10, 15);
                await west.FillAsync(20, 30);

                Assert.Equal(ValuesOf(20, 30), await west.ReadAsync(offset: 15));
                var failback = (await east.FollowAsync(west)).Topics.Single();
                Assert.Equal((5, 10), (failback.DiscardedOffsets, failback.LagOffsets));
            }
        );

    [Fact]
    public void A_shift_and_its_preview_count_records_across_the_gap_of_a_failover() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await east.FillAsync(0, 10);
                await west.FollowAsync(east);
                await west.PromoteAsync(StandbyCommand.Failover);
                await west.FillAsync(20, 25);
                using var connection = await west.ConnectAsync(1);
                await connection.FindCoordinatorAsync("g");
                using var admin = west.OpenAdmin(1);
                const long First = 10 + OffsetGaps.Default;
                (long From, long By, long To, long Count)[] shifts =
                [
                    (First + 5, -10, 5, 10),
                    (First + 5, -5, First, 5),
                    (First + 5, long.MinValue, 0, 15),
                    (8, 4, First + 2, 4),
                    (8, 2, 10, 2),
                    (8, 100, First + 5, 7),
                    (8, long.MaxValue, First + 5, 7),
                    (500, -1, 9, 1),
                    (500, 1, First + 1, 1),
                    (500, 0, 500, 0),
                ];
                foreach (var (from, by, to, count) in shifts)
                {
                    await connection.CommitAsync("g", Name, (0, from));
                    var plan = await new OffsetReset(admin, "g").PlanShiftAsync([], by);
                    Assert.Equal(to, plan.Moves.Single().To);
                    Assert.Equal(by > 0 ? new(count, 0) : new PlanWarning.PositionMoves(0, count), plan.Warnings.Single());
                }
            }
        );

    [Fact]
    public void A_RocketMQ_consumer_that_has_read_lost_messages_returns_to_its_committed_offset() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await east.FillAsync(0, 10);
                using var before = await east.OpenRocketMqAsync(1);
                await before.HeartbeatAsync("g", Name).ExpectAsync();
                await before.CommitAsync("g", Name, 8);
                await west.FollowAsync(east);
                await west.PromoteAsync(StandbyCommand.Failover);
                await west.FillAsync(20, 30);

                using var after = await west.OpenRocketMqAsync(1);
                await after.CommitAsync("g", Name, 15);
                Assert.Equal("8", (await after.PullAsync("g", Name, 15).ExpectAsync(ResponseCode.OffsetMoved))["nextBeginOffset"]);
            },
            count: 1,
            RocketMqClient.Listener
        );

    [Fact]
    public void The_retention_of_a_restored_topic_stays_paused()
    {
        using var east = BackedUpCluster.WithBackup(1);
        using var west = east.Peer(1, ("logcluster.backup.url", ""));
        east.Run(async () =>
        {
            await east.CreatePlainAsync();
            await east.FillAsync(0, 10);
            await east.BackUpAsync();
            await east.RestoreAsync(BackedUpCluster.TopicNamed(Name, "copy"));
            await west.FollowAsync(east);
            await west.PromoteAsync();

            Assert.Equal(["copy"], west.Image.Topics.Keys.Where(topic => west.Image.RestoreSourceOf(topic) is not null));
        });
    }

    [Fact]
    public void The_backup_of_a_standby_reports_that_it_omits_the_hidden_topics()
    {
        using var east = BackedUpCluster.WithBackup(1);
        using var west = east.Peer(1, ("logcluster.backup.url", "s3://bucket/west"));
        east.Run(async () =>
        {
            await east.CreatePlainAsync();
            await west.FollowAsync(east);
            await west.BackUpAsync();
            Assert.Contains("omits 1 hidden standby topic", Assert.Single((await west.StatusAsync()).Notes), StringComparison.Ordinal);

            await west.PromoteAsync();
            await west.BackUpAsync();
            Assert.Empty((await west.StatusAsync()).Notes);
        });
    }

    [Fact]
    public void The_exchanges_that_lead_to_an_excluded_queue_remain() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await (await east.OpenAmqpAsync(1)).DeclareAsync("jobs");
                var channel = await west.OpenAmqpAsync(1);
                await channel.DeclareExchangeAsync("first", "fanout");
                await channel.DeclareExchangeAsync("second", "fanout");
                await channel.DeclareExchangeAsync("entry", "direct", new() { ["alternate-exchange"] = "first" });
                await channel.CallAsync("exchange.bind", "second", "first");
                await channel.BindAsync(await channel.DeclareAsync("own"), "second");
                await west.FollowAsync(east, new() { Exclude = ["own*"], Force = true });
                await west.PromoteAsync();

                channel = await west.OpenAmqpAsync(1);
                await channel.PublishAsync("entry", "", "routed");
                Assert.Equal(["routed"], await channel.DrainAsync("own"));
            }
        );

    [Fact]
    public void A_member_that_returns_to_the_former_primary_receives_its_assignment_again() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                using var kafka = await east.ConnectAsync(1);
                await kafka.FindCoordinatorAsync("g");
                var heartbeat = new ShareGroupHeartbeatRequest
                {
                    GroupId = "g",
                    MemberId = "m",
                    SubscribedTopicNames = [Name],
                };
                for (var count = 0; count < 5; count++, await east.Delay(TimeSpan.FromSeconds(1)))
                    heartbeat.MemberEpoch = (await kafka.CallAsync(heartbeat, version: 1)).MemberEpoch;
                heartbeat.SubscribedTopicNames = null;
                await west.FollowAsync(east);
                await west.PromoteAsync();
                await east.FollowAsync(west);
                await east.PromoteAsync();

                Assert.Single((await kafka.CallAsync(heartbeat, version: 1)).Assignment!.TopicPartitions);
                Assert.Null((await kafka.CallAsync(heartbeat, version: 1)).Assignment);
            }
        );

    [Fact]
    public void A_share_group_whose_name_a_consumer_has_taken_resumes_after_that_group_is_deleted() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await east.FillAsync(0, 10);
                using var source = await east.ConnectAsync(1);
                await source.FindCoordinatorAsync("g");
                var start = new AlterShareGroupOffsetsRequest
                {
                    GroupId = "g",
                    Topics = [new() { TopicName = Name, Partitions = [new() { StartOffset = 4 }] }],
                };
                await source.CallAsync(start, version: 0);
                await west.FollowAsync(east, new() { Exclude = ["local"] });
                using var kafka = await west.ConnectAsync(1);
                await kafka.CreateTopicAsync("local");
                await kafka.CommitAsync("g", "local", (0, 0));

                BackedUpCluster.ExpectSentence((await west.TryPromoteAsync(StandbyCommand.Switchover)).Problems, "share group g");
                await kafka.CallAsync(new DeleteGroupsRequest { GroupsNames = ["g"] }, version: 2);
                var heartbeat = new ShareGroupHeartbeatRequest
                {
                    GroupId = "g",
                    MemberId = "m",
                    SubscribedTopicNames = [Name],
                };
                for (var count = 0; count < 3; count++, await west.Delay(TimeSpan.FromSeconds(1)))
                    heartbeat.MemberEpoch = (await kafka.CallAsync(heartbeat, version: 1)).MemberEpoch;
                var described = await kafka.CallAsync(
                    new DescribeShareGroupOffsetsRequest { Groups = [new() { GroupId = "g", Topics = null }] },
                    version: 0
                );
                Assert.Equal(4, described.Groups[0].Topics[0].Partitions[0].StartOffset);
            }
        );

    [Fact]
    public void A_topic_is_not_copied_without_the_exchange_that_delivers_to_it() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                var create = Requests.CreateTopic("delays", 1);
                create.Topics[0].Configs =
                [
                    new() { Name = "exchange.type", Value = "fanout" },
                    new() { Name = "exchange.bindings", Value = Name },
                ];
                await (await east.ConnectAsync(1)).CallAsync(create, Requests.CreateTopicsVersion);
                await west.ExpectRejectionAsync(new() { Source = StandbyOperations.AddressOf(east), Include = [Name] }, "exchange delays");
            }
        );

    [Fact]
    public void A_standby_without_memory_for_the_definitions_is_not_ready() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                var channel = await east.OpenAmqpAsync(1);
                await channel.DeclareAsync("jobs");
                await west.FollowAsync(east);
                await west.End(1);
                west.Limits = west.Limits with { MemoryBytes = 64 << 20 };
                await west.Begin(1);
                for (var number = 0; number < 100; number++)
                    await channel.BindAsync("jobs", "amq.headers", arguments: new() { ["key"] = $"{number}".PadRight(20_000) });
                await west.Delay(TimeSpan.FromSeconds(10));

                await west.ExpectRejectionAsync(new() { Command = StandbyCommand.Switchover }, "more memory");
            }
        );
}
