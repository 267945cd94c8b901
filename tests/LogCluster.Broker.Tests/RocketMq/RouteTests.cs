using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.RocketMq.Wire;
using LogCluster.Simulation.RocketMq;
using static LogCluster.Simulation.RocketMq.RocketMqClient;

namespace LogCluster.Broker.Tests.RocketMq;

public sealed class RouteTests : IDisposable
{
    private readonly TestCluster _cluster = TestCluster.Combined(
        3,
        Listener,
        ("rocketmq.broker.listeners", "PLAINTEXT://:10911"),
        ("default.replication.factor", "3")
    );

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void All_nodes_name_the_same_broker_with_its_replicas_and_aliases_and_replace_a_dead_one()
    {
        var route = RouteAt(1);
        var (a, b, c) = (route[0][^3], route[0][^2], route[0][^1]);
        Assert.Equal("123", string.Concat(route[0][^3..].Order()));
        Assert.Equal([$"broker-a 6 {a}{b}{c}", $"broker-a-1 2 {b}", $"broker-a-2 2 {c}"], route);
        Assert.Equal([route, route], [RouteAt(2), RouteAt(3)]);
        Assert.Equal([route[0]], RouteAt(2, "%RETRY%g"));

        _cluster.Kill(a - '0');
        Assert.All([b, c], node => Assert.Equal([$"broker-a 6 {b}{c}", $"broker-a-1 2 {c}", $"broker-a-2 2 {b}"], RouteAt(node - '0')));
        _cluster.Start(a - '0');
        Assert.Equal(route, RouteAt(a - '0'));
    }

    [Fact]
    public void A_commit_that_an_isolated_node_has_delayed_does_not_rewind_a_later_one() =>
        _cluster.Run(async () =>
        {
            using var first = await _cluster.OpenRocketMqAsync(1);
            await first.SendAsync("t", "m");
            await first.CommitAsync("g", "t", 0);
            var shards = _cluster.Image.FindTopic("__consumer_offsets")!.Partitions;
            var coordinator = shards[KeyPartitioner.PartitionOf("g", shards.Count)].Leader.Value;
            var isolated = (coordinator % 3) + 1;
            using var former = await _cluster.OpenRocketMqAsync(isolated, "former");
            using var next = await _cluster.OpenRocketMqAsync(coordinator, "next");
            await former.CommitAsync("g", "t", 1);

            _cluster.World.Links.Block($"node{isolated}", $"node{coordinator}");
            var delayed = former.CallAsync(RequestCode.CommitOffset, "consumerGroup=g topic=t queueId=0 commitOffset=10");
            await _cluster.Delay(TimeSpan.FromSeconds(4));
            var later = next.CommitAsync("g", "t", 500);
            await _cluster.Delay(TimeSpan.FromSeconds(0.5));
            _cluster.World.Links.OpenAll();

            await Task.WhenAll(later, delayed.ExpectAsync(ResponseCode.Unavailable));
            Assert.Equal(500, await next.CommittedAsync("g", "t"));
        });

    [Fact]
    public void A_route_has_the_configured_cluster_name_and_address()
    {
        using var broker = new TestBroker(Listener, ("rocketmq.cluster.name", "shop"), ("rocketmq.advertised.address", "balancer:80"));
        broker.RunRocketMq(async client =>
        {
            var route = JsonOf(await client.CallAsync(RequestCode.GetRoute, "topic=shop"))["brokerDatas"]![0]!;
            Assert.Equal("shop balancer:80", $"{route["cluster"]} {route["brokerAddrs"]!["0"]}");
        });
    }

    [Fact]
    public void A_stopping_node_leaves_the_routes_and_serves_its_clients_until_they_have_refreshed_theirs()
    {
        RocketMqClient? client = null;
        _cluster.Run(async () => await (client = await _cluster.OpenRocketMqAsync(3)).SendAsync("t", "before"));
        var stopping = _cluster.End(3);
        Assert.DoesNotContain(RouteAt(3).Concat(RouteAt(1)), broker => broker.Contains('3', StringComparison.Ordinal));
        _cluster.Run(() => client!.SendAsync("t", "after 30 s"));
        _cluster.World.RunUntil(stopping, TimeSpan.FromSeconds(15), "the shutdown");
    }

    /// <summary>Returns the name, permissions and node ids of each broker in a route, 15 seconds from now.</summary>
    private List<string> RouteAt(int node, string topic = "TBW102")
    {
        List<string> brokers = [];
        _cluster.Run(async () =>
        {
            await _cluster.Delay(TimeSpan.FromSeconds(15));
            using var client = await _cluster.OpenRocketMqAsync(node);
            var route = JsonOf(await client.CallAsync(RequestCode.GetRoute, $"topic={topic}"));
            foreach (var (broker, queues) in route["brokerDatas"]!.AsArray().Zip(route["queueDatas"]!.AsArray()))
            {
                var nodes = broker!["brokerAddrs"]!.AsObject().Select(address => $"{address.Value}".Split(":10911")[0][^1]);
                brokers.Add($"{queues!["brokerName"]} {queues["perm"]} {string.Concat(nodes)}");
            }
        });
        return brokers;
    }
}
