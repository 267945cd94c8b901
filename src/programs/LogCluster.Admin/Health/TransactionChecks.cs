using LogCluster.Admin.Connections;
using LogCluster.Protocol;

namespace LogCluster.Admin.Health;

/// <summary>Finds transactions that block consumers although their coordinators should have aborted them.</summary>
internal static class TransactionChecks
{
    /// <summary>
    /// The time allowed beyond a transaction's timeout. Coordinators look for timed out transactions every ten seconds, and the markers of
    /// an abort have to reach every partition.
    /// </summary>
    private static readonly TimeSpan Grace = TimeSpan.FromMinutes(1);

    public static async Task<(Finding? Summary, List<Finding> Problems)> RunAsync(AdminClient admin)
    {
        if (!(await admin.Cluster.AnyAsync()).Supports(ApiKey.ListTransactions))
            return (new Finding.TransactionsUnknown(), []);
        var late = (await admin.Transactions.DescribeManyAsync(openFor: Grace))
            .Where(transaction => transaction.OpenSeconds > Grace.TotalSeconds + transaction.TimeoutMs / 1000.0)
            .ToList();
        var waiting = await admin.Transactions.FindWaitingAsync(late.SelectMany(transaction => transaction.Partitions));
        var problems = await PartitionChecks.UncheckedAsync(admin, CoordinatorKind.Transaction);
        foreach (var transaction in late)
        {
            var records = transaction.Partitions.Sum(partition => waiting.GetValueOrDefault(partition).Count);
            if (records > 0)
                problems.Add(new Finding.TransactionLate(transaction.Id, transaction.OpenSeconds!.Value, records));
        }

        return (new Finding.NoLateTransaction(), problems);
    }
}
