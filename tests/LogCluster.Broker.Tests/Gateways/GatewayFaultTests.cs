using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Net;
using static LogCluster.Broker.Tests.Gateways.GatewayCluster;

namespace LogCluster.Broker.Tests.Gateways;

/// <summary>A broker that is dead or hangs costs only its own partitions, and only retriable errors.</summary>
[Trait("Category", "Slow")]
public sealed class GatewayFaultTests
{
    [Fact]
    public void A_hanging_broker_delays_one_fetch_and_its_records_come_from_the_next_leader() =>
        Run(
            async (cluster, client) =>
            {
                await client.CallAsync(ProduceAll(Batches.Of("a")), 12);
                var hanging = cluster.Bystander();
                cluster.Machine(hanging).Pause(TimeSpan.FromMinutes(1));
                string[] expected = [.. Enumerable.Range(1, 3).Select(id => id == hanging ? "NotLeaderOrFollower" : "a")];
                var startedAt = cluster.World.Now;
                for (var i = 0; i < 5; i++)
                    Assert.Equal(expected, (await client.CallAsync(FetchAll(waitMs: 500), 12)).Outcomes());
                Assert.InRange((cluster.World.Now - startedAt).TotalSeconds, 1, 2);

                var lost = await client.ProduceAsync(Topic, Batches.Of("b"), partition: hanging - 1);
                Assert.Equal(ErrorCode.NotEnoughReplicasAfterAppend, lost.ErrorCode);
                await cluster.PassAsync(8);
                Assert.Equal(["a", "a", "a"], (await client.CallAsync(FetchAll(), 12)).Outcomes());
            }
        );

    [Fact]
    public void A_consumer_without_sessions_gets_no_error_for_a_lost_broker() =>
        Run(
            async (cluster, client) =>
            {
                await client.CallAsync(ProduceAll(Batches.Of("a")), 12);
                cluster.Kill(cluster.Bystander());
                var fetch = FetchAll();
                fetch.SessionEpoch = -1;
                Assert.Equal(["a", "a"], (await client.CallAsync(fetch, 11)).Outcomes());
            }
        );

    [Fact]
    public void A_leader_that_waits_for_a_hanging_follower_is_not_given_up() =>
        Run(
            async (cluster, client) =>
            {
                var (hanging, startedAt) = (cluster.Bystander(), cluster.World.Now);
                cluster.Machine(hanging).Pause(TimeSpan.FromSeconds(6));
                var produce = ProduceAll(Batches.Of("a"));
                produce.TopicData[0].PartitionData.RemoveAt(hanging - 1);
                Assert.Equal(new ErrorCode[2], (await client.CallAsync(produce, 12)).Errors());
                Assert.InRange((cluster.World.Now - startedAt).TotalSeconds, 5, 7);
            }
        );

    [Fact]
    public void A_request_to_a_coordinator_outlasts_its_pause() =>
        Run(
            async (cluster, client) =>
            {
                await client.CallAsync(FetchAll(), 12);
                cluster.Machine(cluster.Bystander()).Pause(TimeSpan.FromSeconds(6));
                await client.SendAsync(ProduceAll(Batches.Of("a"), acks: 1), 12);
                await client.SendAsync(new ListTransactionsRequest(), 0);
                await client.ReceiveAsync<ProduceResponse>();
                Assert.Equal(ErrorCode.None, (await client.ReceiveAsync<ListTransactionsResponse>()).ErrorCode);
            }
        );

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public void No_batch_overtakes_a_lost_one(int lost) =>
        Run(
            async (cluster, client) =>
            {
                var dead = cluster.Bystander();
                for (var sequence = 0; sequence < lost; sequence++)
                    Assert.Equal(sequence, (await SendAsync(sequence)).BaseOffset);
                cluster.Kill(dead);
                Assert.Equal(ErrorCode.NotEnoughReplicasAfterAppend, (await SendAsync(lost)).ErrorCode);
                await cluster.PassAsync(12);

                for (var sequence = lost + 1; sequence < lost + 5; sequence++)
                    Assert.Equal(ErrorCode.NotEnoughReplicasAfterAppend, (await SendAsync(sequence)).ErrorCode);
                for (var sequence = lost; sequence < lost + 5; sequence++)
                    Assert.Equal(sequence, (await SendAsync(sequence)).BaseOffset);

                Task<ProduceResponse.PartitionProduceResponse> SendAsync(int sequence) =>
                    client.ProduceAsync(Topic, Batches.Idempotent(7, 0, sequence, "a"), partition: dead - 1);
            }
        );

