using System.Globalization;
using System.Text;
using System.Text.Json.Nodes;
using LogCluster.Admin.Connections;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Admin.Amqp;

/// <summary>
/// Administers AMQP queues and connections through the management API. Calls use the Kafka protocol, so they require no management port or
/// separate credentials. Lists are empty without AMQP. A null virtual host selects all virtual hosts.
/// </summary>
public sealed class ManagementClient(Cluster cluster)
{
    public const string DefaultHost = "/";

    /// <summary>The maximum message body size. A node accepts twice as much, which leaves room for Base64 and the properties.</summary>
    private const int BodyBytesMax = 1 << 20;

    public Task<List<AmqpConnectionRow>> ConnectionsAsync(string? host = null) =>
        ListAsync(ConnectionOf, host is null ? ["connections"] : ["vhosts", host, "connections"]);

    /// <summary>Lists the exchanges, except for standard exchanges without bindings.</summary>
    public async Task<List<AmqpExchangeRow>> ExchangesAsync()
    {
        var bindings = (await BindingsAsync(host: null)).ToLookup(binding => (binding.Vhost, binding.Source));
        var exchanges = await ListAsync(
            row => new AmqpExchangeRow(
                $"{row["vhost"]}",
                $"{row["name"]}",
                $"{row["type"]}",
                (string?)row["topic"],
                [.. bindings[($"{row["vhost"]}", $"{row["name"]}")]]
            )
            {
                PublishInRate = RateOf(row, "publish_in"),
                PublishOutRate = RateOf(row, "publish_out"),
            },
            "declared-exchanges"
        );
        return exchanges.FindAll(one => one.Bindings.Length > 0 || !one.Name.StartsWith("amq.", StringComparison.Ordinal));
    }

    /// <summary>
    /// Finds the topic and group of a durable queue. If several queues have the name, only the default virtual host matches. Returns null
    /// if none matches or the lookup is unavailable.
    /// </summary>
    public async Task<AmqpQueueStorage?> FindStorageAsync(string name)
    {
        var rows = await TryListStorageAsync("queue-names", name);
        return (rows is [var only] ? only : rows.Find(row => row.Vhost == DefaultHost)) is { } found ? found with { Name = name } : null;
    }

    /// <summary>Lists the topic and group of each durable queue; empty if the lookup is currently unavailable.</summary>
    public async Task<List<AmqpQueueStorage>> StorageAsync() => (await StorageWithHiddenAsync()).FindAll(queue => !queue.IsHidden);

    /// <summary>Lists the storage of all durable queues, including the hidden queues for the due messages of delayed exchanges.</summary>
    internal Task<List<AmqpQueueStorage>> StorageWithHiddenAsync() => TryListStorageAsync("queue-names");

    /// <summary>Returns whether the caller is authorized only by RabbitMQ tags and permissions; false if the lookup fails.</summary>
    public async Task<bool> HasOnlyPermissionsAsync()
    {
        try
        {
            return await ReadAsync("has-only-permissions") is (200, { } json) && (bool)json;
        }
        catch (Exception e) when (e is AdminException or IOException)
        {
            return false;
        }
    }

    /// <summary>Describes the bindings, alternate exchanges, dead-lettering and policies that no longer work.</summary>
    internal async Task<List<string>> StoppedRoutesAsync() => await ListAsync(row => $"{row}", "stopped-routes").IfAllowedAsync() ?? [];

    /// <summary>Describes the routes that would stop working if this user lost its permissions.</summary>
    internal async Task<List<string>> RoutesOfAsync(string user) =>
        await ListAsync(row => $"{row}", "users", user, "routes").IfAllowedAsync() ?? [];

    /// <summary>Returns a user as the management API shows it; null if the caller cannot read it there.</summary>
    internal async Task<JsonNode?> TryFindUserAsync(string user) => await ReadAsync("users", user) is (200, var json) ? json : null;

    public async Task<bool> IsServedAsync() => (await ReadAsync("queue-names")).Status != 0;

    internal Task<List<AmqpQueueRow>> QueuesAsync(string? host) => ListAsync(QueueOf, "queues", host);

    /// <summary>Returns a queue by name; null if it does not exist or the caller may not see it.</summary>
    internal async Task<AmqpQueueRow?> FindQueueAsync(string host, string name) =>
        await GetAsync("queues", host, name) is { } row ? QueueOf(row) : null;

