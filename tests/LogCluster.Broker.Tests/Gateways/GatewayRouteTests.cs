using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.KafkaApi.Gateway;
using LogCluster.Metadata.Images;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using static LogCluster.Broker.Tests.Gateways.GatewayCluster;

namespace LogCluster.Broker.Tests.Gateways;

/// <summary>A gateway shows one broker, splits requests, and joins their responses.</summary>
public sealed class GatewayRouteTests
{
    private const int One = GatewaySettings.BrokerId;

    [Fact]
    public void Each_API_of_a_broker_has_a_route() =>
        Run(
            async (_, client) =>
            {
                var offered = (await client.CallAsync(new ApiVersionsRequest(), 0)).ApiKeys.Select(api => (ApiKey)api.ApiKey);
                Assert.Equal(offered.Order(), GatewayProtocol.RoutedApis.Order());
            }
        );

    [Fact]
    public void One_broker_leads_and_coordinates_everything_but_other_listeners_stay_as_they_are() =>
        Run(
            async (cluster, client) =>
            {
                var metadata = await client.CallAsync(new MetadataRequest { Topics = null }, 12);
                Assert.Equal([(One, "balancer", 1234)], metadata.Brokers.Select(one => (one.NodeId, one.Host, one.Port)));
                Assert.Equal(One, metadata.ControllerId);
                Assert.All(metadata.Topics[0].Partitions, one => Assert.Equal((One, 3), (one.LeaderId, one.ReplicaNodes.Count)));
                var found = await client.CallAsync(new FindCoordinatorRequest { Key = "g" }, 2);
                Assert.Equal((One, "balancer"), (found.NodeId, found.Host));
                var versions = NodeSoftware.NewRequest();
                (versions.ClusterId, versions.NodeId) = (metadata.ClusterId, One);
                Assert.Equal(ErrorCode.None, (await client.CallAsync(versions, 5)).ErrorCode);
                client.ClientId = "shop,address=laptop:19092,-producer-1";
                var broker = Assert.Single((await client.CallAsync(new DescribeClusterRequest(), 1)).Brokers);
                Assert.Equal((One, "laptop", 19092), (broker.BrokerId, broker.Host, broker.Port));
                Assert.Equal(2, (await cluster.DescribeAsync(1, Topic, partition: 1)).LeaderId);
            },
            ("advertised.listeners", "PLAINTEXT://node{id}:9092,ONE://balancer:1234")
        );

    [Theory]
    [InlineData(0)]
    [InlineData(-1)]
    public void Pipelined_batches_keep_their_order_in_each_partition(short acks) =>
        Run(
            async (cluster, client) =>
            {
                for (var i = 0; i < 5; i++)
                    await client.SendAsync(ProduceAll(Batches.Idempotent(7, 0, i, $"{i}"), acks), 12, expectsAnswer: acks != 0);
                for (var i = 0; i < 5 && acks != 0; i++)
                    Assert.Equal(new ErrorCode[3], (await client.ReceiveAsync<ProduceResponse>()).Errors());
                await cluster.PassAsync(1);
                for (short version = 4; version <= 12; version++)
                    Assert.Equal(["01234", "01234", "01234"], (await client.CallAsync(FetchAll(), version)).Outcomes());
            }
        );

    [Theory]
    [InlineData(0)]
    [InlineData(2)]
    public void A_fetch_waits_until_any_broker_has_a_record(int partition) =>
        Run(
            async (cluster, client) =>
            {
                var fetch = client.CallAsync(FetchAll(waitMs: 20_000), 12);
                await cluster.PassAsync(5);
                Assert.False(fetch.IsCompleted);
                using var producer = await cluster.ConnectGatewayAsync(2);
                await producer.ProduceAsync(Topic, Batches.Of("a"), partition: partition);
                await cluster.PassAsync(0.2);
                Assert.True(fetch.IsCompleted);
                Assert.Equal("a", string.Concat((await fetch).Outcomes()));
            }
        );

    [Fact]
    public void The_limit_of_bytes_bounds_the_sum_and_the_brokers_take_turns() =>
        Run(
            async (_, client) =>
            {
                await client.CallAsync(ProduceAll(Batches.OfSize(1_000)), 12);
                var served = new List<int>();
                for (var i = 0; i < 3; i++)
                {
                    var partitions = (await client.CallAsync(FetchAll(bytesMax: 1_500), 12)).Responses[0].Partitions;
                    served.Add(Assert.Single(partitions, one => one.Records.Length > 0).PartitionIndex);
                }

                Assert.Equal([0, 1, 2], served.Order());
            }
        );