    [Fact]
    public void A_lost_broker_leaves_no_list_short_and_no_offset_unknown_in_any_version() =>
        Run(
            async (cluster, client) =>
            {
                await client.FindCoordinatorAsync("a");
                await cluster.PassAsync(2);
                var offsets = cluster.Image.Topics["__consumer_offsets"].Partitions;
                var group = "abcdef"
                    .Select(letter => $"{letter}")
                    .First(name => offsets[KeyPartitioner.PartitionOf(name, 6)].Leader.Value == 2);
                cluster.CutGatewayFrom(2);
                using var cut = await cluster.ConnectGatewayAsync();
                const ErrorCode Lost = ErrorCode.CoordinatorNotAvailable;
                Assert.Equal(Lost, (await cut.CallAsync(new ListGroupsRequest(), 4)).ErrorCode);
                Assert.Equal(ErrorCode.CoordinatorLoadInProgress, (await cut.CallAsync(new ListTransactionsRequest(), 0)).ErrorCode);
                for (short version = 1; version <= 9; version++)
                {
                    OffsetFetchRequest request =
                        version < 8
                            ? new() { GroupId = group, Topics = [new() { Name = Topic, PartitionIndexes = [0] }] }
                            : new() { Groups = [new() { GroupId = group }] };
                    var response = await cut.CallAsync(request, version);
                    Assert.Equal(Lost, version < 8 ? response.Topics[0].Partitions[0].ErrorCode : response.Groups[0].ErrorCode);
                    Assert.Equal(Lost, (await cut.CallAsync(GroupRequests.Join(group), version)).ErrorCode);
                    var ends = new ListOffsetsRequest
                    {
                        ReplicaId = -1,
                        Topics =
                        [
                            new()
                            {
                                Name = Topic,
                                Partitions = [new() { PartitionIndex = 1, Timestamp = -1 }, new() { PartitionIndex = 2, Timestamp = -1 }],
                            },
                        ],
                    };
                    var partitions = Assert.Single((await cut.CallAsync(ends, version)).Topics).Partitions;
                    Assert.Equal([ErrorCode.NotLeaderOrFollower, ErrorCode.None], partitions.Select(one => one.ErrorCode));
                }
            }
        );

    [Fact]
    public void A_gateway_that_stays_cut_off_sends_its_client_back_to_the_balancer() =>
        Run(
            async (cluster, client) =>
            {
                cluster.CutGatewayFrom(2);
                var startedAt = cluster.World.Now;
                await Assert.ThrowsAsync<IOException>(async () =>
                {
                    while (true)
                        await client.CallAsync(FetchAll(waitMs: 500), 12);
                });
                Assert.InRange((cluster.World.Now - startedAt).TotalSeconds, 14, 17);
                Assert.Contains(cluster.Log, line => line.EventId == EventIds.GatewayCutOff);
            }
        );

