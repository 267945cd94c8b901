using LogCluster.Admin.Connections;
using LogCluster.Admin.Exchanges;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Exchanges and their pending messages.</summary>
internal static class ExchangeApi
{
    private const int PendingMax = 100;

    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/exchanges", ListAsync).WithSummary("All exchanges with their bindings.");
        api.MapGet("/exchanges/{name}", DescribeAsync).WithSummary("An exchange with its next 100 messages, or those of one id.");
        api.MapDelete("/exchanges/{name}/pending", CancelAsync).WithSummary("Cancels the pending messages with an id.");
    }

    private static Task<View<ExchangeRow[]>> ListAsync(Session session) =>
        session.ViewAsync("exchanges", async admin => (await new ExchangeClient(admin).FindAsync()).Select(RowOf).ToArray());

    private static ExchangeRow RowOf(ExchangeInfo exchange) =>
        new(exchange.Topic.Name, exchange.Type, [.. exchange.Bindings], [.. exchange.SideTopics]);

    private static Task<View<ExchangeDetails>> DescribeAsync(Session session, string name, string id = "") =>
        session.ViewAsync($"exchange {name}/{id}", async admin =>
        {
            var client = new ExchangeClient(admin);
            var exchange = await client.RequireAsync(name);
            var reports = await client.ReportAsync(exchange, PendingMax, id);
            var pending = reports.SelectMany(
                report => report.Value.Pending,
                (report, one) => new PendingRow(report.Key, one.Offset, one.State, one.DueMs, one.Id, one.Key)
            );
            var all = reports.Values;
            return new ExchangeDetails(
                RowOf(exchange),
                all.Sum(one => one.Delayed),
                all.Sum(one => one.Prepared + one.InDoubt),
                all.Sum(one => one.Undelivered),
                [.. all.SelectMany(one => one.Obstacles).Distinct(StringComparer.Ordinal)],
                [.. pending.OrderBy(one => one.DueMs).Take(PendingMax)]
            );
        });

    private static Task<Outcome> CancelAsync(Session session, string name, string id) =>
        session.ChangeAsync(async admin =>
        {
            var client = new ExchangeClient(admin);
            var exchange = await client.RequireAsync(name);
            var partitions = (await client.ReportAsync(exchange, pendingMax: 1, id))
                .Where(report => report.Value.Pending.Count > 0)
                .Select(report => report.Key)
                .ToList();
            if (id.Length == 0 || partitions.Count == 0)
                throw new AdminException($"{name} has no pending message with the id {id}. It may be due already.");
            await client.CancelAsync(exchange, id, partitions);
            return $"Cancelled {id}.";
        });
}

/// <summary>A binding is TOPIC or TOPIC:PATTERN. Side topics take unrouted messages, dead letters and check-backs.</summary>
public sealed record ExchangeRow(string Name, string Type, string[] Bindings, string[] SideTopics);

public sealed record ExchangeDetails(
    ExchangeRow Exchange,
    long Delayed,
    long Prepared,
    long Undelivered,
    string[] Obstacles,
    PendingRow[] Pending
);

public sealed record PendingRow(int Partition, long Offset, string State, long DueMs, string? Id, string? Key);
