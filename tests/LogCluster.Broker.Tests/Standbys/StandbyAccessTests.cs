using LogCluster.Admin.Moves;
using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Amqp10;
using LogCluster.Broker.Tests.Backups;
using LogCluster.Broker.Tests.RocketMq;
using LogCluster.Broker.Tests.SchemaRegistry;
using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.RocketMq;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Standbys;

public sealed class StandbyAccessTests
{
    [Theory]
    [InlineData(StandbyRole.Following)]
    [InlineData(StandbyRole.Fenced)]
    public void No_protocol_writes_to_a_standby_or_a_fenced_cluster(StandbyRole role) =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                var (channel, cluster) = (await east.OpenAmqpAsync(1), role == StandbyRole.Fenced ? east : west);
                await channel.FillAsync(await channel.DeclareAsync("jobs"), "a");
                await (await east.ConnectAsync(1)).RegisterAsync(1, "s", "'int'");
                await (role == StandbyRole.Fenced ? east.ExecuteAsync(new() { Command = StandbyCommand.Fence }) : west.FollowAsync(east));
                var before = LogEnds();

                using var kafka = await cluster.ConnectAsync(1);
                Assert.Equal(ErrorCode.NotLeaderOrFollower, (await kafka.ProduceAsync(Name, Batches.Of("x"))).ErrorCode);
                Assert.Equal(
                    ErrorCode.PolicyViolation,
                    (await kafka.CallAsync(Requests.CreateTopic("new", 1), Requests.CreateTopicsVersion)).Topics[0].ErrorCode
                );
                Assert.DoesNotContain(
                    "\"id\"",
                    await kafka.AskAsync("POST /subjects/u/versions", RegistryCalls.Body("'long'")),
                    StringComparison.Ordinal
                );
                Assert.Equal(320, await cluster.OpenAmqpAsync(1).RefusalAsync());
                await Assert.ThrowsAnyAsync<Exception>(async () => await (await cluster.OpenAmqp10Async(1)).SenderAsync("jobs"));
                using var rocket = await cluster.OpenRocketMqAsync(1);
                await Assert.ThrowsAnyAsync<Exception>(() => rocket.SendAsync(Name, "x"));
                await Assert.ThrowsAnyAsync<Exception>(() => rocket.SendAsync(Name, "x", "DELAY=1"));
                Assert.Equal(before, LogEnds());

                if (role == StandbyRole.Following)
                    return;
                Assert.Equal(320, await channel.DeclareAsync("other").RefusalAsync());
                await east.ExecuteAsync(new() { Command = StandbyCommand.Unfence });
                await east.FillAsync(0, 1);
                Assert.Equal(["a"], await (await east.OpenAmqpAsync(1)).DrainAsync("jobs"));