    [Fact]
    public void Links_end_with_their_client_and_do_not_count_for_the_address_of_the_gateway() =>
        Run(
            async (cluster, _) =>
            {
                for (var i = 0; i < 50; i++)
                {
                    using var client = await cluster.ConnectGatewayAsync();
                    Assert.Equal(["", "", ""], (await client.CallAsync(FetchAll(), 12)).Outcomes());
                    await client.SendAsync(FetchAll(waitMs: 600_000), 12);
                    await cluster.PassAsync(0.2);
                }

                for (var i = 0; i < 6; i++)
                {
                    var staying = await cluster.ConnectGatewayAsync();
                    Assert.Equal(["", "", ""], (await staying.CallAsync(FetchAll(), 12)).Outcomes());
                }
            },
            ("max.connections", "30"),
            ("max.connections.per.ip.overrides", "node1:4")
        );

    [Fact]
    public void Each_client_within_max_connections_reaches_all_leaders() =>
        Run(
            async (cluster, _) =>
            {
                for (var i = 0; i < 25; i++)
                    Assert.Equal(["", "", ""], (await (await cluster.ConnectGatewayAsync()).CallAsync(FetchAll(), 12)).Outcomes());
            },
            ("max.connections", "40")
        );

    [Fact]
    public void A_burst_of_links_passes_the_limit_for_the_address_of_the_gateway() =>
        Run(
            async (cluster, _) =>
            {
                var clients = await Task.WhenAll(Enumerable.Range(0, 30).Select(_ => cluster.ConnectGatewayAsync()));
                var responses = await Task.WhenAll(clients.Select(client => client.CallAsync(FetchAll(), 12)));
                Assert.All(responses, response => Assert.Equal(["", "", ""], response.Outcomes()));
            },
            ("max.connections.per.ip.overrides", "node1:4")
        );

    [Fact]
    public void A_refused_batch_without_acknowledgement_costs_no_later_one() =>
        Run(
            async (cluster, client) =>
            {
                foreach (var batch in new[] { Batches.Of("a"), Batches.OfSize(20_000), Batches.Of("b") })
                {
                    var request = ProduceAll(batch, acks: 0);
                    request.TopicData[0].PartitionData.RemoveAt(0);
                    await client.SendAsync(request, 12);
                }

                await cluster.PassAsync(2);
                using var reader = await cluster.ConnectGatewayAsync();
                Assert.Equal(["", "ab", "ab"], (await reader.CallAsync(FetchAll(), 12)).Outcomes());
            },
            ("message.max.bytes", "10000")
        );

    [Fact]
    public void No_broker_starves_when_the_client_rotates_its_partitions() =>
        Run(
            async (_, client) =>
            {
                await client.CallAsync(ProduceAll(Batches.Of("a")), 12);
                var served = new HashSet<int>();
                for (var first = 0; first < 2; first++)
                {
                    var fetch = FetchAll(bytesMax: 1);
                    fetch.Topics = [Requests.Topic(12, Topic, Uuid.Zero, (first, 0), (1 - first, 0))];
                    served.Add(Array.IndexOf((await client.CallAsync(fetch, 12)).Outcomes(), "a"));
                }

                Assert.Equal([0, 1], served.Order());
            }
        );

    [Fact]
    public void A_group_is_described_while_another_coordinator_partition_is_offline() =>
        Run(
            async (cluster, client) =>
            {
                await client.CallAsync(new FindCoordinatorRequest { Key = "g" }, 1);
                cluster.Kill(cluster.Bystander());
                await cluster.PassAsync(5);
                var join = new ConsumerGroupHeartbeatRequest
                {
                    GroupId = "g",
                    MemberId = "m",
                    RebalanceTimeoutMs = 60_000,
                    SubscribedTopicNames = ["t"],
                    TopicPartitions = [],
                };
                for (var i = 0; (await client.CallAsync(join, 1)).ErrorCode != ErrorCode.None; i++)
                    join.GroupId = $"g{i}";

                using var admin = cluster.OpenAdmin(cluster.ActiveController(), ClusterNodes.GatewayPort);
                Assert.Equal("m", Assert.Single((await admin.Groups.DescribeAsync(join.GroupId)).Members).MemberId);
            },
            ("offsets.topic.replication.factor", "1")
        );

