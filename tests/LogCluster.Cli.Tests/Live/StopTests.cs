using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>Three nodes, as a preStop hook asks about them.</summary>
public sealed class StopTests
{
    [Fact]
    public async Task A_node_may_stop_when_the_others_are_back()
    {
        await using var cluster = await BrokerCluster.StartAsync();
        var logctl = new Logctl(cluster.Nodes[1].Bootstrap);
        (await logctl.RunAsync("topics create orders --replicas 3")).Succeeded();
        (await logctl.RunAsync("topics create single --assignment 2")).Succeeded();
        Assert.Contains(
            "no other node has a replica: single-0",
            (await logctl.RunAsync("health --before-stop 2 --wait 60s")).Succeeded().Output,
            StringComparison.Ordinal
        );
        Assert.Contains(
            "Node 7 is not part of the cluster",
            (await logctl.RunAsync("health --before-stop 7")).EndedWith(1).Output,
            StringComparison.Ordinal
        );

        await cluster.Nodes[2].KillAsync();
        // The killed node may have been the active controller.
        await Wait.ForAsync(() => logctl.RunAsync("quorum describe"), quorum => quorum.ExitCode == 0);
        Assert.Contains(
            "too few in-sync replicas: orders-0",
            (await logctl.RunAsync("health --before-stop 2")).EndedWith(1).Output,
            StringComparison.Ordinal
        );
        var waiting = logctl.RunAsync("health --before-stop 2 --wait 60s");
        await cluster.Nodes[2].StartAgainAsync();
        (await waiting).Succeeded();
    }
}