    /// <summary>Lists bindings, except for each queue's implicit binding to the default exchange.</summary>
    internal async Task<List<AmqpBindingRow>> BindingsAsync(string? host, string? queue = null) =>
        (await ListAsync(BindingOf, queue is null ? ["bindings", host] : ["queues", host, queue, "bindings"])).FindAll(row =>
            row.Source.Length > 0
        );

    /// <summary>
    /// Lists the topics of queues that can receive dead letters. <c>IsLast</c> marks a queue without its own dead-letter exchange.
    /// </summary>
    internal Task<List<(string Topic, bool IsLast)>> DeadLetterTopicsAsync() =>
        ListAsync(row => ($"{row["topic"]}", (bool)row["last"]!), "dead-letter-topics");

    /// <summary>Lists the topics of the source queues that can dead-letter into the queue stored in <c>topic</c>.</summary>
    internal Task<List<string>> DeadLetterOriginsAsync(string topic) => ListAsync(row => $"{row["topic"]}", "dead-letter-topics", topic);

    internal async Task<bool> HasAsync(params string[] path) => await GetAsync(path) is not null;

    /// <summary>Declares a durable queue. Argument values that parse as integers or Booleans are sent with those types.</summary>
    internal Task DeclareAsync(string host, string name, IEnumerable<KeyValuePair<string, string>> arguments) =>
        ChangeAsync("PUT", ["queues", host, name], new() { ["durable"] = true, ["arguments"] = TableOf(arguments, isTyped: true) });

    internal Task BindAsync(string host, string exchange, string queue, string key) =>
        ChangeAsync("POST", ["bindings", host, "e", exchange, "q", queue], new() { ["routing_key"] = key });

    /// <summary>Publishes a persistent message through the default exchange, and waits for its confirm.</summary>
    internal async Task PublishAsync(string host, string queue, byte[] body, IEnumerable<KeyValuePair<string, string>> headers)
    {
        if (!await PublishAsync(host, "amq.default", queue, body, headers))
            throw new AdminException($"The queue {queue} no longer exists.");
    }

    /// <summary>Publishes a persistent message to an exchange, and waits for its confirm. Returns whether it was routed.</summary>
    public async Task<bool> PublishAsync(
        string host,
        string exchange,
        string key,
        byte[] body,
        IEnumerable<KeyValuePair<string, string>> headers
    )
    {
        if (body.Length > BodyBytesMax)
            throw new AdminException(
                $"This tool can publish at most {BodyBytesMax} bytes to an AMQP queue. Use an AMQP client for larger messages."
            );
        var properties = new JsonObject { ["delivery_mode"] = 2 };
        if (TableOf(headers, isTyped: false) is { Count: > 0 } table)
            properties["headers"] = table;
        var message = new JsonObject
        {
            ["routing_key"] = key,
            ["payload"] = Convert.ToBase64String(body),
            ["payload_encoding"] = "base64",
            ["properties"] = properties,
        };
        return (bool?)(await ChangeAsync("POST", ["exchanges", host, exchange, "publish"], message))?["routed"] == true;
    }

    internal Task PurgeAsync(string host, string name) => ChangeAsync("DELETE", ["queues", host, name, "contents"]);

    internal Task DeleteAsync(string host, string name, bool force) =>
        ChangeAsync("DELETE", ["queues", host, name], query: force ? "?force=true" : "");

    internal Task CloseAsync(string connection) => ChangeAsync("DELETE", ["connections", connection]);

    internal static JsonObject TableOf(IEnumerable<KeyValuePair<string, string>> pairs, bool isTyped)
    {
        var table = new JsonObject();
        foreach (var (name, text) in pairs)
        {
            // Exchanges and keys are names, even if they have only digits.
            var mayBeTyped = isTyped && !name.Contains("dead-letter-", StringComparison.Ordinal) && name != "alternate-exchange";
            table[name] =
                mayBeTyped && long.TryParse(text, CultureInfo.InvariantCulture, out var number) ? (JsonNode)number
                : mayBeTyped && bool.TryParse(text, out var flag) ? (JsonNode)flag
                : (JsonNode)text;
        }

        return table;
    }

