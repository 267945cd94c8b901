using LogCluster.Cli.Client;
using LogCluster.Cli.Output;
using LogCluster.Protocol;

namespace LogCluster.Cli.Health;

/// <summary>Finds transactions that block consumers although their coordinators should have aborted them.</summary>
internal static class TransactionChecks
{
    /// <summary>
    /// Coordinators look for timed out transactions every ten seconds, and the markers of an abort have to reach every partition.
    /// </summary>
    private static readonly TimeSpan Grace = TimeSpan.FromMinutes(1);

    public static async Task<(string Summary, List<string> Problems)> RunAsync(Cluster cluster)
    {
        if (!(await cluster.AnyAsync()).Supports(ApiKey.ListTransactions))
            return ("this cluster does not list them", []);
        var late = (await cluster.DescribeTransactionsAsync(openFor: Grace))
            .Where(transaction => transaction.OpenSeconds > Grace.TotalSeconds + transaction.TimeoutMs / 1000.0)
            .ToList();
        var waiting = await cluster.FindWaitingAsync(late.SelectMany(transaction => transaction.Partitions));
        var problems = await PartitionChecks.UncheckedAsync(cluster, CoordinatorKind.Transaction);
        foreach (var transaction in late)
        {
            var records = transaction.Partitions.Sum(partition => waiting.GetValueOrDefault(partition).Count);
            if (records > 0)
                problems.Add(
                    $"{transaction.Id} has been open for {Shown.Duration(transaction.OpenSeconds!.Value)}, "
                        + $"and read_committed consumers cannot read {records} records behind it"
                );
        }

        return ("none is late", problems);
    }
}
