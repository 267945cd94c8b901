using System.Text.Json;
using System.Text.Json.Nodes;
using LogCluster.Amqp.Owners;
using LogCluster.Amqp.Topologies;
using LogCluster.Amqp.Wire;
using LogCluster.Protocol;

namespace LogCluster.Amqp.Management;

/// <summary>Lists queues, with the figures that their owners have now.</summary>
internal sealed class QueueCalls(ApiCall call)
{
    public static JsonObject DefinitionOf(AmqpQueue queue)
    {
        var arguments = queue.Arguments.ToJson();
        arguments["x-queue-type"] = new QueueArguments(queue.Arguments).Type;
        return new()
        {
            ["name"] = queue.Name,
            ["vhost"] = queue.VirtualHost,
            ["durable"] = queue.Record.IsDurable,
            ["auto_delete"] = queue.Record.IsAutoDelete,
            ["arguments"] = arguments,
        };
    }

    public async Task<ManagementResponse> ListAsync(string? host)
    {
        var queues = call.Visible<AmqpQueue>(host);
        var owners = await call.Survey.OwnersAsync(queues);
        return call.Many(queues, queue => RowOf(queue, [.. owners[queue.Id]]));
    }

    public async Task<ManagementResponse> ReadAsync(string host, string name)
    {
        if (call.Find(host, name, isQueue: true) is not AmqpQueue queue)
            return ManagementResponse.Missing;
        var row = RowOf(queue, [.. (await call.Survey.OwnersAsync([queue]))[queue.Id]]);
        var consumers = await new ConnectionCalls(call).ConsumersAsync(host);
        row["consumer_details"] = consumers.Where(consumer => consumer.Queue.Id == queue.Id).Select(consumer => consumer.ToJson()).ToJson();
        return call.One(row);
    }

    /// <summary>As in RabbitMQ, a queue that is down has no counts, so that no script takes it for empty.</summary>
    private JsonObject RowOf(AmqpQueue queue, List<SurveyResult.OwnerFacts> owners)
    {
        var isRunning = owners.Count == queue.PartitionCount(call.Node.Image);
        var row = DefinitionOf(queue);
        row["type"] = new QueueArguments(queue.Arguments).Type;
        row["exclusive"] = !queue.Record.Connection.IsZero;
        row["state"] = isRunning ? "running" : "down";
        row["policy"] = queue.Policy?.Record.Name;
        row["effective_policy_definition"] = new FieldTable(queue.Policy?.Record.Definition ?? default).ToJson();
        row["topic"] = queue.IsInMemory ? null : queue.Record.Topic;
        row["group"] = queue.IsInMemory ? null : queue.Record.Resource;
        if (!isRunning)
            return row;
        var totals = new QueueTotals(owners);
        row["node"] = ApiCall.NameOf(queue.OwnerOf(0, call.Node));
        row["consumers"] = totals.Consumers;
        row["message_stats"] = totals.Stats;
        return totals.AddCounts(row);
    }
}

/// <summary>The sums over some owners.</summary>
internal sealed class QueueTotals(List<SurveyResult.OwnerFacts> owners)
{
    /// <summary>A consumer is known to all owners of its queue.</summary>
    public int Consumers => owners.Where(owner => owner.Partition == 0).Sum(owner => owner.Consumers);

    public JsonObject Stats
    {
        get
        {
            var stats = new JsonObject();
            foreach (var kind in Enum.GetValues<QueueEvent>())
            {
                var name = JsonNamingPolicy.SnakeCaseLower.ConvertName($"{kind}");
                stats[name] = owners.Sum(owner => owner.Totals.ElementAtOrDefault((int)kind));
                stats[$"{name}_details"] = new JsonObject
                {
                    ["rate"] = Math.Round(owners.Sum(owner => owner.Rates.ElementAtOrDefault((int)kind)), 1),
                };
            }

            return stats;
        }
    }

    public JsonObject AddCounts(JsonObject row)
    {
        row["messages"] = owners.Sum(owner => owner.Ready + owner.Unacknowledged);
        row["messages_ready"] = owners.Sum(owner => owner.Ready);
        row["messages_unacknowledged"] = owners.Sum(owner => owner.Unacknowledged);
        return row;
    }
}
