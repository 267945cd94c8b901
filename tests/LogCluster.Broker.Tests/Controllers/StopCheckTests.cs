using LogCluster.Broker.Tests.Support;
using LogCluster.Rules;

namespace LogCluster.Broker.Tests.Controllers;

/// <summary>Three nodes that answer whether they may stop.</summary>
public sealed class StopCheckTests
{
    [Fact]
    public void A_node_may_stop_only_while_the_others_can_do_without_it()
    {
        using var cluster = TestCluster.Combined(3, ("min.insync.replicas", "2"));
        cluster.Run(() => cluster.CreateReplicatedAsync("orders"));
        cluster.Run(() => UntilAsync(cluster, 2, reasonCount: 0));

        cluster.Kill(3);
        cluster.Run(() => UntilAsync(cluster, 2, reasonCount: 2));
        var reasons = Check(cluster, 2).Reasons;
        Assert.Contains("orders-0", reasons[0], StringComparison.Ordinal);
        Assert.Contains("3 is down, behind or about to stop", reasons[1], StringComparison.Ordinal);

        cluster.Start(3);
        cluster.Run(() => UntilAsync(cluster, 2, reasonCount: 0));
    }

    [Fact]
    public void A_node_without_an_active_controller_must_not_stop()
    {
        using var cluster = TestCluster.Combined(3);
        cluster.Kill(2);
        cluster.Kill(3);
        Assert.Contains("No active controller", Assert.Single(Check(cluster, 1).Reasons), StringComparison.Ordinal);
    }

    [Fact]
    public void Nodes_that_are_to_restart_together_do_so_one_by_one()
    {
        using var cluster = TestCluster.Combined(3, ("min.insync.replicas", "2"));
        cluster.Run(() => cluster.CreateReplicatedAsync("orders"));
        var downCount = 0;
        cluster.Run(() => Task.WhenAll(RestartAsync(1), RestartAsync(2), RestartAsync(3)));

        async Task RestartAsync(int id)
        {
            Assert.Empty((await cluster.Node(id).WaitForStopAsync(TimeSpan.FromMinutes(10), CancellationToken.None)).Reasons);
            Assert.Equal(1, ++downCount);
            await cluster.End(id);
            await cluster.Begin(id);
            downCount--;
        }
    }

    [Theory]
    [InlineData("broker,controller", "broker,controller", "broker,controller")]
    [InlineData("broker", "broker", "broker", "controller", "controller", "controller")]
    public void Nodes_that_are_removed_together_do_not_wait_for_each_other(params string[] roles)
    {
        using var cluster = new TestCluster(roles, ("min.insync.replicas", "2"));
        cluster.Run(() => cluster.CreateReplicatedAsync("orders"));
        var startedAt = cluster.ClientTime.GetTimestamp();
        cluster.Run(() => Task.WhenAll(Enumerable.Range(1, roles.Length).Select(RemoveAsync)));
        Assert.InRange(cluster.ClientTime.GetElapsedTime(startedAt).TotalSeconds, 10, 30);

        async Task RemoveAsync(int id)
        {
            await cluster.Node(id).WaitForStopAsync(TimeSpan.FromMinutes(10), CancellationToken.None);
            await cluster.End(id);
        }
    }

    private static StopSafety Check(TestCluster cluster, int id)
    {
        var safety = new StopSafety([], []);
        cluster.Run(async () => safety = await cluster.Node(id).CheckStopAsync());
        return safety;
    }

    private static async Task UntilAsync(TestCluster cluster, int id, int reasonCount)
    {
        while ((await cluster.Node(id).CheckStopAsync()).Reasons.Count != reasonCount)
            await cluster.Delay(TimeSpan.FromMilliseconds(100));
    }
}