    private static AmqpQueueRow QueueOf(JsonNode row)
    {
        return new($"{row["vhost"]}", $"{row["name"]}", (string?)row["topic"], (string?)row["group"])
        {
            Figures = new((long?)row["messages_ready"], (long?)row["messages_unacknowledged"], (int?)row["consumers"])
            {
                Bytes = (long?)row["message_bytes"],
                Delivered = (long?)row["message_stats"]?["deliver_get"],
                PublishRate = RateOf(row, "publish"),
                DeliverRate = RateOf(row, "deliver_get"),
                RedeliverRate = RateOf(row, "redeliver"),
                AckRate = RateOf(row, "ack"),
            },
            Arguments = PairsOf(row["arguments"]),
            Policy = (string?)row["policy"],
            Type = $"{row["type"]}",
            IsOrphaned = (bool?)row["orphaned"] == true,
            IsAutomaticDeadLetterQueue = (bool?)row["automatic_dead_letter_queue"] == true,
            MissingExchange = (string?)row["missing_dead_letter_exchange"],
            Subscription = row["subscription"] is { } subscription ? SubscriptionOf(subscription) : null,
            HasOnlyUnmatched = (bool?)row["unmatched"] == true,
            IsUnbound = (bool?)row["unbound"] == true,
            IsFull = (bool?)row["full"] == true,
            Limit = (string?)row["topic"] == (string?)row["group"] ? new(LimitOf("max-length"), LimitOf("max-length-bytes")) : default,
            Consumers = [.. row["consumer_details"]?.AsArray().Select(one => ConsumerOf(one!)) ?? []],
        };

        long? LimitOf(string key) =>
            new[] { row["arguments"]?[$"x-{key}"], row["effective_policy_definition"]?[key] }
                .Select(value => long.TryParse($"{value}", CultureInfo.InvariantCulture, out var limit) ? limit : (long?)null)
                .Min();
    }

    private static double? RateOf(JsonNode row, string name) => (double?)row["message_stats"]?[$"{name}_details"]?["rate"];

    private static SubscriptionRow SubscriptionOf(JsonNode row) =>
        new($"{row["topic"]}", $"{row["name"]}", $"{row["client_id"]}", $"{row["selector"]}", (bool)row["durable"]!, (bool)row["shared"]!);

    private static AmqpBindingRow BindingOf(JsonNode row) =>
        new(
            $"{row["vhost"]}",
            $"{row["source"]}",
            $"{row["routing_key"]}",
            $"{row["destination"]}",
            $"{row["destination_type"]}" == "queue",
            PairsOf(row["arguments"])
        )
        {
            IsDead = (bool?)row["dead"] == true,
        };

    private static QueueConsumer ConsumerOf(JsonNode row) =>
        new($"{row["consumer_tag"]}", $"{row["channel_details"]!["user"]}")
        {
            Connection = $"{row["channel_details"]!["connection_name"]}",
            Prefetch = (int)row["prefetch_count"]!,
            Channel = (string?)row["channel_details"]!["name"],
            Name = (string?)row["client_name"],
            Unacknowledged = (int?)row["messages_unacknowledged"],
            OldestDeliverySeconds = (long?)row["oldest_delivery_age_ms"] / 1000.0,
            Acknowledges = (bool)row["ack_required"]!,
            Selector = (row["arguments"] as JsonObject)?["selector"]?.ToString(),
        };

    private static AmqpConnectionRow ConnectionOf(JsonNode row) =>
        new(
            $"{row["vhost"]}",
            $"{row["name"]}",
            $"{row["user_provided_name"] ?? row["client_properties"]!["product"] ?? row["container_id"]}",
            $"{row["user"]}",
            $"{row["state"]}",
            (int)row["channels"]!,
            (long)row["connected_at"]!,
            $"{row["protocol"]}".Replace("1-0", "1.0", StringComparison.Ordinal),
            [.. row["links"]?.AsArray().Select(link => LinkOf(link!)) ?? []]
        );

    private static AmqpLinkRow LinkOf(JsonNode link) =>
        new(
            $"{link["link_name"]}",
            link["source_address"] is null ? "sender" : "receiver",
            $"{link["source_address"] ?? link["target_address"]}",
            (long)link["credit"]!,
            (int)(link["unconfirmed_messages"] ?? link["unsettled_messages"])!
        );

    private static string[] PairsOf(JsonNode? table) => [.. table!.AsObject().Select(entry => $"{entry.Key}={entry.Value}")];

    private static string PathOf(string?[] path) => string.Join('/', path.OfType<string>().Select(Uri.EscapeDataString));

    private static (int Status, JsonNode? Json) ResultOf(RpcResult<HttpReply> result)
    {
        var (status, json) = result.ToManagementReply();
        return (status, json.IsEmpty ? null : JsonNode.Parse(json.Span));
    }

    /// <summary>Converts an error response to an exception. RabbitMQ uses status 401 for a missing permission.</summary>
    private static AdminException RefusalOf(int status, JsonNode? json) =>
        new($"AMQP: {Explain($"{json?["reason"]}")}.", status == 503 ? AdminFault.QueuesUnavailable : AdminFault.Other)
        {
            Error = status == 401 ? ErrorCode.TopicAuthorizationFailed : ErrorCode.None,
        };

