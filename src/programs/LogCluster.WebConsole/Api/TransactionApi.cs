using LogCluster.Admin.Operations;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Lists and aborts transactions.</summary>
internal static class TransactionApi
{
    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/transactions", ListAsync).WithSummary("All transactional ids.");
        api.MapGet("/transactions/abort", PlanAbortAsync).WithSummary("Previews the abort of the transaction that began at this time.");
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

    private static Task<Preview> PlanAbortAsync(Session session, string id, long startedMs) =>
        session.CallAsync(async admin => Preview.Of((await new TransactionAbort(admin).PlanAsync(id, startedMs)).Warnings));

    private static Task<Outcome> AbortAsync(Session session, string id, long startedMs) =>
        session.ChangeAsync(async admin =>
        {
            var abort = new TransactionAbort(admin);
            await abort.ApplyAsync(await abort.PlanAsync(id, startedMs));
            return $"Aborted the transaction of {id}.";
        });
}

public sealed record TransactionRow(string Id, string State, long StartedMs, double? OpenSeconds, int TimeoutMs, string[] Partitions);
