using System.Text.Json.Nodes;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp.Management;

/// <summary>Serves the management API calls that list exchanges.</summary>
internal sealed class ExchangeCalls(ApiCall call)
{
    public static JsonObject DefinitionOf(AmqpExchange exchange) =>
        new()
        {
            ["name"] = exchange.Name,
            ["vhost"] = exchange.VirtualHost,
            ["type"] = exchange.Record.Type,
            ["durable"] = exchange.Record.IsDurable,
            ["auto_delete"] = exchange.Record.IsAutoDelete,
            ["internal"] = exchange.Record.IsInternal,
            ["arguments"] = exchange.Arguments.ToJson(),
        };

    public async Task<ManagementResponse> DescribeAsync(List<AmqpExchange> exchanges)
    {
        var facts = await call.Survey.ExchangesAsync();
        return call.Many(exchanges, exchange => RowOf(exchange, facts));
    }

    /// <summary>Selects an exchange's statistics. Those of a default exchange are visible only to the users of its virtual host.</summary>
    public IEnumerable<SurveyResult.ExchangeFacts> FactsOf(
        AmqpExchange exchange,
        ILookup<(string, Uuid), SurveyResult.ExchangeFacts> all
    ) =>
        !exchange.Id.IsZero || call.AllowsOnCluster(AclOperation.Describe) || call.HostPermissions.HasPermissionIn(exchange.VirtualHost)
            ? all[(exchange.VirtualHost, exchange.Id)]
            : [];

    private JsonObject RowOf(AmqpExchange exchange, ILookup<(string, Uuid), SurveyResult.ExchangeFacts> facts)
    {
        var row = DefinitionOf(exchange);
        row["message_stats"] = MessageStats.Of(FactsOf(exchange, facts));
        if (exchange.Policy is { } policy)
            row["policy"] = policy.Record.Name;
        if (call.Topology.DelayQueueOf(exchange)?.Record.DelayTopic is { } topic)
            row["topic"] = topic;
        return row;
    }

    /// <summary>
    /// Lists the exchanges, including the default exchange, which has no record. The first connection to a virtual host creates the other
    /// standard exchanges.
    /// </summary>
    public async Task<List<AmqpExchange>> ListAsync(string? host)
    {
        var defaults = new List<AmqpExchange>();
        foreach (var name in call.Hosts(host))
        {
            defaults.Add(
                new(
                    new()
                    {
                        VirtualHost = name,
                        Type = "direct",
                        IsDurable = true,
                    }
                )
            );
            if (call.Topology.FindExchange(name, "amq.match") is null)
                await call.DeclareStandardAsync(name);
        }

        return [.. defaults.Concat(call.Visible<AmqpExchange>(host)).OrderBy(exchange => exchange.VirtualHost, StringComparer.Ordinal)];
    }

    public async Task<ManagementResponse> ReadAsync(string host, string name)
    {
        var found = call.Find(host, name, isQueue: false) ?? (await ListAsync(host)).Find(exchange => exchange.Name == name);
        return call.One(found is AmqpExchange one ? RowOf(one, await call.Survey.ExchangesAsync()) : null);
    }
}
