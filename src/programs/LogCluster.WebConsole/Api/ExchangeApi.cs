using LogCluster.Admin.Amqp;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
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
        api.MapGet("/exchanges", ListAsync).WithSummary("All exchanges with their bindings and rates, including AMQP exchanges.");
        api.MapGet("/exchanges/{name}", DescribeAsync).WithSummary("An exchange with its next 100 messages, or those of one id.");
        api.MapGet("/exchanges/{name}/cancellation", PlanCancelAsync).WithSummary("Previews the cancellation of an id.");
        api.MapDelete("/exchanges/{name}/pending", CancelAsync).WithSummary("Cancels the pending messages with an id.");
        api.MapPost("/exchange/messages", PublishAsync)
            .WithSummary("Publishes one message to an AMQP exchange. Fails if it is not routed.");
    }

    private static Task<View<ExchangeRow[]>> ListAsync(Session session) =>
        session.ViewAsync<ExchangeRow[]>("exchanges", async (admin, former) =>
        {
            var (client, rows) = (new ExchangeClient(admin), new List<ExchangeRow>());
            var samples = (former ?? [])
                .Where(row => row.Sample is not null)
                .ToDictionary(row => row.Name, row => row.Sample, StringComparer.Ordinal);
            foreach (var exchange in await client.ListAsync())
            {
                var sample = exchange.Declared is null ? await client.CountAsync(exchange.Topic!) : null;
                var rates = sample?.RatesSince(samples.GetValueOrDefault(exchange.Name));
                rows.Add(
                    RowOf(exchange) with
                    {
                        Sample = sample,
                        InRate = exchange.Declared?.PublishInRate ?? rates?.In,
                        OutRate = exchange.Declared?.PublishOutRate ?? rates?.Out,
                    }
                );
            }

            return [.. rows];
        });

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

    private static Task<Outcome> PublishAsync(Session session, NewMessage body, string name, string vhost, string routingKey = "") =>
        session.ChangeAsync(async admin =>
            await new ManagementClient(admin.Cluster).PublishAsync(vhost, name, routingKey, body.Body, body.ToHeaders())
                ? $"Published to {name}."
                : throw new AdminException(
                    $"The message was discarded, because {name} routed it to no queue. Check its routing key and headers."
                )
        );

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
public sealed record ExchangeRow(string Name, string Type, string[] Bindings, string[] SideTopics, AmqpExchangeRow? Declared)
{
    /// <summary>The messages received per second; null if unknown. Only the exchange list has rates.</summary>
    public double? InRate { get; init; }

    /// <summary>The copies routed per second; null if unknown.</summary>
    public double? OutRate { get; init; }

    internal ExchangeCounters? Sample { get; init; }
}

/// <summary>The page of one exchange. Waits are the obstacles of its status, with their buttons.</summary>
public sealed record ExchangeDetails(ExchangeRow Exchange, ExchangeStatus Status, FindingRow[] Waits);
