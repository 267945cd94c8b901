using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary>A stop during a start is a clean stop.</summary>
public sealed class InterruptedStartTests
{
    [Fact]
    public void The_marker_has_the_epoch_of_a_registration_that_was_under_way()
    {
        using var cluster = new TestCluster(["broker", "controller"]);
        cluster.Stop(1);
        var (machine, former) = (cluster.Machine(1), Epoch());
        using var stop = new CancellationTokenSource();
        var node = new BrokerNode(
            cluster.ConfigOf(1),
            machine.Disk,
            machine.Network,
            machine.Time,
            machine.Random,
            new CollectedLog(1, cluster.Log)
        );
        var start = machine.Run(() => node.StartAsync("/", stop.Token));
        while (Epoch() == former && !start.IsCompleted)
            Assert.True(cluster.World.Step());

        // The controller has committed the registration, and its response has not arrived.
        Assert.Contains("to register this broker", Assert.Single(node.ReasonsNotReady), StringComparison.Ordinal);
        stop.Cancel();
        Assert.ThrowsAny<OperationCanceledException>(() => cluster.World.RunUntil(start, TimeSpan.FromSeconds(5), "The interrupted start"));
        Assert.Equal(Epoch(), CleanShutdownMarker.Read(machine.Disk, "/data"));

        long Epoch() => cluster.Image.Brokers[new NodeId(1)].Epoch;
    }
}