                long[] LogEnds() =>
                    [
                        .. cluster
                            .Node(1)
                            .Replicas!.Partitions.All.Where(one => !SystemTopic.IsInternalName(one.TopicPartition.Topic))
                            .Select(one => one.Log.LogEndOffset),
                    ];
            },
            count: 1,
            RegistryCalls.On,
            RocketMqClient.Listener
        );

    [Fact]
    public void Clients_can_neither_change_nor_read_the_state_of_a_standby() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await west.FollowAsync(east, new() { Exclude = ["local"] });
                using var kafka = await west.ConnectAsync(1);
                kafka.ClientId = "admin-1";
                var deleted = await kafka.CallAsync(
                    new DeleteTopicsRequest { TopicNames = [Name, SystemTopic.SyncPoints.Name] },
                    version: 5
                );
                Assert.All(deleted.Responses, one => Assert.Equal(ErrorCode.PolicyViolation, one.ErrorCode));
                Assert.Equal(ErrorCode.PolicyViolation, await west.AlterAsync(ConfigResource.Topic(Name), ("cleanup.policy", "compact")));
                foreach (var key in (string[])["logcluster.standby.state", "logcluster.standby.source.credentials"])
                    Assert.Equal(ErrorCode.InvalidConfig, await west.AlterAsync(ConfigResource.AllBrokers, (key, "AAAA")));
                Assert.Equal(ErrorCode.InvalidConfig, await east.AlterAsync(ConfigResource.Topic(Name), ("standby.copy", "forged")));
                Assert.Equal(ErrorCode.InvalidConfig, await east.AlterAsync(ConfigResource.Topic(Name), ("standby.deferred", "true")));
                var points = Requests.Fetch(12, SystemTopic.SyncPoints.Name, Uuid.Zero, 0);
                Assert.Equal(ErrorCode.NotLeaderOrFollower, (await kafka.CallAsync(points, version: 12)).Only().ErrorCode);
                await kafka.FindCoordinatorAsync("g");
                var offsets = new OffsetFetchRequest
                {
                    GroupId = "g",
                    Topics = [new() { Name = "not-copied-yet", PartitionIndexes = [0] }],
                };
                Assert.Equal(ErrorCode.CoordinatorLoadInProgress, (await kafka.CallAsync(offsets, version: 6)).ErrorCode);
                Assert.Equal(
                    ErrorCode.UnstableOffsetCommit,
                    (await kafka.CallAsync(offsets, version: 7)).Topics[0].Partitions[0].ErrorCode
                );

                await kafka.CreateTopicAsync("local");
                await west.ExecuteAsync(new() { Command = StandbyCommand.Stop });
                Assert.Equal([SystemTopic.Offsets.Name, "local"], west.Image.Topics.Keys);
            }
        );

    [Fact]
    public void Replica_tools_see_the_hidden_topics_and_can_move_them() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await east.FillAsync(0, 10);
                await west.FollowAsync(east);
                using var admin = west.OpenAdmin(1);
                Assert.DoesNotContain(Name, (await admin.Cluster.DescribeAsync(null)).Topics.Keys, StringComparer.Ordinal);
                var (layout, _) = await LayoutReader.ReadAsync(admin);
                Assert.Equal(
                    [SystemTopic.SyncPoints.Name, Name],
                    layout.Partitions.Select(one => one.Id.Topic).Order(StringComparer.Ordinal)
                );

                await admin.Reassignments.ReassignAsync(layout.Partitions.Select(one => (one.Id, (IReadOnlyList<int>?)[2, 3])));
                await east.FillAsync(10, 10);
                await west.SyncAsync();
                Assert.Empty(west.Node(1).Replicas!.Partitions.All);
                await west.PromoteAsync();
                Assert.Equal(
                    east.Node(2).Replicas!.Partitions.Find(Name, 0)!.Log.LogEndOffset,
                    west.Node(2).Replicas!.Partitions.Find(Name, 0)!.Log.LogEndOffset
                );
            },
            count: 3
        );

    [Fact]
    public void A_mistake_in_start_is_explained_and_changes_nothing() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                var source = StandbyOperations.AddressOf(east);
                await east.CreatePlainAsync();
                await west.CreatePlainAsync();
                await (await west.ConnectAsync(1)).InitAsync("early");
                var before = west.Image;
                await west.ExpectRejectionAsync(new() { Source = "nowhere" }, "HOST:PORT");
                await west.ExpectRejectionAsync(new() { Source = "node1:1" }, "check the address");
                await west.ExpectRejectionAsync(new() { Source = StandbyOperations.AddressOf(west) }, "another cluster");
                await west.ExpectRejectionAsync(new() { Source = source, Force = true }, "share no history with the source: t");
                await west.ExpectRejectionAsync(new() { Source = source, Exclude = [Name] }, "producer ids");
                await west.ExpectRejectionAsync(
                    new() { Source = source, Properties = [new() { Name = "ssl.keystore.location", Value = "/etc/key" }] },
                    "no files"
                );
                await west.ExpectRejectionAsync(new() { Source = source, Include = ["typo*"] }, "typo* selects no topic");
                using var kafka = await east.ConnectAsync(1);
                await kafka.AddAclsAsync(AclRequests.Allow(AclOperation.Read, Resource.Topic(Name), "other"));
                await west.ExpectRejectionAsync(new() { Source = source }, "lacks READ on t");
                await kafka.AddAclsAsync(AclRequests.Allow(AclOperation.Alter, Resource.Cluster, "other"));
                await west.ExpectRejectionAsync(new() { Source = source }, "lacks ALTER on the cluster");
                Assert.Equal(
                    (before.Topics, before.Configs, before.NextProducerId),
                    (west.Image.Topics, west.Image.Configs, west.Image.NextProducerId)
                );
            },
            count: 1,
            AclRequests.Open
        );

    [Fact]
    public void A_denied_topic_is_reported_and_does_not_prevent_a_forced_change_of_options() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await west.FollowAsync(east);
                await (await east.ConnectAsync(1)).AddAclsAsync(AclRequests.Allow(AclOperation.Write, Resource.Topic(Name)));
                await east.FillAsync(0, 1);
                var request = new StandbyRequest { Source = StandbyOperations.AddressOf(east), LagMs = 5_000 };
                await west.ExpectRejectionAsync(request, "lacks READ on t");
                request.Force = true;
                await west.ExecuteAsync(request);
                await west.Delay(TimeSpan.FromSeconds(20));

                var report = await west.DescribeStandbyAsync();
                Assert.Equal((5_000, false), (report.State.LagMs, report.IsReady));
                Assert.Contains("READ", report.Topics.Single().Problem, StringComparison.Ordinal);
            },
            count: 1,
            AclRequests.Open
        );

    [Fact]
    public void A_standby_with_other_broker_settings_inherits_limits_and_reports_what_it_could_not_serve()
    {
        using var east = BackedUpCluster.WithBackup(
            1,
            [("logcluster.backup.url", ""), ("message.max.bytes", "5000000"), .. AclRequests.Open]
        );
        using var west = east.Peer(1, ("authorizer.class.name", ""), ("amqp.listeners", ""), ("message.max.bytes", "1000000"));
        east.Run(async () =>
        {
            await east.CreatePlainAsync();
            await west.FollowAsync(east);
            Assert.Equal("5000000", west.Image.ConfigsOf(ConfigResource.Topic(Name))["max.message.bytes"]);
            await (await east.OpenAmqpAsync(1)).DeclareAsync("jobs");
            await (await east.ConnectAsync(1)).AddAclsAsync(AclRequests.Allow(AclOperation.Read, Resource.Topic("secret"), "other"));
            await west.Delay(TimeSpan.FromSeconds(10));

            Assert.Contains("amqp.listeners", Assert.Single((await west.DescribeStandbyAsync()).Notes), StringComparison.Ordinal);
            await west.ExpectRejectionAsync(new() { Command = StandbyCommand.Switchover }, "has ACLs");
            Assert.Contains("has ACLs", (await west.TryPromoteAsync(StandbyCommand.Failover)).Problems[0], StringComparison.Ordinal);
        });
    }

    [Fact]
    public void A_source_that_an_earlier_switchover_has_fenced_is_not_followed() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await west.FollowAsync(east);
                await west.PromoteAsync();
                await west.ExpectRejectionAsync(new() { Source = StandbyOperations.AddressOf(east) }, "lacks the latest writes");
            }
        );

    [Fact]
    public void User_credentials_are_not_sent_over_a_plaintext_network() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                east.Standby = new();
                await east.End(1);
                await east.Begin(1);
                await ModelKinds.All["user"].Create(new(east, await east.ConnectAsync(1), "alice", Size: 1));
                await west.ExpectRejectionAsync(new() { Source = StandbyOperations.AddressOf(east) }, "TLS");
                await west.FollowAsync(east, new() { WithUsers = 0 });
            }
        );
}
