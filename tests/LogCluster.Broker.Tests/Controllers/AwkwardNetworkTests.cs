using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Net;

namespace LogCluster.Broker.Tests.Controllers;

/// <summary>Firewalls, load balancers and name servers cost no healthy broker its place, and no failover its speed.</summary>
public sealed class AwkwardNetworkTests
{
    private const int Broker = 4;

    private static readonly string[] Apart = ["controller", "controller", "controller", "broker"];

    [Theory]
    [InlineData(FirewallAction.Drop, 0)]
    [InlineData(FirewallAction.Drop, 4)]
    [InlineData(FirewallAction.Reject, 0)]
    [InlineData(FirewallAction.Reject, 4)]
    public void A_new_controller_does_not_fence_a_broker_that_it_never_could_dial(FirewallAction action, int pauseSeconds)
    {
        using var cluster = TestCluster.Unstarted(Apart);
        ShieldBrokers(cluster, action);
        StartAll(cluster, Apart.Length);
        Pass(cluster, seconds: 1);
        cluster.Machine(Broker).Pause(TimeSpan.FromSeconds(pauseSeconds));
        cluster.Kill(cluster.ActiveController());
        AssertNeverFenced(cluster, Broker);
    }

    [Theory]
    [InlineData(FirewallAction.Drop, false)]
    [InlineData(FirewallAction.Reject, false)]
    [InlineData(FirewallAction.Reject, true)]
    public void A_new_controller_does_not_fence_a_broker_behind_a_new_firewall(FirewallAction action, bool vanishes)
    {
        using var cluster = new TestCluster(Apart);
        Pass(cluster, seconds: 1);
        ShieldBrokers(cluster, action);
        if (vanishes)
        {
            cluster.Machine(cluster.ActiveController()).Move();
            cluster.Machine(Broker).Pause(TimeSpan.FromSeconds(5));
        }

        cluster.Kill(cluster.ActiveController());
        AssertNeverFenced(cluster, Broker);
    }

    [Fact]
    public void A_controller_that_is_cut_off_for_five_seconds_stays_a_broker()
    {
        using var cluster = TestCluster.Combined(3);
        var former = cluster.ActiveController();
        foreach (var other in Enumerable.Range(1, 3).Where(id => id != former))
            cluster.World.Links.Block($"node{former}", $"node{other}");
        AssertNeverFenced(cluster, former, seconds: 5);
        cluster.World.Links.OpenAll();
        AssertNeverFenced(cluster, former);
    }

    [Fact]
    public void A_broker_that_is_no_voter_and_dies_with_the_controller_is_fenced_within_three_seconds()
    {
        using var cluster = new TestCluster(Apart);
        Pass(cluster, seconds: 1);
        cluster.Kill(cluster.ActiveController());
        cluster.Kill(Broker);
        Pass(cluster, seconds: 3);
        Assert.True(cluster.Image.Brokers[new NodeId(Broker)].IsFenced);
    }

    /// <summary>As a pod that is deleted.</summary>
    [Fact]
    public void A_killed_controller_whose_address_falls_silent_is_fenced_within_three_seconds()
    {
        using var cluster = TestCluster.Combined(3);
        var killed = cluster.ActiveController();
        cluster.Kill(killed);
        cluster.World.Links.Unplug($"node{killed}");
        Pass(cluster, seconds: 3);
        Assert.True(cluster.Image.Brokers[new NodeId(killed)].IsFenced);
    }

    [Fact]
    public void A_cluster_starts_and_fails_over_promptly_while_each_look_up_takes_five_seconds()
    {
        using var cluster = TestCluster.Unstarted(3);
        cluster.World.Names.Delay = TimeSpan.FromSeconds(5);
        for (var id = 1; id <= 3; id++)
            cluster.World.Names.Set($"node{id}", $"node{id}");
        StartAll(cluster, 3);
        Pass(cluster, seconds: 10);
        var killed = cluster.ActiveController();
        cluster.Kill(killed);
        Pass(cluster, seconds: 3);
        Assert.Equal([killed], cluster.Image.Brokers.Values.Where(broker => broker.IsFenced).Select(broker => broker.Id.Value));
    }