    /// <summary>Translates the identifiers that the management API returns for compatibility with RabbitMQ.</summary>
    private static string Explain(string reason) =>
        reason switch
        {
            "vhost_or_user_not_found" => "the virtual host or the user does not exist. Create both before you set permissions",
            "vhost_not_found" => "the virtual host does not exist",
            _ => reason.TrimEnd('.'),
        };

    private async Task<List<AmqpQueueStorage>> TryListStorageAsync(params string[] path)
    {
        try
        {
            if (await ReadAsync(path) is not (200, JsonArray rows))
                return [];
            return
            [
                .. rows.Select(row => new AmqpQueueStorage(
                    $"{row!["vhost"]}",
                    $"{row["name"]}",
                    $"{row["topic"]}",
                    $"{row["group"]}",
                    (bool?)row["dead_letters"] == true
                )
                {
                    IsHidden = (bool?)row["hidden"] == true,
                }),
            ];
        }
        catch (AdminException e) when (e.Error != ErrorCode.None)
        {
            return [];
        }
    }

    private async Task<List<T>> ListAsync<T>(Func<JsonNode, T> read, params string?[] path) =>
        [.. (await GetAsync(path))?.AsArray().Select(row => read(row!)) ?? []];

    /// <summary>Reads a management API resource; null if it does not exist.</summary>
    internal async Task<JsonNode?> GetAsync(params string?[] path) =>
        await ReadAsync(path) switch
        {
            (0 or 404, _) => null,
            (200, var json) => json,
            var (status, json) => throw RefusalOf(status, json),
        };

    private async Task<(int Status, JsonNode? Json)> ReadAsync(params string?[] path) =>
        ResultOf(await cluster.CallAnyAsync(RpcCalls.ReadAmqp, new() { Method = "GET", Target = PathOf(path) }));

    /// <summary>Lets a broker validate a PUT request without applying it. Brokers before 0.13.0 cannot, and respond with 405.</summary>
    internal async Task ValidateAsync(string[] path, JsonObject body)
    {
        if (await SendChangeAsync("POST", PathOf([.. path, "check"]), body) is (>= 300 and not 405 and var status, var json))
            throw RefusalOf(status, json);
    }

    /// <summary>Sends a change request. It never retries on another broker, because the first broker may have applied the change.</summary>
    internal async Task<JsonNode?> ChangeAsync(string method, string[] path, JsonObject? body = null, string query = "")
    {
        var broker = await cluster.AnyAsync();
        return await SendChangeAsync(method, PathOf(path) + query, body) switch
        {
            (0, _) => throw new AdminException(
                $"{broker.Address} is too old for this tool to change AMQP resources. Upgrade it, or use the management API."
            ),
            (< 300, var json) => json,
            var (status, json) => throw RefusalOf(status, json),
        };
    }

    private async Task<(int Status, JsonNode? Json)> SendChangeAsync(string method, string target, JsonObject? body)
    {
        var request = new HttpCall
        {
            Method = method,
            Target = target,
            Body = Encoding.UTF8.GetBytes(body?.ToJsonString() ?? ""),
        };
        return ResultOf(await cluster.CallAnyAsync(RpcCalls.ChangeAmqp, request));
    }
}

/// <summary>A queue as reported by the management API. Topic and group are null for a temporary queue.</summary>
internal sealed record AmqpQueueRow(string Vhost, string Name, string? Topic, string? Group)
{
    public required QueueFigures Figures { get; init; }

    public required string[] Arguments { get; init; }

    public required string? Policy { get; init; }

    /// <summary>The queue type: classic or quorum.</summary>
    public string Type { get; init; } = "classic";

    /// <summary>Whether it is the dead-letter queue of a subscription that was deleted.</summary>
    public bool IsOrphaned { get; init; }

    /// <summary>Whether the broker moves another queue's dead letters here, although no dead-letter exchange routes to it.</summary>
    public bool IsAutomaticDeadLetterQueue { get; init; }

    public required string? MissingExchange { get; init; }

    public required LengthLimit Limit { get; init; }

    /// <summary>The priority assigned to messages that specify none. It applies only to priority queues.</summary>
    public byte DefaultPriority =>
        Subscription is not null || Arguments.Contains("x-queue-type=quorum", StringComparer.Ordinal) ? JmsFields.DefaultPriority : default;

