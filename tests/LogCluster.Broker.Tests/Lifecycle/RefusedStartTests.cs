using LogCluster.Broker.Tests.Support;
using LogCluster.Metadata.Configuration;
using LogCluster.Simulation;
using LogCluster.Simulation.Clusters;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Disk;
using Microsoft.Extensions.Logging.Abstractions;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary>Directories on which a node must not start: one sentence says what is wrong and what to do, and nothing is changed.</summary>
public sealed class RefusedStartTests
{
    /// <summary>Long before initial.broker.registration.timeout.ms.</summary>
    private static readonly TimeSpan AtOnce = TimeSpan.FromSeconds(10);

    private static readonly NodeConfig Config = NodeConfig.Of([("log.dirs", "/data")]);

    private readonly SimulatedWorld _world = new(seed: 3);
    private readonly SimulatedNode _machine;

    public RefusedStartTests() => _machine = _world.AddNode("broker");

    private BrokerNode NewNode() => NewNode(Config, _machine);

    private static BrokerNode NewNode(NodeConfig config, SimulatedNode machine) =>
        new(config, machine.Disk, machine.Network, machine.Time, machine.Random, NullLoggerFactory.Instance);

    private string Refused()
    {
        var failure = Assert.ThrowsAny<Exception>(() =>
            _world.RunUntil(_machine.Run(() => NewNode().StartAsync("/")), AtOnce, "The start")
        );
        Assert.True(failure is IOException or InvalidDataException, failure.ToString());
        return failure.Message;
    }

    [Fact]
    public void A_log_directory_that_is_a_file_is_rejected_by_name()
    {
        _machine.Disk.ReplaceText("/data", "");
        Assert.StartsWith("/data is a file, but it must be a directory.", Refused(), StringComparison.Ordinal);
    }

    [Fact]
    public void A_log_directory_of_another_user_is_rejected_by_name()
    {
        _machine.Disk.CreateDirectory("/data");
        _machine.Disk.Faults.Unreadable = path => path.StartsWith("/data/", StringComparison.Ordinal);
        Assert.Contains("/data/.lock: permission denied", Refused(), StringComparison.Ordinal);
    }

    [Fact]
    public void Data_without_meta_properties_is_only_formatted_on_command()
    {
        var node = NewNode();
        Run(() => node.StartAsync("/"));
        var clusterId = MetaProperties.Read(_machine.Disk, "/data")!.ClusterId;
        Run(node.StopAsync);
        _machine.Disk.DeleteFile("/data/meta.properties");
        Assert.Contains("its meta.properties is missing", Refused(), StringComparison.Ordinal);
        Assert.False(_machine.Disk.FileExists("/data/meta.properties"));
        DirectoryFormatter.Format(Config, _machine.Disk, new Random(1), "/", new FormatRequest(clusterId));
        node = NewNode();
        Run(() => node.StartAsync("/"));
        Run(node.StopAsync);
    }

    [Fact]
    public void A_broker_that_no_controller_registers_stops_in_time()
    {
        using var cluster = TestCluster.Unstarted(3, ("initial.broker.registration.timeout.ms", "5000"));
        var failure = Assert.Throws<InvalidDataException>(() => cluster.World.RunUntil(cluster.Begin(1), AtOnce, "The start"));
        Assert.StartsWith("No controller registered this broker within 5000 ms", failure.Message, StringComparison.Ordinal);
    }

    private void Run(Func<Task> step) => _world.RunUntil(_machine.Run(step), TimeSpan.FromMinutes(1), "The step");

    /// <summary>A node that never heard of a leader learns it from the quorum, any other from its registration.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_node_of_another_cluster_stops_at_once_and_the_cluster_is_unaffected(bool isNew)
    {
        using var cluster = TestCluster.Combined(3);
        cluster.Stop(3);
        var machine = cluster.Machine(3);
        var meta = MetaProperties.Read(machine.Disk, "/data")!;
        if (isNew)
            machine.Disk.DeleteDirectory("/data/__cluster_metadata-0");
        (meta with { ClusterId = "another-cluster" }).Write(machine.Disk, "/data");
        var config = ClusterNodes.Config(
            3,
            ClusterNodes.BothRoles,
            ClusterNodes.Voters([.. Enumerable.Repeat(ClusterNodes.BothRoles, 3)]),
            [("logcluster.cluster.id", "another-cluster")]
        );
        var failure = Assert.Throws<InvalidDataException>(() =>
            cluster.World.RunUntil(machine.Run(() => NewNode(config, machine).StartAsync("/")), AtOnce, "The start")
        );
        Assert.StartsWith(
            "This node's log directories belong to cluster another-cluster, but its controllers belong to another.",
            failure.Message,
            StringComparison.Ordinal
        );
        cluster.Run(1, async connection => await connection.CreateTopicAsync("t"));
        // After a restart the others hear of a wrong cluster id from one controller only.
        cluster.Stop(2);
        cluster.Start(2);
    }
}
