using System.Text.Json.Nodes;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Protocols;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp.Management;

/// <summary>Lists queues, with current statistics from their leaders.</summary>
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
        var leaders = await call.Survey.LeadersAsync(queues);
        return call.Many(queues, queue => RowOf(queue, [.. leaders[queue.Id]]));
    }

    public async Task<ManagementResponse> ReadAsync(string host, string name)
    {
        if (call.Find(host, name, isQueue: true) is not AmqpQueue queue)
            return ManagementResponse.Missing;
        var row = RowOf(queue, [.. (await call.Survey.LeadersAsync([queue]))[queue.Id]]);
        var consumers = await new ConnectionCalls(call).ConsumersAsync(host);
        row["consumer_details"] = consumers.Where(consumer => consumer.Queue.Id == queue.Id).Select(consumer => consumer.ToJson()).ToJson();
        return call.One(row);
    }

    /// <summary>
    /// Serves the health check for leaderless queues. It covers all durable classic and quorum queues visible to the caller.
    /// </summary>
    /// <param name="scope">The remaining path segments, which specify a virtual host and a name pattern.</param>
    public async Task<ManagementResponse> CheckLeadersAsync(string[] scope)
    {
        var pattern = scope is [.., "pattern", var text] ? new NamePattern(text) : null;
        var hosts = pattern is null ? scope : scope[..^2];
        if (hosts is not (["all-vhosts"] or ["vhost", _]))
            return ManagementResponse.Missing;
        var queues = call.Visible<AmqpQueue>(hosts.ElementAtOrDefault(1))
            .FindAll(queue => !queue.IsInMemory && pattern?.IsMatch(queue.Name) != false);
        var leaders = await call.Survey.LeadersAsync(queues);
        var down = queues.FindAll(queue => leaders[queue.Id].Count() < queue.PartitionCount(call.Node.Image));
        return ManagementResponse.OfCheck(down is [var first, ..] ? $"Queues without a leader: {down.Count}, such as {first}." : null);
    }

    /// <summary>
    /// Lists the topic and group of each durable queue with this name, across virtual hosts. This call is a LogCluster extension.
    /// </summary>
    public ManagementResponse ListNamed(string name) =>
        call.Many(
            call.Node.Config.AmqpVirtualHosts.Select(host => call.Find(host, name, isQueue: true))
                .OfType<AmqpQueue>()
                .Where(queue => !queue.IsInMemory),
            StorageOf
        );

    /// <summary>
    /// Lists the topic and group of all durable queues, including hidden delay queues. This call is a LogCluster extension.
    /// </summary>
    public ManagementResponse ListStorage()
    {
        var ends = DeadLetterTargets.Find(call).Where(queue => queue.Options.DeadLetterExchange is null).ToHashSet();
        var durable = call.Visible<AmqpQueue>(host: null).FindAll(queue => !queue.IsInMemory);
        var copies = durable.SelectMany(queue => DeliveryDelays.SourcesOf(queue, call.Topology)).Where(one => one.Record.Copy is not null);
        var hidden = call.Visible<AmqpExchange>(host: null).Select(call.Topology.DelayQueueOf).OfType<AmqpQueue>();
        return call.Many(durable.Concat(hidden).Concat(copies), queue =>
        {
            var row = StorageOf(queue);
            row["dead_letters"] = ends.Contains(queue);
            row["hidden"] = queue.IsDelayQueue;
            return row;
        });
    }

    /// <summary>
    /// Merges a queue's policy and operator policy. For numeric limits the lower value wins; for other keys the operator policy wins.
    /// </summary>
    private static FieldTable EffectivePolicyOf(AmqpQueue queue) =>
        FieldTable.Of(
            new[] { queue.OperatorPolicy, queue.Policy }
                .SelectMany(policy => policy?.Definition.Fields ?? [])
                .GroupBy(field => field.Name, (_, same) => same.MinBy(field => (ulong)(field.Integer ?? 0)), StringComparer.Ordinal)
        );

    private static JsonObject RowOf(Subscription subscription) =>
        new()
        {
            ["topic"] = subscription.Topic,
            ["name"] = subscription.Name,
            ["client_id"] = subscription.ClientId,
            ["selector"] = subscription.Selector,
            ["no_local"] = subscription.NoLocal,
            ["durable"] = subscription.IsDurable,
            ["shared"] = subscription.IsShared,
        };

    private static JsonObject StorageOf(AmqpQueue queue) =>
        new()
        {
            ["vhost"] = queue.VirtualHost,
            ["name"] = queue.Name,
            ["topic"] = queue.Record.Topic,
            ["group"] = queue.Record.Resource,
        };

    /// <summary>
    /// Builds the JSON row of a queue. As in RabbitMQ, an unavailable queue has no counts, so that scripts do not consider it empty.
    /// </summary>
    private JsonObject RowOf(AmqpQueue queue, List<SurveyResult.LeaderFacts> leaders)
    {
        var isRunning = leaders.Count == queue.PartitionCount(call.Node.Image);
        var row = DefinitionOf(queue);
        row["type"] = new QueueArguments(queue.Arguments).Type;
        row["exclusive"] = !queue.Record.Connection.IsZero;
        row["state"] = isRunning ? "running" : "down";
        row["policy"] = queue.Policy?.Record.Name;
        row["operator_policy"] = queue.OperatorPolicy?.Record.Name;
        row["effective_policy_definition"] = EffectivePolicyOf(queue).ToJson();
        row["topic"] = queue.IsInMemory ? null : queue.Record.Topic;
        row["group"] = queue.IsInMemory ? null : queue.Record.Resource;
        // An auto-created queue reports such dead letters as blocked.
        if (
            queue.Options.DeadLetterExchange is [_, ..] exchange
            && !new QueueArguments(queue.Arguments).IsAutoCreated
            && call.Topology.FindExchange(queue.VirtualHost, exchange) is null
        )
            row["missing_dead_letter_exchange"] = exchange;
        if (queue.StoresTopic && AutoCreatedQueues.IsOrphaned(queue, call.Topology.FindQueue))
            row["orphaned"] = true;
        if (DeadLetterAccess.SourcesOf(queue, call.Topology) is [_, ..])
            row["automatic_dead_letter_queue"] = true;
        if (queue.Subscription is { } subscription)
            row["subscription"] = RowOf(subscription);
        if (queue.RequiredTopic is not null && !call.Topology.BindingsTo(queue).Exists(one => queue.IsTopicBinding(one.Source, one.Record)))
            row["unbound"] = true;
        if (!isRunning)
            return row;
        if (leaders.Exists(leader => leader.HasOnlyUnmatched))
            row["unmatched"] = true;
        if (leaders.Exists(leader => leader.IsFull))
            row["full"] = true;
        var totals = new QueueTotals(leaders);
        row["node"] = ClientLogin.NameOf(queue.LeaderOf(0, call.Node));
        row["consumers"] = totals.Consumers;
        row["message_stats"] = totals.Stats;
        row["message_bytes"] = leaders.Sum(leader => leader.ReadyBytes + leader.UnacknowledgedBytes);
        row["message_bytes_ready"] = leaders.Sum(leader => leader.ReadyBytes);
        row["message_bytes_unacknowledged"] = leaders.Sum(leader => leader.UnacknowledgedBytes);
        return totals.AddCounts(row);
    }
}

/// <summary>Sums the statistics of a set of queue leaders.</summary>
internal sealed class QueueTotals(List<SurveyResult.LeaderFacts> leaders)
{
    /// <summary>The number of consumers. Only partition 0 is counted, because every leader of a queue knows each consumer.</summary>
    public int Consumers => leaders.Where(leader => leader.Partition == 0).Sum(leader => leader.Consumers);

    public JsonObject Stats => MessageStats.Of(leaders);

    public JsonObject AddCounts(JsonObject row)
    {
        row["messages"] = leaders.Sum(leader => leader.Ready + leader.Unacknowledged);
        row["messages_ready"] = leaders.Sum(leader => leader.Ready);
        row["messages_unacknowledged"] = leaders.Sum(leader => leader.Unacknowledged);
        return row;
    }
}
