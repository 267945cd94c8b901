using LogCluster.Admin.Connections;
using LogCluster.Admin.Transactions;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Lists and aborts transactions.</summary>
internal static class TransactionApi
{
    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/transactions", ListAsync).WithSummary("All transactional ids.");
        api.MapDelete("/transactions", AbortAsync).WithSummary("Aborts the transaction that began at this time, and fences its producer.");
    }

    private static Task<View<TransactionRow[]>> ListAsync(Session session) =>
        session.ViewAsync("transactions", async admin =>
            (await admin.Transactions.DescribeManyAsync())
                .Select(one => new TransactionRow(
                    one.Id,
                    one.State,
                    one.StartedMs,
                    one.OpenSeconds,
                    one.TimeoutMs,
                    [.. one.Partitions.Select(id => $"{id}")]
                ))
                .ToArray()
        );

    private static Task<Outcome> AbortAsync(Session session, string id, long startedMs) =>
        session.ChangeAsync(async admin =>
        {
            var transaction = await admin.Transactions.DescribeAsync(id);
            if (transaction.State != TransactionInfo.Ongoing || transaction.StartedMs != startedMs)
                throw new AdminException($"That transaction of {id} has ended.");
            await admin.Transactions.AbortAsync(transaction);
            return $"Aborted the transaction of {id}.";
        });
}

public sealed record TransactionRow(string Id, string State, long StartedMs, double? OpenSeconds, int TimeoutMs, string[] Partitions);
