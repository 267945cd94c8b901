using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Net;
using static LogCluster.Broker.Tests.Gateways.GatewayCluster;

namespace LogCluster.Broker.Tests.Gateways;

/// <summary>A broker that is dead or hangs costs only its own partitions, and only retriable errors.</summary>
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

                // This ends when the broker is fenced.
                var lost = await client.ProduceAsync(Topic, Batches.Of("b"), partition: hanging - 1);
                Assert.Equal(ErrorCode.NotEnoughReplicasAfterAppend, lost.ErrorCode);
                await cluster.PassAsync(1);
                Assert.Equal(["a", "a", "a"], (await client.CallAsync(FetchAll(), 12)).Outcomes());
            }
        );

    [Fact]
    public void No_batch_overtakes_a_lost_first_one() =>
        Run(
            async (cluster, client) =>
            {
                var dead = cluster.Bystander();
                cluster.Kill(dead);
                Assert.Equal(ErrorCode.NotEnoughReplicasAfterAppend, (await SendAsync(0)).ErrorCode);
                await cluster.PassAsync(12);
                Assert.Equal(ErrorCode.NotEnoughReplicasAfterAppend, (await SendAsync(1)).ErrorCode);
                Assert.Equal(0, (await SendAsync(0)).BaseOffset);
                Assert.Equal(1, (await SendAsync(1)).BaseOffset);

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
                CutLinksToNode2(cluster);
                using var cut = await cluster.ConnectGatewayAsync();
                const ErrorCode Lost = ErrorCode.CoordinatorNotAvailable;
                Assert.Equal(Lost, (await cut.CallAsync(new ListGroupsRequest(), 4)).ErrorCode);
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
                CutLinksToNode2(cluster);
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

    private static void CutLinksToNode2(TestCluster cluster) =>
        cluster.World.Links.Firewall = (from, to) =>
            (from, to.Host, to.Port) is ("node1", "node2", TestCluster.BrokerPort) ? FirewallAction.Reject : FirewallAction.Accept;
}
