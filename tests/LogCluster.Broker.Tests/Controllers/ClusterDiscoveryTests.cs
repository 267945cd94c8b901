using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.Controllers;

/// <summary>New nodes create a cluster or join one, without being formatted.</summary>
public sealed class ClusterDiscoveryTests
{
    [Fact]
    public void New_controllers_create_one_cluster_and_all_of_them_vote()
    {
        using var cluster = BlankNodes.Create(3);
        cluster.StartAll();
        cluster.WaitForVoters(1, 2, 3);
        Assert.Equal(1, Assert.Single(cluster.Log, entry => entry.EventId == EventIds.ClusterCreated).Node);
    }

    [Fact]
    public void No_cluster_is_created_while_a_controller_is_silent()
    {
        using var cluster = BlankNodes.Create(3);
        var first = Task.WhenAll(cluster.Begin(1), cluster.Begin(2));
        cluster.Run(() => cluster.Delay(TimeSpan.FromMinutes(5)));
        Assert.False(first.IsCompleted);
        Assert.Contains(cluster.Log, entry =>
            entry.EventId == EventIds.ClusterAwaited && entry.Message.Contains("node3:9093 did not respond", StringComparison.Ordinal)
        );
        cluster.Start(3);
        cluster.Run(() => first);
        cluster.WaitForVoters(1, 2, 3);
    }

    /// <summary>The one that created the cluster must not create another when it comes back before the others.</summary>
    [Fact]
    public void A_controller_with_an_empty_disk_joins_the_cluster_that_it_had_created()
    {
        using var cluster = BlankNodes.Create(3);
        cluster.StartAll();
        cluster.WaitForVoters(1, 2, 3);
        cluster.Run(2, connection => connection.CreateTopicAsync("kept"));
        for (var id = 1; id <= 3; id++)
            cluster.Kill(id);
        cluster.Machine(1).Disk.DeleteDirectory("/data");
        var wiped = cluster.Begin(1);
        cluster.Run(() => cluster.Delay(TimeSpan.FromMinutes(1)));
        Assert.False(wiped.IsCompleted);
        var others = Task.WhenAll(cluster.Begin(2), cluster.Begin(3));
        cluster.Run(() => Task.WhenAll(wiped, others));
        cluster.WaitForVoters(1, 2, 3);
        cluster.Run(1, async connection =>
            Assert.Equal(
                ["kept"],
                (await connection.CallAsync(new MetadataRequest { Topics = null }, 12)).Topics.Select(topic => topic.Name)
            )
        );
        Assert.Single(cluster.Log, entry => entry.EventId == EventIds.ClusterCreated);
    }

