using LogCluster.Broker.Metrics;
using LogCluster.Broker.Tests.Support;
using LogCluster.Node.Runtime;
using LogCluster.Simulation;
using Microsoft.Extensions.Logging.Abstractions;

namespace LogCluster.Broker.Tests.Failures;

public sealed class BackgroundLoopsTests
{
    private readonly SimulatedWorld _world = new(seed: 3);
    private readonly List<string> _reported = [];

    [Fact]
    public void A_failed_loop_is_reported_and_started_again_after_growing_pauses()
    {
        var node = _world.AddNode("node");
        var loops = Loops(node);
        var starts = new List<TimeSpan>();
        _world.RunUntil(node.Run(() => loops.RunAsync("test", () =>
                {
                    starts.Add(_world.Now);
                    return starts.Count < 5 ? throw new InvalidOperationException("again") : Task.CompletedTask;
                })), TimeSpan.FromMinutes(1), "The loop");
        Assert.Equal([0, 25, 75, 175, 375], starts.Select(start => (int)(start - starts[0]).TotalMilliseconds));
        Assert.Equal(4, _reported.Count(line => line == "BackgroundLoop test: again"));
    }

    [Fact]
    public void The_failure_metric_names_the_loop_that_failed()
    {
        var node = _world.AddNode("node");
        using var meters = new NodeMeters();
        var loops = Loops(node, new BrokerMetrics(meters, node.Time, topicsMax: 1));
        var starts = 0;
        _world.RunUntil(
            node.Run(() =>
                Task.WhenAll(
                    loops.RunAsync("sound", () => Task.CompletedTask),
                    loops.RunAsync("failing", () => ++starts <= 2 ? throw new InvalidOperationException("again") : Task.CompletedTask)
                )
            ),
            TimeSpan.FromMinutes(1),
            "The loops"
        );
        Assert.Equal(2, meters.Read("logcluster.failures", "BackgroundLoop"));
        Assert.Equal(2, meters.Read("logcluster.failures", "loop=failing"));
        Assert.Equal(0, meters.Read("logcluster.failures", "loop=sound"));
    }

    [Fact]
    public void After_a_stop_no_loop_is_started_again()
    {
        var node = _world.AddNode("node");
        var loops = Loops(node);
        var starts = 0;
        _world.RunUntil(
            node.Run(async () =>
            {
                var loop = loops.RunAsync("test", () => ++starts > 0 ? throw new InvalidOperationException("again") : Task.CompletedTask);
                loops.Stop();
                await loop;
            }),
            TimeSpan.FromMinutes(1),
            "The loop"
        );
        Assert.Equal(1, starts);
    }

    private BackgroundLoops Loops(SimulatedNode node, BrokerMetrics? metrics = null) =>
        new(
            new NodeFailures(node.Time, NullLogger<NodeFailures>.Instance, metrics?.Failures, (domain, unit, reason) =>
                _reported.Add($"{domain} {unit}: {reason.Message}")
            ),
            node.Time
        );
}