    [Fact]
    public void The_admin_library_lists_a_group_while_its_coordinator_moves() =>
        Run(
            async (cluster, client) =>
            {
                await client.CallAsync(new FindCoordinatorRequest { Key = "g" }, 1);
                await cluster.PassAsync(2);
                await client.CommitAsync("g", Topic, (0, 0));
                cluster.World.Links.Quality = new LinkQuality(1, 20, LossPercent: 0);
                using var admin = cluster.OpenAdmin(1);
                var moving = MoveLeaderAsync(cluster, "__consumer_offsets");
                while (!moving.IsCompleted)
                    Assert.Single(await admin.Groups.ListAsync());
                await moving;
            },
            ("offsets.topic.num.partitions", "1")
        );

    [Theory]
    [InlineData("__consumer_offsets")]
    [InlineData("__transaction_state")]
    public void A_successful_listing_is_complete_while_coordinators_move(string topic) =>
        Run(
            async (cluster, client) =>
            {
                await client.CallAsync(new FindCoordinatorRequest { Key = "g" }, 1);
                await client.CallAsync(new FindCoordinatorRequest { Key = "id", KeyType = 1 }, 1);
                await cluster.PassAsync(2);
                await client.CommitAsync("g", Topic, (0, 0));
                await client.CallAsync(new InitProducerIdRequest { TransactionalId = "id", TransactionTimeoutMs = 60_000 }, 1);
                cluster.World.Links.Quality = new LinkQuality(1, 20, LossPercent: 0);

                var (moving, counts) = (MoveLeaderAsync(cluster, topic), new List<int>());
                while (!moving.IsCompleted)
                {
                    if (await client.CallAsync(new ListGroupsRequest(), 0) is { ErrorCode: ErrorCode.None } groups)
                        counts.Add(groups.Groups.Count);
                    if (await client.CallAsync(new ListTransactionsRequest(), 0) is { ErrorCode: ErrorCode.None } transactions)
                        counts.Add(transactions.TransactionStates.Count);
                }

                await moving;
                Assert.Equal([1], counts.Distinct());
            },
            ("offsets.topic.num.partitions", "1"),
            ("transaction.state.log.num.partitions", "1")
        );

    private static async Task MoveLeaderAsync(TestCluster cluster, string topic)
    {
        using var admin = await cluster.ConnectAsync(1);
        for (var round = 0; round < 60; round++)
        {
            List<int> replicas = [.. Enumerable.Range(round, 3).Select(index => 1 + (index % 3))];
            var move = new AlterPartitionReassignmentsRequest
            {
                TimeoutMs = 5_000,
                Topics = [new() { Name = topic, Partitions = [new() { PartitionIndex = 0, Replicas = replicas }] }],
            };
            await admin.CallAsync(move, 0);
            await admin.CallAsync(new ElectLeadersRequest { TopicPartitions = null, TimeoutMs = 5_000 }, 2);
            await cluster.PassAsync(0.3);
        }
    }

    [Fact]
    public void Listings_fail_while_a_coordinator_partition_is_offline() =>
        Run(
            async (cluster, client) =>
            {
                await client.CallAsync(new FindCoordinatorRequest { Key = "g" }, 1);
                await client.CallAsync(new FindCoordinatorRequest { Key = "id", KeyType = 1 }, 1);
                cluster.Kill(cluster.Bystander());
                await cluster.PassAsync(5);
                Assert.Equal(ErrorCode.CoordinatorNotAvailable, (await client.CallAsync(new ListGroupsRequest(), 4)).ErrorCode);
                Assert.Equal(ErrorCode.CoordinatorLoadInProgress, (await client.CallAsync(new ListTransactionsRequest(), 0)).ErrorCode);
            },
            ("offsets.topic.replication.factor", "1"),
            ("transaction.state.log.replication.factor", "1")
        );
}
