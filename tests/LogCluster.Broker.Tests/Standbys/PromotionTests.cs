using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Amqp10;
using LogCluster.Broker.Tests.Backups;
using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Clusters;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Standbys;

public sealed class PromotionTests
{
    [Fact]
    public void A_failover_truncates_a_commit_after_the_sync_point_on_all_replicas() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await TransactAsync(east, "before", commits: true);
                await west.FollowAsync(east);
                await east.FillAsync(0, 1);
                await TransactAsync(east, "after", commits: true);
                await west.UntilAsync(() => west.LogOf(1).LogEndOffset == 5);

                var outcome = await west.PromoteAsync(StandbyCommand.Failover);
                Assert.Equal((2, 1), (outcome.KeptOffsets, outcome.DiscardedOffsets));
                await west.End(west.Leader());
                await west.FillAsync(1, 2);
                Assert.Equal(ValuesOf(0, 2).Prepend("before"), await west.ReadAsync());
            },
            count: 3
        );

    [Theory]
    [InlineData(StandbyCommand.Switchover)]
    [InlineData(StandbyCommand.Failover)]
    public void A_switchover_or_failback_aborts_an_open_transaction_so_that_it_cannot_commit_later(StandbyCommand command) =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await west.FollowAsync(east);
                await TransactAsync(east, "open", commits: false);
                await west.PromoteAsync(command);
                if (command == StandbyCommand.Failover)
                    await east.FollowAsync(west);
                Assert.Equal("Empty", await (await east.ConnectAsync(1)).StateAsync("open"));
                await west.FillAsync(0, 1);
                Assert.Equal(ValuesOf(0, 1), await west.ReadAsync());
            }
        );

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_transaction_that_ends_behind_the_fence_does_not_extend_the_log(bool commits) =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await west.FollowAsync(east);
                using var kafka = await east.ConnectAsync(1);
                var producer = await kafka.InitAsync("late");
                await kafka.CallAsync(TransactionRequests.Add(producer, 3, Name, 0), version: 3);
                await west.PromoteAsync();
                await kafka.CallAsync(TransactionRequests.End(producer, commits), TransactionRequests.EndVersion);
                await east.Delay(TimeSpan.FromSeconds(1));

                Assert.Equal(commits ? "CompleteCommit" : "CompleteAbort", await kafka.StateAsync("late"));
                Assert.Equal(0, east.LogOf(1).LogEndOffset);
            }
        );

    [Fact]
    public void Compaction_stops_at_a_transaction_that_a_failover_would_abort() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await east.FillAsync(0, 3);
                await TransactAsync(east, "open", commits: false);
                await east.FillAsync(3, 6);
                await west.FollowAsync(east);
                Assert.Equal(3, west.Node(1).Replicas!.Partitions.Find(Name, 0)!.Standby.SyncedOffset);
            }
        );

    [Fact]
    public void A_failed_switchover_unfences_the_source() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await east.FillAsync(0, 2);
                using var kafka = await east.ConnectAsync(1);
                await kafka.CreateTopicAsync("other");
                await west.FollowAsync(east);
                await kafka.DeleteTopicAsync("other");
                await kafka.CreateTopicAsync("other");

                var outcome = await west.TryPromoteAsync(StandbyCommand.Switchover);
                BackedUpCluster.ExpectSentence(outcome.Problems, "cancelled", "other");
                Assert.Equal((StandbyRole.None, StandbyRole.Following), (east.Image.Standby.Role, west.Image.Standby.Role));
                await east.FillAsync(2, 4);
            }
        );

    [Theory]
    [InlineData(StandbyRole.Switching)]
    [InlineData(StandbyRole.Promoting)]
    [InlineData(StandbyRole.Verifying)]
    public void The_next_coordinator_finishes_a_switchover(StandbyRole role) =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await east.FillAsync(0, 5);
                await west.FollowAsync(east);
                var started = await west.ExecuteAsync(new() { Command = StandbyCommand.Switchover });
                while (west.Image.Standby.Role != role)
                    await west.Delay(TimeSpan.FromMilliseconds(1));
                west.Kill(1);

                Assert.Empty((await west.AwaitPromotionAsync(started, node: 2)).Problems);
                Assert.Equal(ValuesOf(0, 5), await west.ReadAsync());
                Assert.Null(west.Image.FindTopic(SystemTopic.SyncPoints.Name));
            },
            count: 3
        );

    /// <summary>Node 1 coordinates the promotion, the groups and their state. Another node leads the AMQP topology.</summary>
    [Fact]
    public void A_topology_leader_with_lagging_metadata_does_not_delete_the_promoted_queues() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                var channel = await east.OpenAmqpAsync(1);
                await channel.FillAsync(await channel.DeclareAsync("jobs"), "copied");
                while (west.ActiveController() == 1)
                {
                    await west.End(1);
                    await west.Begin(1);
                }

                await west.FollowAsync(east);
                var (controller, lagging) = (west.ActiveController(), 5 - west.ActiveController());
                using var kafka = await west.ConnectAsync(1);
                await kafka.MoveAsync(SystemTopic.Offsets.Name, 1);
                await kafka.MoveAsync(SystemTopic.ShareState.Name, 1);
                await kafka.MoveAsync(SystemTopic.AmqpTopology.Name, lagging);
                // Otherwise the topology leader sets this, and catches up while it waits for the controller.
                await kafka.ConfigureTopicAsync(SystemTopic.ShareState.Name, "flush.policy", "group");
                await west.SyncAsync();

                var promotion = west.PromoteAsync();
                while (!promotion.IsCompleted)
                {
                    west.World.Links.Block(west.Machine(controller).Name, west.Machine(lagging).Name);
                    await west.Delay(TimeSpan.FromMilliseconds(100));
                    west.World.Links.OpenAll();
                    await west.Delay(TimeSpan.FromMilliseconds(2));
                }

                await promotion;
                Assert.Equal(["copied"], await (await west.OpenAmqpAsync(1)).DrainAsync("jobs"));
            },
            count: 3,
            ("offsets.topic.num.partitions", "1")
        );

    [Fact]
    public void A_follower_that_misses_the_end_of_a_drill_drops_its_records_later() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await east.FillAsync(0, 5);
                await west.FollowAsync(east);
                await west.PromoteAsync(StandbyCommand.Failover);
                await west.FillAsync(50, 53);
                await west.End(3);
                await east.FillAsync(5, 15);

                Assert.True(
                    (await west.FollowAsync(east)).Topics is [{ CommonOffsets: 5, DiscardedOffsets: 3, LagOffsets: 10, Problem: "" }]
                );
                await west.Begin(3);
                await west.UntilAsync(() => west.LogOf(3).LogEndOffset == 15);
                Assert.Equal(east.LogOf(1).LeaderEpochs.Entries, west.LogOf(3).LeaderEpochs.Entries);
            },
            count: 3
        );

    [Fact]
    public void A_failback_saves_the_messages_of_a_queue_and_removes_stale_offsets_definitions_and_permissions() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                var (channel, kafka) = (await east.OpenAmqpAsync(1), await east.ConnectAsync(1));
                await east.CreatePlainAsync();
                await channel.FillAsync(await channel.DeclareAsync("jobs"), "copied");
                await west.FollowAsync(east);
                await west.PromoteAsync(StandbyCommand.Failover);
                await channel.FillAsync("jobs", "only-in-the-east");
                await channel.BindAsync("jobs", "amq.fanout");
                await channel.DeclareExchangeAsync("stale", "fanout");
                await kafka.CommitAsync("stale", Name, (0, 7));
                await kafka.AddAclsAsync(
                    AclRequests.Allow(AclOperation.Read, Resource.Topic(Name), "revoked"),
                    AclRequests.Allow(AclOperation.Read, Resource.Topic(Name), "admin")
                );

                Assert.Contains(
                    "queues",
                    (await east.FollowAsync(west)).Topics.Single(topic => topic.IsOfQueue).Problem,
                    StringComparison.Ordinal
                );
                await east.PromoteAsync();
                Assert.Contains("only-in-the-east", east.ReadTruncated(), StringComparison.Ordinal);
                Assert.Empty(await kafka.CommittedAsync("stale"));
                Assert.Equal(["User:admin"], east.Image.Acls.ById.Values.Select(acl => acl.Principal));
                channel = await east.OpenAmqpAsync(1);
                await channel.DeclareExchangeAsync("stale", "direct");
                await channel.PublishAsync("amq.fanout", "", "unbound");
                Assert.Equal(["copied"], await channel.DrainAsync("jobs"));
            },
            count: 1,
            AclRequests.Closed,
            ("super.users", "User:ANONYMOUS;User:admin")
        );

    [Theory]
    [InlineData(StandbyCommand.Switchover)]
    [InlineData(StandbyCommand.Failover)]
    public void A_failback_in_the_wrong_direction_is_rejected(StandbyCommand command) =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await west.FollowAsync(east);
                if (command == StandbyCommand.Failover)
                    await east.ExecuteAsync(new() { Command = StandbyCommand.Fence });
                await west.AwaitPromotionAsync(await west.ExecuteAsync(new() { Command = command }));
                await east.ExecuteAsync(new() { Command = StandbyCommand.Unfence });
                await west.FillAsync(0, 3);
                await west.ExpectRejectionAsync(new() { Source = StandbyOperations.AddressOf(east) }, "seems to be the primary");
            }
        );

    [Fact]
    public void A_failback_in_the_wrong_direction_is_rejected_before_the_first_write() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await west.FollowAsync(east);
                await west.PromoteAsync();
                await east.ExecuteAsync(new() { Command = StandbyCommand.Unfence });
                await west.ExpectRejectionAsync(new() { Source = StandbyOperations.AddressOf(east) }, "seems to be the primary");

                await west.ExecuteAsync(new() { Command = StandbyCommand.Fence });
                await west.FollowAsync(east);
            }
        );

    [Fact]
    public void The_fence_of_one_topic_does_not_allow_a_wrong_failback_of_another() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await (await east.ConnectAsync(1)).CreateTopicAsync("other", 1);
                await west.FollowAsync(east);
                await west.PromoteAsync();
                await east.FollowAsync(west, new() { Include = ["other"] });
                await east.PromoteAsync();
                await west.FillAsync(0, 3);

                await west.ExpectRejectionAsync(
                    new() { Source = StandbyOperations.AddressOf(east), Include = ["*"] },
                    $"seems to be the primary for {Name};"
                );
            }
        );

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_forced_failover_is_no_drill_if_the_source_was_down_or_is_fenced(bool wasDown) =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await west.FollowAsync(east);
                if (wasDown)
                    await east.End(1);
                await west.PromoteAsync(StandbyCommand.Failover);
                await (wasDown ? east.Begin(1) : east.ExecuteAsync(new() { Command = StandbyCommand.Fence }));
                await west.FillAsync(0, 3);

                await west.ExpectRejectionAsync(new() { Source = StandbyOperations.AddressOf(east) }, "seems to be the primary");
            }
        );

    [Fact]
    public void Quorum_recoveries_of_the_former_primary_do_not_reverse_the_direction_of_a_failback() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await west.FollowAsync(east);
                var (primary, former) = (west, east);
                foreach (var first in new[] { 0, 3 })
                {
                    await primary.AwaitPromotionAsync(await primary.ExecuteAsync(new() { Command = StandbyCommand.Switchover }));
                    await former.ExecuteAsync(new() { Command = StandbyCommand.Unfence });
                    await primary.FillAsync(first, first + 3);
                    await former.FillAsync(first, first + 1);
                    while (EpochOf(former) <= EpochOf(primary))
                        await RecoverQuorumAsync(former);

                    await primary.ExpectRejectionAsync(new() { Source = StandbyOperations.AddressOf(former) }, "seems to be the primary");
                    await former.FollowAsync(primary);
                    (primary, former) = (former, primary);
                }

                static int EpochOf(TestCluster cluster) => cluster.Image.Topics[Name].Partitions[0].LeaderEpoch.Value;

                static async Task RecoverQuorumAsync(TestCluster cluster)
                {
                    await cluster.End(1);
                    StoppedMetadataLog.Append(cluster.Machine(1), MetadataImageRecords.AfterMetadataLoss(cluster.Image));
                    await cluster.Begin(1);
                }
            }
        );

    [Fact]
    public void A_source_whose_bootstrap_broker_is_down_still_counts_as_running() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await west.FollowAsync(east);
                await east.End(1);
                await west.SyncAsync();
                await west.ExpectRejectionAsync(new() { Command = StandbyCommand.Failover }, "still responds");
                await west.PromoteAsync();
            },
            count: 3
        );

    [Fact]
    public void A_failback_saves_and_replaces_the_queues_that_were_declared_after_the_failover() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await west.FollowAsync(east);
                await west.PromoteAsync(StandbyCommand.Failover);
                var (former, current) = (await east.OpenAmqpAsync(1), await west.OpenAmqpAsync(1));
                await former.FillAsync(await former.DeclareAsync("own"), "first-stray");
                await former.FillAsync(await former.DeclareAsync("both"), "second-stray");
                await current.FillAsync(await current.DeclareAsync("both"), "kept");

                await east.FollowAsync(west);
                await east.PromoteAsync();

                Assert.All(["first-stray", "second-stray"], body => Assert.Contains(body, east.ReadTruncated(), StringComparison.Ordinal));
                var channel = await east.OpenAmqpAsync(1);
                Assert.Equal(["kept"], await channel.DrainAsync("both"));
                Assert.Equal(404, await channel.CountAsync("own").RefusalAsync());
            }
        );

    [Fact]
    public void A_failback_saves_the_lost_records_although_the_source_has_deleted_their_offsets() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await east.FillAsync(0, 10);
                await west.FollowAsync(east);
                await west.PromoteAsync(StandbyCommand.Failover);
                await east.FillAsync(10, 13);
                await west.FillAsync(100, 140);
                _ = west.Node(1).Replicas!.Partitions.Find(Name, 0)!.DeleteBelow(30);

                await east.FollowAsync(west);

                Assert.Contains(ValueOf(12), east.ReadTruncated(), StringComparison.Ordinal);
            }
        );

    [Fact]
    public void A_queue_over_a_topic_resumes_at_the_state_of_the_other_cluster() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                var channel = await east.OpenAmqpAsync(1);
                await channel.FillAsync(await channel.DeclareAsync("view", new() { ["x-topic"] = Name }), "a", "b", "c");
                await west.FollowAsync(east);
                await west.PromoteAsync(StandbyCommand.Failover);
                await channel.DrainAsync("view");
                await (await west.OpenAmqpAsync(1)).GetAsync("view", noAck: true);
                await east.FollowAsync(west);
                await east.PromoteAsync();
                Assert.Equal(["b", "c"], await (await east.OpenAmqpAsync(1)).DrainAsync("view"));
            }
        );

    private static async Task TransactAsync(TestCluster cluster, string value, bool commits)
    {
        using var leader = await cluster.ConnectAsync(cluster.Leader());
        using var coordinator = await cluster.ConnectAsync(await leader.FindTransactionsAsync(value));
        var producer = await coordinator.InitAsync(value);
        await leader.CallAsync(TransactionRequests.Produce(12, producer, Name, Uuid.Zero, value), version: 12);
        if (commits)
            await coordinator.CallAsync(TransactionRequests.End(producer, true), TransactionRequests.EndVersion);
    }
}
