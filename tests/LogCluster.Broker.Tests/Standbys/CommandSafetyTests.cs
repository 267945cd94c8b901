using LogCluster.Admin.Health;
using LogCluster.Broker.Tests.Backups;
using LogCluster.Broker.Tests.RocketMq;
using LogCluster.Broker.Tests.SchemaRegistry;
using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.RocketMq;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Standbys;

/// <summary>No command loses the only copy of a record, leaves two primaries, or stops production by accident.</summary>
public sealed class CommandSafetyTests
{
    private static readonly TimeSpan SeveralRetries = TimeSpan.FromSeconds(10);

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Stop_deletes_the_copies_of_a_lost_source_only_with_force(bool isLost) =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await FollowFilledAsync(east, west);
                if (isLost)
                {
                    east.Kill(1);
                    await west.ExpectRejectionAsync(new() { Command = StandbyCommand.Stop }, "only copy of records in t,");
                    Assert.Equal(5, west.LogOf(1).LogEndOffset);
                }

                await west.ExecuteAsync(new() { Command = StandbyCommand.Stop, Force = isLost });
                Assert.Null(west.Image.FindTopic(Name));
            }
        );

    [Fact]
    public void An_exclusion_deletes_only_a_copy_whose_records_the_source_has() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                using var kafka = await east.ConnectAsync(1);
                await kafka.CreateTopicAsync("other");
                await kafka.CreateTopicAsync("last");
                await kafka.ProduceAsync("other", Batches.Of("x"));
                await FollowFilledAsync(east, west);
                await kafka.DeleteTopicAsync(Name);

                await west.ExpectRejectionAsync(new() { Source = StandbyOperations.AddressOf(east), Exclude = [Name] }, "only copy");
                await west.FollowAsync(east, new() { Exclude = ["other"] });
                Assert.Equal((false, true), (west.Image.Topics.ContainsKey("other"), west.Image.Topics.ContainsKey(Name)));
            }
        );

    [Fact]
    public void A_source_that_returns_after_a_failover_is_fenced_even_after_a_restart() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await FailOverAsync(east, west);
                Assert.IsType<Finding.SourceNotFenced>(Assert.Single(StandbyChecks.Of(await west.DescribeStandbyAsync()).Problems));
                await west.End(1);
                await west.Begin(1);
                await east.Begin(1);

                await west.UntilAsync(() => !west.Image.Standby.AwaitsFence);
                Assert.Equal(StandbyRole.Fenced, east.Image.Standby.Role);
                await west.FillAsync(5, 8);
                await east.FollowAsync(west);
                await east.PromoteAsync();
            }
        );

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_drill_or_a_cancelled_fence_leaves_a_returning_source_writable(bool isDrill) =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await FailOverAsync(east, west, isDrill);
                if (!isDrill)
                    await west.ExecuteAsync(new() { Command = StandbyCommand.Stop });
                await east.Begin(1);
                await west.Delay(SeveralRetries);

                await east.FillAsync(5, 8);
                Assert.Equal(ValuesOf(0, 5), await west.ReadAsync());
                await west.FollowAsync(east, new() { Force = !isDrill });
            }
        );

    [Fact]
    public void A_pending_fence_ends_when_the_former_source_follows_this_cluster() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await FailOverAsync(east, west);
                var promoted = west.Machine(1).Name;
                west.World.Links.Firewall = (from, target) =>
                    from == promoted && target.Host != promoted ? Simulation.Net.FirewallAction.Drop : Simulation.Net.FirewallAction.Accept;
                await east.Begin(1);
                await east.FollowAsync(west);
                await east.PromoteAsync(StandbyCommand.Failover);
                west.World.Links.Firewall = (_, _) => Simulation.Net.FirewallAction.Accept;
                await west.Delay(SeveralRetries);

                Assert.Equal(StandbyRole.None, east.Image.Standby.Role);
            }
        );

    [Fact]
    public void Production_follows_a_drill_only_with_force() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await FollowFilledAsync(east, west);
                await west.AwaitPromotionAsync(await west.ExecuteAsync(new() { Command = StandbyCommand.Failover, IsDrill = true }));
                await east.ExpectRejectionAsync(new() { Source = StandbyOperations.AddressOf(west) }, "promoted in a drill");
                await east.FillAsync(5, 8);
                await east.FollowAsync(west, new() { Force = true });
            }
        );

    [Fact]
    public void A_drill_ends_although_the_nodes_have_created_topics() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await FollowFilledAsync(east, west);
                await west.AwaitPromotionAsync(await west.ExecuteAsync(new() { Command = StandbyCommand.Failover, IsDrill = true }));
                await UseAsync(west, "rehearsed");
                await west.FollowAsync(east);
                Assert.Equal([Name], (await west.SyncAsync()).Topics.Select(topic => topic.Name));
                Assert.Contains("rehearsed-value", west.ReadTruncated(), StringComparison.Ordinal);

                await west.PromoteAsync(StandbyCommand.Failover);
                await UseAsync(west, "rehearsed");
                await UseAsync(east, "real");
                await west.FollowAsync(east);
                await west.PromoteAsync();
                var subjects = await (await west.ConnectAsync(1)).AskAsync("GET /subjects");
                Assert.Contains("real-value", subjects, StringComparison.Ordinal);
                Assert.DoesNotContain("rehearsed", subjects, StringComparison.Ordinal);

                static async Task UseAsync(TestCluster cluster, string name)
                {
                    await (await cluster.ConnectAsync(1)).RegisterAsync(1, $"{name}-value", "'int'");
                    using var rocket = await cluster.OpenRocketMqAsync(1);
                    await rocket.SendAsync(Name, name, "DELAY=1");
                }
            },
            count: 1,
            RegistryCalls.On,
            RocketMqClient.Listener
        );

    [Theory]
    [InlineData(StandbyCommand.Switchover)]
    [InlineData(StandbyCommand.Failover)]
    public void Only_a_failover_keeps_the_copy_of_a_deleted_topic(StandbyCommand command) =>
        ClusterPair.Run(
            async (east, west) =>
            {
                using var kafka = await east.ConnectAsync(1);
                await kafka.CreateTopicAsync("other");
                await FollowFilledAsync(east, west);
                await kafka.DeleteTopicAsync(Name);
                await west.SyncAsync();

                await west.PromoteAsync(command);
                Assert.Equal(command == StandbyCommand.Failover, west.Image.Topics.ContainsKey(Name));
            }
        );

    [Theory]
    [InlineData("log.flush.policy", "flush.policy", "group", "async", "group")]
    [InlineData("log.flush.policy", "flush.policy", "async", "group", null)]
    [InlineData("unclean.leader.election.enable", "unclean.leader.election.enable", "false", "true", "false")]
    [InlineData("compression.type", "compression.type", "zstd", "producer", "zstd")]
    [InlineData("log.roll.ms", "segment.ms", "60000", "60000", null)]
    public void A_copy_gets_the_defaults_of_its_source_unless_they_protect_less(
        string brokerKey,
        string topicKey,
        string source,
        string target,
        string? expected
    )
    {
        using var east = BackedUpCluster.WithBackup(1, ("logcluster.backup.url", ""), (brokerKey, source));
        using var west = east.Peer(1, (brokerKey, target));
        east.Run(async () =>
        {
            await (await east.ConnectAsync(1)).CreateTopicAsync(Name);
            await west.FollowAsync(east);
            await west.PromoteAsync();
            Assert.Equal(expected, west.Image.ConfigsOf(ConfigResource.Topic(Name)).GetValueOrDefault(topicKey));
        });
    }

    [Fact]
    public void A_failback_does_not_turn_broker_defaults_into_topic_settings()
    {
        using var east = BackedUpCluster.WithBackup(
            1,
            ("logcluster.backup.url", ""),
            ("compression.type", "zstd"),
            ("log.roll.ms", "60000")
        );
        using var west = east.Peer(1, ("compression.type", "lz4"), ("log.roll.ms", "70000"));
        east.Run(async () =>
        {
            await (await east.ConnectAsync(1)).CreateTopicAsync(Name);
            await west.FollowAsync(east);
            await west.PromoteAsync(StandbyCommand.Switchover);
            Assert.Equal("zstd", west.Image.ConfigsOf(ConfigResource.Topic(Name))["compression.type"]);
            await west.AlterAsync(ConfigResource.Topic(Name), ("segment.ms", "80000"));

            await east.FollowAsync(west);
            await east.PromoteAsync(StandbyCommand.Switchover);
            var settings = east.Image.ConfigsOf(ConfigResource.Topic(Name));
            Assert.DoesNotContain("compression.type", settings.Keys);
            Assert.Equal("80000", settings["segment.ms"]);
        });
    }

    private static async Task FollowFilledAsync(TestCluster east, TestCluster west)
    {
        await east.CreatePlainAsync();
        await east.FillAsync(0, 5);
        await west.FollowAsync(east);
    }

    private static async Task FailOverAsync(TestCluster east, TestCluster west, bool isDrill = false)
    {
        await FollowFilledAsync(east, west);
        east.Kill(1);
        await west.AwaitPromotionAsync(await west.ExecuteAsync(new() { Command = StandbyCommand.Failover, IsDrill = isDrill }));
    }
}