    [Fact]
    public void A_second_machine_with_the_id_of_a_live_voter_replaces_nobody()
    {
        using var cluster = BlankNodes.Create(4, ("controller.quorum.bootstrap.servers", "node1:9093,node2:9093,node3:9093"));
        cluster.StartAll();
        cluster.WaitForVoters(1, 2, 3);
        var before = cluster.DescribeVoters();
        cluster.Overrides = id => id == 4 ? [("node.id", "3")] : [];
        _ = cluster.Begin(4);
        for (var i = 0; i < 100; i++)
        {
            cluster.Run(() => cluster.Delay(TimeSpan.FromMilliseconds(200)));
            Assert.Equal(before, cluster.DescribeVoters());
        }

        Assert.Contains("Another machine runs", cluster.Node(4).Failed.Exception?.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_removed_voter_joins_again_only_at_its_next_start(bool isRunning)
    {
        using var cluster = BlankNodes.Create(3);
        cluster.StartAll();
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(5)));
        var remove = new RemoveRaftVoterRequest
        {
            ClusterId = null,
            VoterId = 3,
            VoterDirectoryId = cluster.DescribeVoters()[3],
        };
        if (!isRunning)
            cluster.Kill(3);
        cluster.Run(1, async connection => Assert.Equal(ErrorCode.None, (await connection.CallAsync(remove, 0)).ErrorCode));
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(30)));
        Assert.Equal([1, 2], cluster.DescribeVoters().Keys);

        cluster.Kill(3);
        cluster.Start(3);
        cluster.WaitForVoters(1, 2, 3);
    }

    [Fact]
    public void The_controller_with_the_lowest_id_creates_the_cluster()
    {
        ControllerResponse[] blank = [New(2), New(1), New(3)];
        Assert.Equal(new DiscoveredCluster(ClusterId: null), ClusterDiscovery.Decide(blank, new NodeId(1)).Found);
        Assert.Equal(
            "Node 1 is creating the cluster, which this node will then join.",
            ClusterDiscovery.Decide(blank, new NodeId(2)).WaitReason
        );
        Assert.Null(ClusterDiscovery.Decide(blank, NodeId.None).Found);
    }

    /// <summary>Its disk may have been replaced, and the list may lack the controllers that still have the data.</summary>
    [Fact]
    public void A_node_that_finds_only_itself_creates_nothing()
    {
        Assert.Contains("List all controllers", ClusterDiscovery.Decide([New(1)], new NodeId(1)).WaitReason, StringComparison.Ordinal);
        Assert.Contains("List all controllers", ClusterDiscovery.Decide([New(1)], NodeId.None).WaitReason, StringComparison.Ordinal);
    }

    [Fact]
    public void Nodes_whose_listeners_name_no_host_find_each_other_by_the_names_of_their_machines()
    {
        using var cluster = BlankNodes.Create(3, ("listeners", "PLAINTEXT://:9092,CONTROLLER://0.0.0.0:9093"));
        cluster.StartAll();
        cluster.WaitForVoters(1, 2, 3);
        cluster.Run(async () =>
        {
            using var leader = await cluster.ConnectAsync(await cluster.CreateReplicatedAsync("t", 1, ("min.insync.replicas", "3")));
            Assert.Equal(ErrorCode.None, (await leader.ProduceAsync("t", Batches.Of("a"))).ErrorCode);
            var brokers = (await leader.CallAsync(new MetadataRequest { Topics = [] }, 12)).Brokers;
            Assert.Equal(["node1", "node2", "node3"], brokers.Select(broker => broker.Host));
        });
    }

    [Fact]
    public void A_new_cluster_can_lose_its_first_node_as_soon_as_any_node_is_ready()
    {
        using var cluster = BlankNodes.Create(3);
        Task[] starts = [cluster.Begin(1), cluster.Begin(2), cluster.Begin(3)];
        cluster.World.RunUntil(Task.WhenAny(starts), TimeSpan.FromSeconds(2), "The first start");
        cluster.Kill(1);
        cluster.Run(() => Task.WhenAll(starts[1..]));
        cluster.Run(2, connection => connection.CreateTopicAsync("t"));
    }

    [Theory]
    [InlineData("broker,controller", "PLAINTEXT://:9092,CONTROLLER://localhost:9093")]
    [InlineData("controller", "CONTROLLER://localhost:9093")]
    public void A_node_that_names_only_itself_as_localhost_creates_a_cluster_that_others_could_join(string roles, string listeners)
    {
        using var cluster = BlankNodes.Create(
            1,
            ("process.roles", roles),
            ("listeners", listeners),
            ("controller.quorum.bootstrap.servers", "localhost:9093")
        );
        cluster.Start(1);
        Assert.True(cluster.Node(1).IsActiveController);
    }

    [Fact]
    public void A_cluster_is_joined_even_if_other_controllers_are_silent() =>
        Assert.Equal(new DiscoveredCluster("a"), ClusterDiscovery.Decide([New(1), Silent(2), Member(3, "a")], new NodeId(1)).Found);

    [Fact]
    public void Controllers_of_two_clusters_stop_the_start()
    {
        var fault = Assert.Throws<InvalidDataException>(() => ClusterDiscovery.Decide([Member(1, "a"), Member(2, "b")], new NodeId(3)));
        Assert.Contains("node1:9093 belongs to a, and node2:9093 to b", fault.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Two_controllers_with_one_id_create_nothing()
    {
        var (found, reason) = ClusterDiscovery.Decide([New(1), New(1) with { Server = new PeerAddress("other", 9093) }], new NodeId(1));
        Assert.Null(found);
        Assert.Equal("node1:9093 and other:9093 both have the node.id 1. Each node requires a unique id.", reason);
    }

    private static ControllerResponse New(int id) => new(new PeerAddress($"node{id}", 9093), "", new NodeId(id));

    private static ControllerResponse Silent(int id) => new(new PeerAddress($"node{id}", 9093), null, NodeId.None);

    private static ControllerResponse Member(int id, string clusterId) => new(new PeerAddress($"node{id}", 9093), clusterId, NodeId.None);
}
