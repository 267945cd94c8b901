using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Node.Controllers;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Disk;

namespace LogCluster.Broker.Tests.Controllers;

/// <summary>Machine 3 has a copy of the disk of broker 2. The controller has a longer session timeout than the brokers assume.</summary>
public sealed class ClonedNodeTests : IDisposable
{
    private const string Marker = "/data/duplicate-node";

    private readonly TestCluster _cluster = TestCluster.Unstarted(["controller", "broker", "broker"]);

    public ClonedNodeTests()
    {
        _cluster.Overrides = id => id == 1 ? [("broker.session.timeout.ms", "30000")] : [("node.id", "2")];
        _cluster.Start(1);
        _cluster.Start(2);
        _cluster.Stop(2);
        Copy(_cluster.Machine(2).Disk, _cluster.Machine(3).Disk, "/data");
        _cluster.Start(2);
    }

    private string RegisteredHost => _cluster.Image.Brokers[new(2)].Endpoints[0].Host;

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void A_clone_refuses_to_start_until_an_operator_deletes_the_marker()
    {
        AssertRefused(_cluster.Begin(3));
        _cluster.Machine(3).Crash(powerLoss: true);
        _cluster.Stop(2);
        AssertRefused(_cluster.Begin(3));
        Assert.Equal("node2", RegisteredHost);

        _cluster.Kill(3);
        _cluster.Machine(3).Disk.DeleteFile(Marker);
        _cluster.Start(3);
        Assert.Equal("node3", RegisteredHost);
    }

    [Fact]
    public void A_moved_node_starts_although_a_paused_controller_extends_the_old_session()
    {
        _cluster.World.Links.Unplug("node2");
        _cluster.Overrides = _ => [("node.id", "2"), ("initial.broker.registration.timeout.ms", "120000")];
        var start = _cluster.Begin(3);
        _cluster.World.RunFor(TimeSpan.FromSeconds(25));
        _cluster.Machine(1).Pause(TimeSpan.FromSeconds(10));
        _cluster.World.RunUntil(start, TimeSpan.FromMinutes(1), "The start");
        Assert.Equal("node3", RegisteredHost);
    }

    [Fact]
    public void A_node_that_was_replaced_during_a_pause_terminates()
    {
        _cluster.Machine(2).Pause(TimeSpan.FromSeconds(35));
        _cluster.Start(3);
        AssertRefused(_cluster.Node(2).Failed);
        Assert.True(_cluster.Machine(2).Disk.FileExists(Marker));
    }

    [Fact]
    public void Without_heartbeat_ages_only_lasting_rejections_by_one_controller_count()
    {
        var machine = _cluster.Machine(3);
        var guard = new DuplicateNodeGuard(new(2), machine.Disk, "/data", TimeSpan.FromSeconds(9), machine.Time);
        RejectAfter(0, epoch: 1);
        RejectAfter(45, epoch: 1);
        RejectAfter(10, epoch: 2);
        Assert.Throws<InvalidDataException>(() => RejectAfter(51, epoch: 2));

        void RejectAfter(int seconds, int epoch)
        {
            _cluster.World.RunFor(TimeSpan.FromSeconds(seconds));
            guard.OnResponse(new() { ErrorCode = ErrorCode.DuplicateBrokerRegistration }, machine.Time.MonotonicMs(), new(epoch));
        }
    }

    private void AssertRefused(Task node)
    {
        _cluster.World.RunFor(TimeSpan.FromSeconds(45));
        Assert.Contains($"delete {Marker}", node.Exception?.Message, StringComparison.Ordinal);
    }

    private static void Copy(SimulatedDisk from, SimulatedDisk to, string directory)
    {
        to.CreateDirectory(directory);
        to.FlushDirectory(Path.GetDirectoryName(directory)!);
        foreach (var path in from.ListFiles(directory).Select(name => Path.Combine(directory, name)))
            to.ReplaceFile(path, from.ReadAllBytes(path));
        foreach (var name in from.ListDirectories(directory))
            Copy(from, to, Path.Combine(directory, name));
    }
}
