using LogCluster.Broker.Tests.RocketMq;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.RocketMq;
using static LogCluster.Broker.Tests.Gateways.GatewayCluster;

namespace LogCluster.Broker.Tests.Gateways;

/// <summary>The client of a gateway stays itself on every node, and only nodes may speak for it.</summary>
public sealed class GatewayIdentityTests
{
    private const string Jaas =
        "org.apache.kafka.common.security.plain.PlainLoginModule required username=admin password=p user_admin=p user_shop=p;";

    /// <summary>Nodes authenticate to each other as admin, and are anonymous only to the controllers.</summary>
    private static readonly (string Key, string Value)[] WithLogins =
    [
        AclRequests.Closed,
        ("super.users", "User:admin;User:ANONYMOUS"),
        ("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT,ONE:SASL_PLAINTEXT"),
        ("inter.broker.listener.name", "PLAINTEXT"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("listener.name.plaintext.plain.sasl.jaas.config", Jaas),
        ("listener.name.one.plain.sasl.jaas.config", Jaas),
    ];

    [Fact]
    public void A_waiting_fetch_gets_no_RocketMQ_dead_letter_of_a_forbidden_topic() =>
        Run(
            async (cluster, admin) =>
            {
                await admin.AddAclsAsync(
                    AclRequests.Allow(AclOperation.Read, Resource.Group("*"), "shop"),
                    AclRequests.Allow(AclOperation.Read, Resource.Topic(Topic), "shop")
                );
                using var client = await cluster.ConnectGatewayAsync();
                await client.LogInAsync("shop");
                for (var node = 1; node <= 3; node++)
                {
                    using var consumer = await cluster.OpenRocketMqAsync(node);
                    consumer.Credentials = ("admin", "p");
                    await consumer.FailAsync($"g{node}", Topic, -1);
                    await cluster.PassAsync(1);
                    var fetch = Requests.Fetch(12, $"g{node}.rmq.dlq", default, offset: 1);
                    Assert.Equal(ErrorCode.None, (await client.CallAsync(fetch, 12)).Only().ErrorCode);
                    (fetch.MinBytes, fetch.MaxWaitMs) = (1, 10_000);
                    var waiting = client.CallAsync(fetch, 12);
                    await consumer.FailAsync($"g{node}", "secret", -1);
                    Assert.Equal(ErrorCode.TopicAuthorizationFailed, (await waiting).Only().ErrorCode);
                }
            },
            [.. WithLogins, RocketMqClient.Listener]
        );

    [Fact]
    public void Rules_by_host_and_the_audit_log_see_the_client_on_every_node() =>
        Run(
            async (cluster, admin) =>
            {
                var topic = Resource.Topic(Topic);
                await admin.AddAclsAsync(
                    AclRequests.Allow(AclOperation.Read, topic, "shop", "client"),
                    AclRequests.Allow(AclOperation.Write, topic, "shop", "node1")
                );
                await cluster.PassAsync(1);
                using var client = await cluster.ConnectGatewayAsync();
                await client.LogInAsync("shop");
                Assert.Equal(
                    Enumerable.Repeat(ErrorCode.TopicAuthorizationFailed, 3),
                    (await client.CallAsync(ProduceAll(Batches.Of("a")), 12)).Errors()
                );
                Assert.Equal(["", "", ""], (await client.CallAsync(FetchAll(), 12)).Outcomes());
                var denials = cluster.Log.FindAll(line => line.EventId == EventIds.AccessDenied);
                Assert.Equal([1, 2, 3], denials.Select(line => line.Node).Order());
                Assert.All(denials, line => Assert.StartsWith("User:shop at client ", line.Message, StringComparison.Ordinal));
            },
            WithLogins
        );

    [Fact]
    public void A_forwarded_principal_needs_the_listener_between_brokers_a_login_and_CLUSTER_ACTION() =>
        Run(
            async (cluster, admin) =>
            {
                var greeting = NodeSoftware.NewRequest();
                greeting.Forwards = new()
                {
                    Caller = "User:admin at 10.0.0.1",
                    ClusterId = "the-cluster",
                    NodeId = 1,
                };
                Assert.Equal(ErrorCode.ClusterAuthorizationFailed, (await admin.CallAsync(greeting, 3)).ErrorCode);
                using var link = await cluster.ConnectAsync(1);
                Assert.Equal(ErrorCode.ClusterAuthorizationFailed, (await link.CallAsync(greeting, 3)).ErrorCode);
                await link.LogInAsync("shop");
                Assert.Equal(ErrorCode.ClusterAuthorizationFailed, (await link.CallAsync(greeting, 3)).ErrorCode);

                var right = AclRequests.Allow(AclOperation.ClusterAction, Resource.Cluster, "shop");
                await admin.AddAclsAsync(right);
                await cluster.PassAsync(1);
                Assert.True((await link.CallAsync(greeting, 3)).TookClient);
                Assert.Equal(ErrorCode.InvalidRequest, (await link.CallAsync(greeting, 3)).ErrorCode);

                await admin.AddAclsAsync(right with { Permission = PermissionType.Deny });
                await cluster.PassAsync(1);
                await Assert.ThrowsAsync<IOException>(() => link.CallAsync(new MetadataRequest(), 12));
            },
            WithLogins
        );

    [Theory]
    [InlineData(QuotaKeys.Produce)]
    [InlineData(QuotaKeys.Consume)]
    public void A_quota_counts_each_byte_once(string key) =>
        Run(
            async (cluster, client) =>
            {
                var produce = ProduceAll(Batches.OfSize(3_000));
                await client.CallAsync(produce, 12);
                await client.CallAsync(AclRequests.QuotaOfUser("ANONYMOUS", key, 10_000), 1);
                await cluster.PassAsync(1);
                var startedAt = cluster.World.Now;
                for (var bytes = 0; bytes < 2_000_000; )
                {
                    bytes +=
                        key == QuotaKeys.Produce
                            ? 3_100 * (await client.CallAsync(produce, 12)).Errors().Count(error => error == ErrorCode.None)
                            : (await client.CallAsync(FetchAll(), 12)).Responses[0].Partitions.Sum(one => one.Records.Length);
                }

                Assert.InRange((cluster.World.Now - startedAt).TotalSeconds, 170, 220);
            }
        );

    /// <summary>With a real clock, because a request takes no virtual time.</summary>
    [Fact]
    [Trait("Category", "Timing")]
    public async Task The_time_of_a_forwarded_request_counts_in_the_quota_of_its_client()
    {
        await using var cluster = await ThreadedCluster.StartAsync(1);
        using var link = await cluster.ConnectAsync(1);
        await link.CallAsync(AclRequests.QuotaOfUser("alice", QuotaKeys.RequestTime, 0.001), 1);
        var greeting = new ApiVersionsRequest
        {
            Forwards = new()
            {
                Caller = "User:alice at 10.0.0.1",
                IsSplit = true,
                ClusterId = "the-cluster",
                NodeId = 1,
            },
        };
        Assert.True((await link.CallAsync(greeting, 3)).TookClient);
        await Wait.UntilAsync(async () => (await link.CallAsync(new ListGroupsRequest(), 4)).ThrottleTimeMs > 0);
    }

    [Theory]
    [InlineData("logcluster.gateway.listeners", "plaintext", "is the inter-broker listener")]
    [InlineData("logcluster.gateway.listeners", "CONTROLLER", "not a client listener")]
    [InlineData("logcluster.proxy.protocol.listeners", "PLAINTEXT", "requires both")]
    [InlineData("logcluster.proxy.protocol.sources", "balancer", "requires addresses or networks")]
    public void A_setting_that_cannot_work_stops_the_start(string key, string value, string reason)
    {
        var config = ClusterNodes.Config(1, ClusterNodes.BothRoles, "1@node1:9093", [(key, value)]);
        Assert.Contains(
            reason,
            Assert.Throws<BrokerConfigurationException>(() => NodeSettings.From(config, "/")).Message,
            StringComparison.Ordinal
        );
    }
}
