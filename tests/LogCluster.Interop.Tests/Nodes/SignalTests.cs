using System.Diagnostics;

namespace LogCluster.Interop.Nodes;

/// <summary>A node obeys SIGTERM at any time, and a process that cannot serve exits.</summary>
public sealed class SignalTests
{
    private static readonly TimeSpan Soon = TimeSpan.FromSeconds(10);

    [Theory]
    [InlineData(0)]
    [InlineData(20)]
    [InlineData(200)]
    [InlineData(2_000)]
    [Trait("Category", "Timing")]
    public async Task SIGTERM_ends_a_node_that_waits_for_a_controller(int afterMs)
    {
        var port = Ports.Free();
        // The other two controllers do not exist, so the start never completes.
        await using var node = BrokerProcess.Create(
            "node.id=1",
            $"controller.quorum.voters=1@127.0.0.1:{port},2@127.0.0.1:1,3@127.0.0.1:2",
            "logcluster.cluster.id=bG9nY2x1c3Rlci10ZXN0cw",
            "controller.listener.names=CONTROLLER",
            $"listeners=PLAINTEXT://127.0.0.1:{Ports.Free()},CONTROLLER://127.0.0.1:{port}"
        );
        _ = node.Launch();
        await RealTime.PassAsync(afterMs);
        var (exitCode, took) = await node.TerminateAsync();
        // The runtime handles signals only after a few milliseconds. Until then the system ends the process.
        Assert.Contains(exitCode, new[] { 0, 128 + 15 });
        Assert.InRange(took, TimeSpan.Zero, Soon);
    }

    /// <summary>
    /// Otherwise the controller would take the next start for one after a crash, and no longer trust the replicas of this node to lead.
    /// </summary>
    [Fact]
    public async Task SIGTERM_during_a_start_is_a_clean_stop()
    {
        await using var cluster = await BrokerCluster.StartAsync();
        await BrokerCluster.InSyncAsync(cluster.Nodes[0]);
        await Task.WhenAll(cluster.Nodes.Select(node => node.TerminateAsync()));
        var marker = Path.Combine(cluster.Nodes[0].DataDirectory, ".kafka_cleanshutdown");
        _ = cluster.Nodes[0].Launch();
        _ = cluster.Nodes[1].Launch();
        // The first write deletes the marker. That is right after the election, before the broker registers.
        // Spinning notices that within a millisecond.
        Assert.True(SpinWait.SpinUntil(() => !File.Exists(marker), Wait.DefaultTimeout), "The node has written nothing.");
        Assert.Equal(0, (await cluster.Nodes[0].TerminateAsync()).ExitCode);
        Assert.True(File.Exists(marker));
    }

    [Fact]
    public async Task SIGHUP_stops_a_node_in_order()
    {
        Signals.Restore(Signals.HangUp);
        await using var node = await BrokerProcess.StartAsync();
        Assert.Equal(0, (await node.TerminateAsync(Signals.HangUp)).ExitCode);
        Assert.True(File.Exists(Path.Combine(node.DataDirectory, ".kafka_cleanshutdown")));
    }

    [Fact]
    [Trait("Category", "Timing")]
    public async Task All_nodes_of_a_cluster_stop_at_once_within_seconds()
    {
        await using var cluster = await BrokerCluster.StartAsync("num.partitions=12");
        await BrokerCluster.InSyncAsync(cluster.Nodes[0]);
        var stops = await Task.WhenAll(cluster.Nodes.Select(node => node.TerminateAsync()));
        Assert.All(stops, stop => Assert.Equal(0, stop.ExitCode));
        Assert.InRange(stops.Max(stop => stop.Took), TimeSpan.Zero, Soon);
    }

    [Fact]
    [Trait("Category", "Timing")]
    public async Task A_node_that_cannot_start_prints_the_reason_and_exits()
    {
        await using var running = await BrokerProcess.StartAsync();
        await using var second = BrokerProcess.Create();
        var clock = Stopwatch.StartNew();
        var refused = await Command.RunAsync([
            "--set",
            $"listeners=PLAINTEXT://127.0.0.1:{running.Port}",
            "--set",
            $"log.dirs={second.DataDirectory}",
        ]);
        Assert.Equal(1, refused.ExitCode);
        Assert.Single(refused.Errors.Trim().Split('\n'));
        Assert.InRange(clock.Elapsed, TimeSpan.Zero, Soon);
    }
}
