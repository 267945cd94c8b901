namespace LogCluster.LoadGenerator.Reports;

/// <summary>Runs a workload on this release, a peer and the previous release in alternating rounds.</summary>
/// <param name="earlier">Null without a previous release. It runs only the workloads that have a tracked target.</param>
/// <param name="peerWarmUpRounds">The length of the peer's warm-up before each workload, in rounds.</param>
internal sealed class Comparison<TBroker>(ReportOptions options, TBroker own, TBroker peer, TBroker? earlier, int peerWarmUpRounds)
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
        List<TBroker> brokers = earlier is not null && metrics.Any(metric => metric.Target.IsTracked) ? [own, peer, earlier] : [own, peer];

        // The peer is first, so that its long warm-up also warms up a shared Java client.
        await run(peer, peerWarmUpRounds * options.RoundTime);
        foreach (var native in brokers.Where(broker => broker != peer))
            await run(native, options.RoundTime / 2);
        var rounds = await Rounds.AlternateAsync(brokers, options.Rounds, (broker, _) => run(broker, options.RoundTime), Prefaults);
        return
        [
            .. from metric in metrics
            let values = rounds.ConvertAll(figures => figures.Select(metric.Of).ToArray())
            select new Row(metric.Name, metric.Target, values[0], values[1], values.ElementAtOrDefault(2)),
        ];
    }
}
