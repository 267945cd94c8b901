namespace LogCluster.Simulation.Tests;

[Trait("Category", "Smoke")]
public sealed class VirtualTimeTests
{
    [Fact]
    public void A_cancelled_event_does_not_release_a_later_one()
    {
        var world = new SimulatedWorld(seed: 1);
        var node = world.AddNode("node");
        var fired = false;
        _ = node.Run(() =>
        {
            node.Time.CreateTimer(_ => fired = true, null, TimeSpan.FromSeconds(10), Timeout.InfiniteTimeSpan);
            node.Time.CreateTimer(_ => { }, null, TimeSpan.FromSeconds(5), Timeout.InfiniteTimeSpan).Dispose();
            return Task.CompletedTask;
        });
        world.RunFor(TimeSpan.FromSeconds(6));
        Assert.False(fired);
        world.RunFor(TimeSpan.FromSeconds(6));
        Assert.True(fired);
    }

    [Fact]
    public void Code_that_spins_until_a_timeout_is_a_violation()
    {
        var world = new SimulatedWorld(seed: 1);
        var node = world.AddNode("node");
        _ = node.Run(() =>
        {
            while (world.Now < TimeSpan.FromSeconds(1))
                node.Time.CreateTimer(_ => { }, null, TimeSpan.FromSeconds(1), Timeout.InfiniteTimeSpan).Dispose();
            return Task.CompletedTask;
        });
        Assert.Contains("spins", Assert.Throws<SimulationException>(() => world.RunFor(TimeSpan.FromSeconds(2))).Message);
    }
}
