using System.Diagnostics;
using LogCluster.LoadGenerator.Transactions;

namespace LogCluster.LoadGenerator.Reports;

/// <summary>Measures the cost of unused features: idle memory, logctl startup, and transactions beside a durable topic.</summary>
internal sealed class NodeSection(ReportOptions options) : Section("node", peer: null)
{
    private const int Port = 26_292;
    private const int LogctlStarts = 21;

    public override string? Missing => null;

    public override async Task<(string PeerVersion, List<Row> Rows)> MeasureAsync() =>
        (
            "",
            [
                await MeasureAloneAsync(options, "transactions/s beside an unrelated durable topic, ratio", Target.AtLeast(0.95), build =>
                    Rounds.RepeatAsync(options.Rounds, () => MeasureTransactionsAsync(build))
                ),
                await MeasureAloneAsync(options, "idle memory, MB", Target.AtMost(50), build =>
                    Rounds.RepeatAsync(1, () => IdleAsync(build))
                ),
                await MeasureAloneAsync(options, "`logctl --version`, ms", Target.AtMost(40), build =>
                    Rounds.RepeatAsync(LogctlStarts, () => TimeLogctlAsync(build))
                ),
            ]
        );

    /// <summary>Returns the throughput of a new node after a durable topic is created, relative to its throughput before.</summary>
    private async Task<double> MeasureTransactionsAsync(Build build)
    {
        await using var node = new LogClusterBroker(build.Server, Port);
        await FirstProduce.TimeAsync(node.Start, Port);
        await Harness.Clients.StockClient.CreateAsync(node.Bootstrap, TransactionalLoad.SmallTopic);
        TransactionalLoad.RunSmall(node.Bootstrap, options.RoundTime / 2);
        var alone = TransactionalLoad.RunSmall(node.Bootstrap, options.RoundTime);
        await Harness.Clients.StockClient.CreateAsync(node.Bootstrap, "unrelated", "flush.policy=group");
        TransactionalLoad.RunSmall(node.Bootstrap, options.RoundTime / 2);
        return TransactionalLoad.RunSmall(node.Bootstrap, options.RoundTime) / alone;
    }

    private static async Task<double> IdleAsync(Build build)
    {
        await using var node = new LogClusterBroker(build.Server, Port);
        return (await Suite.StartIdleAsync(node)).ResidentMegabytes;
    }

    private static async Task<double> TimeLogctlAsync(Build build)
    {
        var clock = Stopwatch.StartNew();
        await new Tool(build.Logctl, "--version").RunAsync();
        return clock.Elapsed.TotalMilliseconds;
    }
}
