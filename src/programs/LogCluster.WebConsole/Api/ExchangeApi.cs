using LogCluster.Admin.Amqp;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Exchanges;
using LogCluster.Admin.Operations;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Exchanges and their pending messages.</summary>
internal static class ExchangeApi
{
    private const int PendingMax = 100;

    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/exchanges", ListAsync).WithSummary("All exchanges with their bindings, including AMQP exchanges.");
        api.MapGet("/exchanges/{name}", DescribeAsync).WithSummary("An exchange with its next 100 messages, or those of one id.");
        api.MapGet("/exchanges/{name}/cancellation", PlanCancelAsync).WithSummary("Previews the cancellation of an id.");
        api.MapDelete("/exchanges/{name}/pending", CancelAsync).WithSummary("Cancels the pending messages with an id.");
    }

    private static Task<View<ExchangeRow[]>> ListAsync(Session session) =>
        session.ViewAsync("exchanges", async admin => (await new ExchangeClient(admin).ListAsync()).Select(RowOf).ToArray());

    private static ExchangeRow RowOf(ExchangeInfo exchange) =>
        new(exchange.Topic.Name, exchange.Type, [.. exchange.Bindings], [.. exchange.SideTopics], Declared: null);

    private static ExchangeRow RowOf(ListedExchange exchange) =>
        exchange.Declared is { } declared ? new(declared.Name, declared.Type, [], [], declared) : RowOf(exchange.Topic!);

    private static Task<View<ExchangeDetails>> DescribeAsync(Session session, string name, string id = "") =>
        session.ViewAsync($"exchange {name}/{id}", async admin =>
        {
            var client = new ExchangeClient(admin);
            var exchange = await client.RequireAsync(name);
            var status = await client.DescribeAsync(exchange, PendingMax, id);
            var waits = status.WaitReasons.Select(reason => new FindingRow(
                reason.Text,
                Remedies.ForWait(ResourceName.Topic(name), reason)
            ));
            var owner = (await new ManagementClient(admin.Cluster).ExchangesAsync()).Find(one => one.Topic == exchange.Topic.Name);
            return new ExchangeDetails(RowOf(new ListedExchange(name, owner, exchange)), status, [.. waits]);
        });

    private static Task<Preview> PlanCancelAsync(Session session, string name, string id) =>
        session.CallAsync(async admin => Preview.Of((await new MessageCancellation(admin).PlanAsync(name, id)).Warnings));

    private static Task<Outcome> CancelAsync(Session session, string name, string id) =>
        session.ChangeAsync(async admin =>
        {
            var cancellation = new MessageCancellation(admin);
            await cancellation.ApplyAsync(await cancellation.PlanAsync(name, id));
            return $"Cancelled {id}.";
        });
}

/// <summary>An exchange with its bindings, each TOPIC or TOPIC:PATTERN, and its alternate, dead-letter and check-back topics.</summary>
/// <param name="Declared">An exchange of AMQP has its bindings here.</param>
public sealed record ExchangeRow(string Name, string Type, string[] Bindings, string[] SideTopics, AmqpExchangeRow? Declared);

/// <summary>The page of one exchange. Waits are the obstacles of its status, with their buttons.</summary>
public sealed record ExchangeDetails(ExchangeRow Exchange, ExchangeStatus Status, FindingRow[] Waits);
