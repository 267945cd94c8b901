using System.Text.Json.Nodes;
using LogCluster.Admin.Connections;
using LogCluster.Protocol;

namespace LogCluster.Admin.Amqp;

/// <summary>
/// Reads the queues and the clients of AMQP. It makes calls of the management API through Kafka's protocol, so it needs neither that port
/// nor another login. A cluster without AMQP has empty lists. A null virtual host stands for all.
/// </summary>
public sealed class AmqpReader(Cluster cluster)
{
    public Task<List<AmqpQueueRow>> QueuesAsync(string? host = null) => ListAsync(QueueOf, "queues", host);

    public async Task<AmqpQueueDetails> DescribeAsync(string host, string name)
    {
        var queue = await GetAsync("queues", host, name) ?? throw new AdminException($"The vhost {host} has no queue {name}.");
        return new(
            QueueOf(queue),
            [.. queue["consumer_details"]!.AsArray().Select(row => ConsumerOf(row!))],
            await ListAsync(BindingOf, "queues", host, name, "bindings")
        );
    }

    public Task<List<AmqpExchangeRow>> ExchangesAsync(string? host = null) =>
        ListAsync(
            row => new AmqpExchangeRow(
                $"{row["vhost"]}",
                $"{row["name"]}",
                $"{row["type"]}",
                PairsOf(row["arguments"]),
                (string?)row["topic"]
            ),
            "exchanges",
            host
        );

    public Task<List<AmqpBindingRow>> BindingsAsync(string? host) => ListAsync(BindingOf, "bindings", host);

    public Task<List<AmqpConsumerRow>> ConsumersAsync(string? host) => ListAsync(ConsumerOf, "consumers", host);

    public Task<List<AmqpConnectionRow>> ConnectionsAsync(string? host = null) =>
        ListAsync(ConnectionOf, host is null ? ["connections"] : ["vhosts", host, "connections"]);

    /// <summary>
    /// Where the durable queue with this name is stored: that of the default virtual host, or else the only one. Null if there is none, or
    /// if the cluster cannot say so at once.
    /// </summary>
    public async Task<AmqpQueueStorage?> FindStorageAsync(string name)
    {
        try
        {
            if (await CallAsync("queue-names", name) is not (200, JsonArray rows))
                return null;
            var row = rows.Count == 1 ? rows[0] : rows.FirstOrDefault(one => $"{one!["vhost"]}" == "/");
            return row is null ? null : new($"{row["topic"]}", $"{row["group"]}");
        }
        catch (AdminException e) when (e.Error != ErrorCode.None)
        {
            return null;
        }
    }

    /// <summary>The topics of the queues that may get dead letters. The last queue of a chain has no dead-letter exchange.</summary>
    internal Task<List<(string Topic, bool IsLast)>> DeadLetterTopicsAsync() =>
        ListAsync(row => ($"{row["topic"]}", (bool)row["last"]!), "dead-letter-topics");

    private static AmqpQueueRow QueueOf(JsonNode row)
    {
        return new(
            $"{row["vhost"]}",
            $"{row["name"]}",
            $"{row["state"]}",
            (long?)row["messages_ready"],
            (long?)row["messages_unacknowledged"],
            (int?)row["consumers"],
            RateOf("publish"),
            RateOf("deliver_get"),
            RateOf("ack"),
            PairsOf(row["arguments"]),
            (string?)row["policy"],
            (string?)row["topic"],
            (string?)row["group"]
        );

        double? RateOf(string name) => (double?)row["message_stats"]?[$"{name}_details"]?["rate"];
    }

    private static AmqpBindingRow BindingOf(JsonNode row) =>
        new(
            $"{row["vhost"]}",
            $"{row["source"]}",
            $"{row["routing_key"]}",
            $"{row["destination"]}",
            $"{row["destination_type"]}",
            PairsOf(row["arguments"])
        );

    private static AmqpConsumerRow ConsumerOf(JsonNode row) =>
        new(
            $"{row["queue"]!["vhost"]}",
            $"{row["queue"]!["name"]}",
            $"{row["consumer_tag"]}",
            $"{row["channel_details"]!["user"]}",
            $"{row["channel_details"]!["name"]}",
            (int)row["prefetch_count"]!,
            (bool)row["ack_required"]!
        );

    private static AmqpConnectionRow ConnectionOf(JsonNode row) =>
        new(
            $"{row["vhost"]}",
            $"{row["name"]}",
            $"{row["user_provided_name"] ?? row["client_properties"]!["product"]}",
            $"{row["user"]}",
            $"{row["state"]}",
            (int)row["channels"]!,
            (long)row["connected_at"]!
        );

    private static string[] PairsOf(JsonNode? table) => [.. table!.AsObject().Select(entry => $"{entry.Key}={entry.Value}")];

    private async Task<List<T>> ListAsync<T>(Func<JsonNode, T> read, params string?[] path) =>
        [.. (await GetAsync(path))?.AsArray().Select(row => read(row!)) ?? []];

    /// <summary>Null if there is no such thing.</summary>
    private async Task<JsonNode?> GetAsync(params string?[] path) =>
        await CallAsync(path) switch
        {
            (_, null) => null,
            (200, var json) => json,
            (_, { } json) => throw new AdminException($"{json["reason"]}"),
        };

    private async Task<(int Status, JsonNode? Json)> CallAsync(params string?[] path)
    {
        var request = new DescribeClusterRequest { AmqpPath = string.Join('/', path.OfType<string>().Select(Uri.EscapeDataString)) };
        using var response = await cluster.CallAnyAsync(any => any.SendAsync(request));
        response.Body.ErrorCode.ThrowIfError("AMQP");
        var status = response.Body.AmqpStatus;
        return (status, status is 0 or 404 ? null : JsonNode.Parse(response.Body.AmqpJson.Span));
    }
}

/// <summary>A queue with its rates a second. One that is down has no figures, and a temporary one neither topic nor group.</summary>
public sealed record AmqpQueueRow(
    string Vhost,
    string Name,
    string State,
    long? Ready,
    long? Unacknowledged,
    int? Consumers,
    double? PublishRate,
    double? DeliverRate,
    double? AckRate,
    string[] Arguments,
    string? Policy,
    string? Topic,
    string? Group
);

public sealed record AmqpQueueStorage(string Topic, string Group);

public sealed record AmqpQueueDetails(AmqpQueueRow Queue, List<AmqpConsumerRow> Consumers, List<AmqpBindingRow> Bindings);

/// <summary>An exchange of AMQP. Only one that delays has pending messages, and a topic for them.</summary>
public sealed record AmqpExchangeRow(string Vhost, string Name, string Type, string[] Arguments, string? Topic);

public sealed record AmqpBindingRow(string Vhost, string Source, string Key, string Target, string TargetKind, string[] Arguments);

public sealed record AmqpConsumerRow(string Vhost, string Queue, string Tag, string User, string Channel, int Prefetch, bool Acknowledges);

public sealed record AmqpConnectionRow(string Vhost, string Name, string Client, string User, string State, int Channels, long ConnectedMs);
