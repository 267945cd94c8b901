using LogCluster.Interop.Drivers;
using Xunit.Abstractions;

namespace LogCluster.Interop.Nodes;

/// <summary>
/// Stops each of three nodes while a client writes to a partition that the node may lead; other partitions are idle. The client must get no
/// error except that the leader has changed, and the new leader must soon serve it. The test prints how long that takes. The limit is
/// generous, because the machine is busy (in virtual time it is 200 ms: GracefulStopTests in tests/LogCluster.Broker.Tests).
/// </summary>
[Trait("Category", "Timing")]
public sealed class GracefulStopTests(ITestOutputHelper output)
{
    private const string Topic = "t";
    private static readonly TimeSpan UnavailableMax = TimeSpan.FromSeconds(2);

    [Fact]
    public async Task A_clean_stop_causes_no_error_and_a_short_gap()
    {
        // The first metadata request of the probe creates the topic. It writes to one of its partitions.
        await using var cluster = await BrokerCluster.StartAsync("num.partitions=12");
        var probe = new LeaderProbe(Topic, [.. cluster.Nodes.Select(node => node.Port)]);
        var led = 0;
        try
        {
            for (var id = 1; id <= 3; id++)
            {
                await probe.WaitForProgressAsync();
                await BrokerCluster.InSyncAsync(cluster.Nodes[id - 1]);
                var isLed = probe.Leader == id;
                led += isLed ? 1 : 0;
                probe.Take();
                Assert.Equal(0, (await cluster.Nodes[id - 1].TerminateAsync()).ExitCode);
                await probe.WaitForProgressAsync();
                var (gap, refusals, faults) = probe.Take();
                output.WriteLine(
                    $"node {id}, which {(isLed ? "led" : "followed")}: "
                        + $"{gap.TotalMilliseconds:F0} ms without an acknowledgement, {refusals} times another leader"
                );
                Assert.Empty(faults);
                Assert.InRange(gap, TimeSpan.Zero, UnavailableMax);
                await cluster.Nodes[id - 1].StartAgainAsync();
            }
        }
        finally
        {
            probe.Stop();
        }

        // Each stop of a leader elected another node, so the last leader kept running.
        Assert.True(led > 0, "no stopped node was the leader");
    }
}