    [Fact]
    public void Followers_fetch_promptly_from_a_leader_that_returns_at_a_new_address()
    {
        using var cluster = TestCluster.Combined(3);
        var moved = (cluster.ActiveController() % 3) + 1;
        cluster.Run(() => cluster.CreateReplicatedAsync("before", partitions: 3));
        Pass(cluster, seconds: 1);
        cluster.Machine(moved).Move();
        cluster.Kill(moved);
        cluster.Start(moved);
        AssertPrompt(cluster, moved, async connection =>
        {
            await cluster.CreateReplicatedAsync("after", partitions: 3);
            var led = cluster.Image.Topics["after"].Partitions.Single(partition => partition.Value.Leader.Value == moved).Key;
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("after", Batches.Of("a"), partition: led)).ErrorCode);
        });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_follower_leaves_the_node_to_which_its_leaders_name_has_led_for_a_while(bool isOfQuorum)
    {
        using var cluster = TestCluster.Combined(3);
        var leader = isOfQuorum ? cluster.ActiveController() : (cluster.ActiveController() % 3) + 1;
        var follower = (leader % 3) + 1;
        cluster.Run(() => cluster.CreateReplicatedAsync("t", partitions: 3));
        cluster.Stop(follower);
        cluster.World.Names.Set($"node{leader}", $"node{(follower % 3) + 1}");
        _ = cluster.Begin(follower);
        Pass(cluster, seconds: 4);
        cluster.World.Names.Set($"node{leader}", $"node{leader}");
        Pass(cluster, seconds: 20);
        Assert.All(cluster.Image.Topics["t"].Partitions.Values, partition => Assert.Equal(3, partition.InSyncReplicas.Length));
    }

    [Fact]
    public void A_request_does_not_wait_for_the_old_address_of_the_only_controller()
    {
        using var cluster = new TestCluster(["controller", "broker"]);
        cluster.Run(2, connection => connection.CreateTopicAsync("before"));
        cluster.Machine(1).Move();
        cluster.Kill(1);
        cluster.Start(1);
        AssertPrompt(cluster, 2, connection => connection.CreateTopicAsync("after"));
    }

    [Fact]
    public void A_topic_is_created_promptly_after_a_balancer_has_dropped_the_idle_connection_to_the_controller()
    {
        using var cluster = new TestCluster(["controller", "broker"]);
        cluster.Run(2, connection => connection.CreateTopicAsync("before"));
        Pass(cluster, seconds: 10);
        ((SimulatedNetwork)cluster.Machine(2).Network).DropIdle(TimeSpan.FromSeconds(5));
        AssertPrompt(cluster, 2, connection => connection.CreateTopicAsync("after"));
    }

    [Fact]
    public void A_slow_name_in_the_connection_limits_does_not_hold_up_the_metadata()
    {
        using var cluster = TestCluster.Combined(1);
        cluster.World.Names.Delay = TimeSpan.FromSeconds(10);
        cluster.World.Names.Set("unwelcome", "client");
        var request = new IncrementalAlterConfigsRequest { Resources = [new() { ResourceType = 4, ResourceName = "" }] };
        request.Resources[0].Configs.Add(new() { Name = "max.connections.per.ip.overrides", Value = "unwelcome:0" });
        AssertPrompt(cluster, 1, async connection =>
        {
            Assert.Equal(ErrorCode.None, (await connection.CallAsync(request, version: 1)).Responses[0].ErrorCode);
            await connection.CreateTopicAsync("before");
        });
        Pass(cluster, seconds: 10);
        cluster.Run(1, connection => Assert.ThrowsAnyAsync<Exception>(() => connection.CreateTopicAsync("after")));
        Assert.Contains(cluster.Log, entry => entry.EventId == EventIds.ConnectionRefused);
    }

    private static void ShieldBrokers(TestCluster cluster, FirewallAction action) =>
        cluster.World.Links.Firewall = (_, to) => to.Port == TestCluster.BrokerPort ? action : FirewallAction.Accept;

    private static void StartAll(TestCluster cluster, int count) =>
        cluster.World.RunUntil(Task.WhenAll(Enumerable.Range(1, count).Select(cluster.Begin)), TimeSpan.FromSeconds(15), "The start");

    private static void Pass(TestCluster cluster, int seconds) => cluster.World.RunFor(TimeSpan.FromSeconds(seconds));

    private static void AssertNeverFenced(TestCluster cluster, int id, int seconds = 15)
    {
        var wasFenced = false;
        cluster.Published = image => wasFenced |= image.Brokers[new NodeId(id)].IsFenced;
        Pass(cluster, seconds);
        Assert.False(wasFenced);
    }

    private static void AssertPrompt(TestCluster cluster, int id, Func<TestConnection, Task> calls)
    {
        var startedAt = cluster.World.Now;
        cluster.Run(id, calls);
        Assert.InRange((cluster.World.Now - startedAt).TotalSeconds, 0, 4);
    }
}