    [Fact]
    public void Groups_and_transactions_of_all_coordinators_are_served_and_listed_once() =>
        Run(
            async (cluster, client) =>
            {
                List<string> names = [.. "abcdef".Select(letter => $"{letter}")];
                await client.FindCoordinatorAsync("a");
                await client.FindTransactionsAsync("a");
                await cluster.PassAsync(2);
                foreach (var name in names)
                {
                    await client.JoinAloneAsync(name);
                    await client.InitAsync(name);
                }

                var groups = (await client.CallAsync(new DescribeGroupsRequest { Groups = names }, 5)).Groups;
                Assert.Equal(Enumerable.Repeat("/client", 6), groups.Select(group => Assert.Single(group.Members).ClientHost));
                Assert.Equivalent(
                    names,
                    (await client.CallAsync(new ListGroupsRequest(), 4)).Groups.Select(one => one.GroupId),
                    strict: true
                );
                var listed = (await client.CallAsync(new ListTransactionsRequest(), 0)).TransactionStates;
                Assert.Equivalent(names, listed.Select(one => one.TransactionalId), strict: true);
            }
        );

    [Fact]
    public void The_one_broker_shows_the_settings_of_the_gateway_and_changes_none() =>
        Run(
            async (_, client) =>
            {
                foreach (var (name, id) in new[] { ($"{One}", "1"), ("3", "3") })
                {
                    var read = new DescribeConfigsRequest
                    {
                        Resources =
                        [
                            new()
                            {
                                ResourceType = ConfigResource.BrokerType,
                                ResourceName = name,
                                ConfigurationKeys = ["node.id"],
                            },
                        ],
                    };
                    var result = Assert.Single((await client.CallAsync(read, 4)).Results);
                    Assert.Equal((name, id), (result.ResourceName, result.Configs[0].Value));
                }

                var change = new IncrementalAlterConfigsRequest
                {
                    Resources = [new() { ResourceType = ConfigResource.BrokerType, ResourceName = $"{One}" }],
                };
                Assert.Equal(ErrorCode.InvalidRequest, Assert.Single((await client.CallAsync(change, 1)).Responses).ErrorCode);
                var directories = (await client.CallAsync(new DescribeLogDirsRequest { Topics = null }, 4)).Results;
                Assert.Equal(["1:", "2:", "3:"], directories.Select(one => one.LogDir[..2]));
            }
        );

    [Fact]
    public void A_tool_sees_the_true_nodes_and_reaches_the_one_that_it_names() =>
        Run(
            async (cluster, _) =>
            {
                using var tool = await cluster.ConnectGatewayAsync();
                var versions = NodeSoftware.NewRequest();
                (versions.WantsNodes, versions.WantedNode) = (true, 3);
                Assert.True((await tool.CallAsync(versions, 3)).IsGateway);
                var brokers = (await tool.CallAsync(new MetadataRequest(), 12)).Brokers;
                Assert.Equal([(1, "node1"), (2, "node1"), (3, "node1")], brokers.Select(one => (one.NodeId, one.Host)));
                Assert.Equal(
                    [ErrorCode.NotLeaderOrFollower, ErrorCode.NotLeaderOrFollower, ErrorCode.None],
                    (await tool.CallAsync(ProduceAll(Batches.Of("a")), 12)).Errors()
                );
                cluster.Kill(3);
                await Assert.ThrowsAsync<IOException>(() => tool.CallAsync(new MetadataRequest(), 12));
            }
        );

    [Fact]
    public void More_stranded_clients_than_a_node_remembers_do_not_hide_each_other() =>
        Run(
            async (cluster, client) =>
            {
                for (var round = 0; round < 4; round++)
                {
                    for (var id = 0; id < 300; id++)
                    {
                        client.ClientId = $"client-{id}";
                        await client.CallAsync(new MetadataRequest { Topics = [] }, 12);
                    }

                    await cluster.PassAsync(4);
                }

                Assert.Contains(cluster.Log, line => line.EventId == EventIds.ClientStranded);
            },
            ("advertised.listeners", "PLAINTEXT://node{id}:9092,ONE://nowhere:9095")
        );

    [Theory]
    [InlineData(9092, false)]
    [InlineData(9095, false)]
    [InlineData(9095, true)]
    public void A_client_that_only_asks_for_metadata_is_reported_with_the_address_that_it_got(int port, bool comesBack) =>
        Run(
            async (cluster, _) =>
            {
                using var client = await cluster.ConnectAsync(1, port);
                for (var i = 0; i < 5; i++)
                {
                    await client.CallAsync(new MetadataRequest { Topics = [new() { Name = Topic }] }, 12);
                    if (comesBack)
                        await client.CallAsync(FetchAll(), 12);
                    await cluster.PassAsync(5);
                }

                client.ClientId = "logctl";
                var stranded = (await new TestRpc(client).CallAsync(RpcCalls.ListStrandedClients, new())).Response!.Clients;
                Assert.Equal(comesBack ? [] : [$"nowhere:{port}"], stranded.Select(one => one.GivenAddress));
                Assert.Equal(stranded.Count, cluster.Log.Count(line => line.EventId == EventIds.ClientStranded));
            },
            ("advertised.listeners", $"PLAINTEXT://{(port == 9092 ? "nowhere" : "node{id}")}:9092,ONE://nowhere:9095")
        );
}
