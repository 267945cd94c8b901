using LogCluster.Broker.Tests.Support;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Controllers;
using LogCluster.Simulation;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Net;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>Network partitions with the default timeouts. Clients reach every node throughout.</summary>
public sealed class AmqpPartitionTests
{
    private static readonly int[] Brokers = [2, 3, 4];

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void An_isolated_node_blocks_publishers_and_then_closes_and_rejects_connections(int node)
    {
        using var cluster = AmqpNodes.Three();
        int[] others = [(node % 3) + 1, ((node + 1) % 3) + 1];
        cluster.RunAmqp(node, async worker =>
        {
            await worker.ConsumeAsync(await worker.DeclareAsync("jobs"));
            var (publisher, survivor) = (await cluster.OpenAmqpAsync(node), await cluster.OpenAmqpAsync(others[0]));
            var start = cluster.World.Now;
            await PartitionAsync(cluster, [node], others);
            await cluster.Delay(TimeSpan.FromSeconds(7));
            var confirm = publisher.PublishAsync("", "jobs", "unconfirmed");
            Assert.Equal("connection.blocked", (await publisher.Client.Control.NextAsync(TimeSpan.FromSeconds(3)))?.Name);
            Assert.Equal(320, await worker.NextAsync().RefusalAsync());
            Assert.Equal(320, await confirm.RefusalAsync());
            Assert.Equal(320, await cluster.OpenAmqpAsync(node).RefusalAsync());

            var resumed = await cluster.OpenAmqpAsync(others[1]);
            await resumed.ConsumeAsync("jobs");
            await survivor.FillAsync("jobs", "next");
            Assert.Equal("next", (await resumed.NextAsync())["body"]);
            Assert.InRange((cluster.World.Now - start).TotalSeconds, 9, 20);

            cluster.World.Links.OpenAll();
            await cluster.Delay(TimeSpan.FromSeconds(10));
            await (await cluster.OpenAmqpAsync(node)).FillAsync("jobs", "healed");
        });
    }

    [Fact]
    public void A_controller_outage_closes_no_connection()
    {
        using var cluster = WithDedicatedController();
        cluster.RunAmqp(2, async first =>
        {
            await first.ConsumeAsync(await first.DeclareAsync("jobs"));
            AmqpChannel[] channels = [first, await cluster.OpenAmqpAsync(3), await cluster.OpenAmqpAsync(4)];
            foreach (var channel in channels)
                await channel.FillAsync("jobs", "before");
            await PartitionAsync(cluster, [1], Brokers);
            await cluster.Delay(TimeSpan.FromMinutes(1));
            foreach (var channel in channels)
                await channel.FillAsync("jobs", "during");
            Assert.All(channels, channel => Assert.Empty(channel.Client.Control.Pushes));
        });
    }

    /// <param name="keptFollowers">The number of followers that the deposed leader still reaches.</param>
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    public void A_deposed_topology_leader_does_not_route_with_stale_bindings(int keptFollowers)
    {
        // The new leader must be able to bind without a follower.
        using var cluster = WithDedicatedController(("min.insync.replicas", "1"));
        cluster.RunAmqp(2, async admin =>
        {
            await admin.DeclareAsync("jobs");
            var (leader, followers) = (Leader(), Brokers.Where(id => id != Leader()).ToArray());
            var (deposed, majority) = (await cluster.OpenAmqpAsync(leader), await cluster.OpenAmqpAsync(followers[0]));
            await (
                keptFollowers switch
                {
                    0 => PartitionAsync(cluster, [leader], [1, .. followers]),
                    1 => PartitionAsync(cluster, [leader, followers[1]], [1, followers[0]]),
                    _ => PartitionAsync(cluster, [leader], [1]),
                }
            );
            while (Leader() == leader)
                await cluster.Delay(TimeSpan.FromMilliseconds(50));
            await majority.BindAsync("jobs", "amq.fanout");
            var confirm = deposed.PublishAsync("amq.fanout", "", "order", mandatory: true);
            foreach (var follower in followers)
                cluster.World.Links.Open(ClusterNodes.NameOf(follower), ClusterNodes.NameOf(leader));
            await Task.WhenAny(confirm, cluster.Delay(TimeSpan.FromSeconds(5)));
            Assert.Empty(deposed.Pushes);
        });

        int Leader() => cluster.Image.Topics[SystemTopic.AmqpTopology.Name].Partitions[0].Leader.Value;
    }

    /// <summary>A connection reset gets a broker fenced within a second, while it still holds or grants leases.</summary>
    [Theory]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    public void A_node_behind_a_rejecting_firewall_does_not_route_with_stale_bindings(int node)
    {
        using var cluster = WithDedicatedController();
        var name = ClusterNodes.NameOf(node);
        cluster.RunAmqp(Brokers.First(id => id != node), async majority =>
        {
            await majority.DeclareAsync("jobs");
            await cluster.Delay(TimeSpan.FromSeconds(2));
            cluster.World.Links.Firewall = (from, to) =>
                from != "client" && (from == name) != (to.Host == name) ? FirewallAction.Reject : FirewallAction.Accept;
            cluster.Machine(node).SimulatedNetwork.BreakAll();
            var isolated = await cluster.OpenAmqpAsync(node);

            await majority.BindAsync("jobs", "amq.fanout");
            var confirm = isolated.PublishAsync("amq.fanout", "", "order");
            await cluster.Delay(TimeSpan.FromSeconds(1));

            Assert.False(confirm.IsCompleted);
        });
    }

    [Fact]
    public void A_delayed_heartbeat_response_does_not_renew_the_fencing_gate()
    {
        var world = new SimulatedWorld(seed: 1);
        var time = world.AddNode("broker").Time;
        var (gate, sentAt) = (new FencingGate(time, TimeSpan.FromSeconds(4)), time.GetTimestamp());
        world.RunFor(TimeSpan.FromSeconds(10));
        gate.Confirm(sentAt);
        Assert.True(gate.IsInDoubt);
        gate.Confirm(time.GetTimestamp());
        Assert.False(gate.IsInDoubt);
    }

    private static TestCluster WithDedicatedController(params (string Key, string Value)[] config)
    {
        var cluster = TestCluster.Unstarted(["controller", "broker", "broker", "broker"], config);
        cluster.Overrides = id => id == 1 ? [] : [AmqpNodes.Listener];
        cluster.World.RunUntil(Task.WhenAll(Enumerable.Range(1, 4).Select(cluster.Begin)), TimeSpan.FromMinutes(1), "The start");
        return cluster;
    }

    /// <summary>Blocks the direction towards the minority first, so that a fetch of each follower is held back.</summary>
    private static async Task PartitionAsync(TestCluster cluster, int[] minority, int[] majority)
    {
        var links = (
            from one in minority
            from other in majority
            select (In: ClusterNodes.NameOf(one), Out: ClusterNodes.NameOf(other))
        ).ToList();
        links.ForEach(link => cluster.World.Links.Block(link.Out, link.In));
        await cluster.Delay(TimeSpan.FromMilliseconds(600));
        links.ForEach(link => cluster.World.Links.Block(link.In, link.Out));
    }
}
