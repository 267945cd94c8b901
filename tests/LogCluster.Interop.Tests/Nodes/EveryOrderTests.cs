using LogCluster.Interop.Drivers;

namespace LogCluster.Interop.Nodes;

/// <summary>Kills, pauses and restarts three real processes, in every order.</summary>
public sealed class EveryOrderTests
{
    private const string Topic = "kept";

    /// <summary>Longer than an election takes, and shorter than the session of a broker.</summary>
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(4);

    private static readonly int[][] Orders =
    [
        [0, 1, 2],
        [0, 2, 1],
        [1, 0, 2],
        [1, 2, 0],
        [2, 0, 1],
        [2, 1, 0],
    ];

    [Fact]
    public Task Acknowledged_records_survive_a_kill_a_pause_and_a_restart() => SurviveAsync(Orders[..1]);

    [Fact]
    [Trait("Category", "Long")]
    public Task Acknowledged_records_survive_a_kill_a_pause_and_a_restart_in_every_order() => SurviveAsync(Orders);

    private static async Task SurviveAsync(int[][] orders)
    {
        await using var cluster = await BrokerCluster.StartAsync();
        using var load = await RecordLoad.StartAsync(cluster.Bootstrap, Topic);
        foreach (var order in orders)
        {
            var (killed, paused, restarted) = (cluster.Nodes[order[0]], cluster.Nodes[order[1]], cluster.Nodes[order[2]]);
            await killed.KillAsync();
            await load.WaitForProgressAsync();
            await killed.StartAgainAsync();
            await load.InSyncAsync();
            paused.Pause();
            await RealTime.PassAsync(Pause);
            paused.Resume();
            await load.WaitForProgressAsync();
            await load.InSyncAsync();
            Assert.Equal(0, (await restarted.TerminateAsync()).ExitCode);
            await restarted.StartAgainAsync();
            await load.InSyncAsync();
        }

        await load.VerifyAsync();
    }
}