    public SubscriptionRow? Subscription { get; init; }

    /// <summary>Whether messages are ready, but no consumer's selector matches any of them.</summary>
    public bool HasOnlyUnmatched { get; init; }

    /// <summary>Whether the queue is a subscription that lacks the binding to its topic, and so receives no messages.</summary>
    public bool IsUnbound { get; init; }

    /// <summary>Whether the queue is temporary, and had no room for its last message.</summary>
    public bool IsFull { get; init; }

    /// <summary>The queue's consumers; empty in a queue listing.</summary>
    public required QueueConsumer[] Consumers { get; init; }
}

/// <summary>A JMS topic subscription. The name, client id and selector may be empty.</summary>
public sealed record SubscriptionRow(string Topic, string Name, string ClientId, string Selector, bool IsDurable, bool IsShared)
{
    public string Kind => (IsShared ? "shared " : "") + (IsDurable ? "durable" : "non-durable");
}

/// <summary>A queue's maximum number of ready messages and their maximum total body size. Null means unlimited.</summary>
internal readonly record struct LengthLimit(long? Count, long? Bytes);

/// <summary>The message counts and throughput of a queue. Null is unknown: a queue that is down has no figures.</summary>
public sealed record QueueFigures(long? Ready, long? Unacknowledged, int? Consumers)
{
    /// <summary>The estimated size of the ready and unacknowledged messages.</summary>
    public long? Bytes { get; init; }

    /// <summary>The number of deliveries since the queue's current leader started.</summary>
    public long? Delivered { get; init; }

    public double? PublishRate { get; init; }

    public double? DeliverRate { get; init; }

    public double? RedeliverRate { get; init; }

    public double? AckRate { get; init; }
}

/// <summary>A queue consumer, identified by consumer tag and user for AMQP, or by member id and client for a share group.</summary>
public sealed record QueueConsumer(string Id, string Client)
{
    /// <summary>The AMQP connection name; null for a share group member.</summary>
    public string? Connection { get; init; }

    /// <summary>The AMQP channel name, within which the consumer tag is unique; null for a share group member.</summary>
    public string? Channel { get; init; }

    /// <summary>The name that the application has given its connection; null if it has none.</summary>
    public string? Name { get; init; }

    /// <summary>The deliveries that the consumer has not acknowledged; null if the cluster does not report them.</summary>
    public int? Unacknowledged { get; init; }

    /// <summary>The age of the oldest of those deliveries; null without one.</summary>
    public double? OldestDeliverySeconds { get; init; }

    /// <summary>The prefetch count; 0 for no limit, and null for a share group member.</summary>
    public int? Prefetch { get; init; }

    public bool Acknowledges { get; init; } = true;

    /// <summary>The consumer's JMS selector, possibly truncated; null if it has no selector.</summary>
    public string? Selector { get; init; }
}

/// <summary>The topic and the group of a durable queue.</summary>
/// <param name="HoldsDeadLetters">
/// Whether the queue receives from a dead-letter exchange and has no dead-letter exchange of its own.
/// </param>
public sealed record AmqpQueueStorage(string Vhost, string Name, string Topic, string Group, bool HoldsDeadLetters)
{
    internal bool IsHidden { get; init; }
}

/// <summary>
/// An AMQP exchange and its bindings. <c>Topic</c> stores the pending messages of a delayed exchange, and is otherwise null.
/// </summary>
public sealed record AmqpExchangeRow(string Vhost, string Name, string Type, string? Topic, AmqpBindingRow[] Bindings)
{
    /// <summary>The messages per second that clients publish to the exchange; null if the broker does not report it.</summary>
    public double? PublishInRate { get; init; }

    /// <summary>The copies of those messages per second that are routed to queues.</summary>
    public double? PublishOutRate { get; init; }
}

public sealed record AmqpBindingRow(string Vhost, string Source, string Key, string Target, bool IsToQueue, string[] Arguments)
{
    /// <summary>Whether the binding routes nothing because its creator has lost a permission.</summary>
    public bool IsDead { get; init; }
}

public sealed record AmqpConnectionRow(
    string Vhost,
    string Name,
    string Client,
    string User,
    string State,
    int Channels,
    long ConnectedMs,
    string Protocol,
    AmqpLinkRow[] Links
);

/// <summary>A link of an AMQP 1.0 connection.</summary>
/// <param name="Role">The client's role: sender or receiver.</param>
/// <param name="Address">Empty for an anonymous link.</param>
public sealed record AmqpLinkRow(string Name, string Role, string Address, long Credit, int Unsettled);
