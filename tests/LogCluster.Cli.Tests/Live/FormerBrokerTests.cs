using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

public sealed class FormerBrokerTests
{
    [Fact]
    public async Task A_node_that_is_only_a_controller_now_is_no_problem_and_is_forgotten_as_a_broker()
    {
        await using var cluster = await BrokerCluster.StartAsync();
        var logctl = new Logctl(cluster.Nodes[0].Bootstrap);
        await cluster.Nodes[2].TerminateAsync();
        await cluster.StartAsControllerAsync(3);

        Assert.Contains(
            "node 3 is only a controller now",
            (await logctl.RunAsync("health --wait 60s")).Succeeded().Output,
            StringComparison.Ordinal
        );
        Assert.Contains(
            "stays a controller",
            (await logctl.RunAsync("cluster forget 3 --execute")).Succeeded().Output,
            StringComparison.Ordinal
        );
        await Wait.ForAsync(
            () => logctl.RunAsync("health"),
            health => health.ExitCode == 0 && !health.Output.Contains("only a controller", StringComparison.Ordinal)
        );
        var plan = (await logctl.RunAsync($"quorum remove 3 {cluster.DirectoryIdOf(3)}")).EndedWith(0);
        Assert.Contains("controller 3 is still running", plan.Errors, StringComparison.Ordinal);
    }
}
