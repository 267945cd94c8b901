namespace LogCluster.LoadGenerator.Reports;

/// <summary>Runs a workload on LogCluster and a peer in alternating rounds.</summary>
/// <param name="peerWarmUpRounds">The length of the peer's warm-up before each workload, in rounds.</param>
internal sealed class Comparison<TBroker>(ReportOptions options, TBroker own, TBroker peer, int peerWarmUpRounds)
    where TBroker : class
{
    /// <summary>Whether <see cref="PageCache.Prefault"/> precedes each round.</summary>
    public bool Prefaults { get; init; } = true;

    /// <param name="run">Runs the workload on a broker for the given time.</param>
    public async Task<List<Row>> MeasureAsync<TFigures>(
        Func<TBroker, TimeSpan, Task<TFigures>> run,
        params (string Name, Target Target, Func<TFigures, double> Of)[] metrics
    )
    {
        await Console.Error.WriteLineAsync($"{DateTime.UtcNow:HH:mm:ss} {metrics[0].Name}");

        // The peer is first, so that its long warm-up also warms up a shared Java client.
        await run(peer, peerWarmUpRounds * options.RoundTime);
        await run(own, options.RoundTime / 2);
        var rounds = await Rounds.AlternateAsync([own, peer], options.Rounds, (broker, _) => run(broker, options.RoundTime), Prefaults);
        return
        [
            .. from metric in metrics
            let values = rounds.ConvertAll(figures => figures.Select(metric.Of).ToArray())
            select new Row(metric.Name, metric.Target, values[0], values[1]),
        ];
    }
}
