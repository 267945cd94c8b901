using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;
using EasyNetQ.Management.Client;
using EasyNetQ.Management.Client.Model;
using LogCluster.Harness.Processes;
using RabbitMQ.Client;
using RabbitMQ.Client.Events;

namespace LogCluster.AmqpComparison.Management;

/// <summary>Calls of EasyNetQ's management client and of rabbitmqadmin, right and wrong, in a virtual host of their own.</summary>
internal sealed class ApiSteps(ApiPorts ports, string rabbitmqadmin) : IAsyncDisposable
{
    private const string Host = "managed";

    private readonly ManagementClient _api = new(ports.Address, "guest", "guest", timeout: Wait.DefaultTimeout);
    private readonly string _export = Path.GetTempFileName();
    private IConnection? _client;

    public List<ApiStep> All =>
        [.. OfEasyNetQ, .. OfAdmin, .. OfOtherTools, Change(() => _api.DeleteVhostAsync(Host)), Read(() => _api.GetQueuesAsync(Host))];

    private ApiStep[] OfEasyNetQ =>
        [
            Change(() => _api.CreateVhostAsync(Host)),
            Read(() => _api.GetVhostsAsync()),
            Read(() => _api.IsAliveAsync(Host)),
            Read(() => _api.HaveAnyClusterAlarmsAsync()),
            Read(async () => (await _api.GetNodesAsync()).All(node => node.Running)),
            Change(() => _api.CreatePolicyAsync(new Policy("short", "^orders$", new(MaxLength: 10), Host))),
            Change(() => _api.CreateExchangeAsync(Host, "events", new ExchangeInfo("topic"))),
            Change(() => _api.CreateExchangeAsync(Host, "events", new ExchangeInfo("direct"))),
            Change(() => _api.CreateExchangeAsync(Host, "amq.own", new ExchangeInfo("direct"))),
            Change(() => _api.CreateExchangeAsync(Host, "odd", new ExchangeInfo("odd"))),
            Change(() => _api.CreateQueueAsync(Host, "orders", new QueueInfo(Arguments: Table("x-message-ttl", 3_600_000)))),
            Change(() => _api.CreateQueueAsync(Host, "orders", new QueueInfo())),
            Change(() => _api.CreateQueueAsync("none", "orders", new QueueInfo())),
            Change(() => _api.CreateQueueBindingAsync(Host, "events", "orders", new BindingInfo("order.#"))),
            Change(() => _api.CreateQueueBindingAsync(Host, "events", "none", new BindingInfo(""))),
            Change(() => _api.CreateExchangeBindingAsync(Host, "amq.topic", "events", new BindingInfo("a.* ~/é"))),
            Read(() => _api.GetPoliciesAsync()),
            Read(async () => (await _api.GetExchangesAsync(Host)).Where(exchange => exchange.Name != "amq.rabbitmq.trace")),
            Read(() => _api.GetBindingsAsync(Host)),
            Read(() => _api.GetBindingsForQueueAsync(Host, "orders")),
            Read(() => _api.GetBindingsWithSourceAsync(Host, "events")),
            Read(() => _api.GetBindingsWithDestinationAsync(Host, "events")),
            Once(() => _api.PublishAsync(Host, "events", new PublishInfo("order.paid", "é", Properties: Table("headers", Table("n", 1))))),
            Once(() => _api.PublishAsync(Host, "events", new PublishInfo("order.paid", "/w==", PayloadEncoding.Base64))),
            Once(() => _api.PublishAsync(Host, "events", new PublishInfo("nowhere", ""))),
            Once(() => _api.PublishAsync(Host, "none", new PublishInfo("", ""))),
            Once(() => _api.GetMessagesFromQueueAsync(Host, "orders", new(5, AckMode.AckRequeueTrue))),
            Change(ConsumeAsync),
            Read(() => _api.GetQueuesAsync(Host)),
            Read(() => _api.GetQueueAsync(Host, "orders")),
            Read(() => _api.GetQueueAsync(Host, "none")),
            Read(async () =>
                (await _api.GetQueueAsync(Host, "orders")).MessageStats is { } all
                    ? new[] { $"in {all.Publish}", $"out {all.DeliverGet}", $"again {all.Redeliver}" }
                    : null
            ),
            Read(() => _api.GetConnectionsAsync()),
            Read(() => _api.GetChannelsAsync()),
            Read(() => _api.GetConsumersAsync()),
            Read(async () => (await _api.GetOverviewAsync()).ObjectTotals with { Exchanges = 0, Queues = 0 }),
            Read(async () => (await _api.GetDefinitionsAsync()).Queues.Where(queue => queue.Vhost == Host)),
            Admin("list connections user vhost channels state"),
            Change(async () => await _api.CloseConnectionAsync((await _api.GetConnectionsAsync())[0].Name)),
            Read(() => Task.FromResult(_client!.CloseReason?.ReplyCode ?? 0)),
            Change(async () => await _api.DeleteBindingAsync((await _api.GetBindingsWithSourceAsync(Host, "amq.topic"))[0])),
            Change(() => _api.DeleteQueueAsync(Host, "none")),
            Change(() => _api.DeleteExchangeAsync(Host, "amq.topic")),
        ];

    private ApiStep[] OfAdmin =>
        [
            Admin("declare exchange name=mail type=fanout"),
            Admin("declare queue name=out/box queue_type=quorum"),
            Admin("declare binding source=mail destination=out/box"),
            Admin("""declare policy name=old pattern=box definition={"message-ttl":600000} priority=2"""),
            Admin("""publish exchange=mail routing_key=a payload=hello properties={"app_id":"shell"}"""),
            Admin("publish routing_key=orders payload=third"),
            Admin("list queues name type durable policy messages_ready messages_unacknowledged consumers"),
            Admin("get queue=orders count=2 ackmode=ack_requeue_false"),
            Admin("purge queue name=orders"),
            Admin($"export {_export}"),
            Admin("delete binding source=mail destination_type=queue destination=out/box"),
            Admin("delete policy name=old"),
            Admin("delete queue name=out/box"),
            Admin("delete exchange name=mail"),
            Admin("list bindings"),
            Admin($"import {_export}"),
            Admin("list bindings"),
            Admin("list policies"),
            Admin("list queues name messages arguments"),
            Admin("show overview product_name"),
        ];

    /// <summary>The reads of probes, of Terraform and of monitors.</summary>
    private IEnumerable<ApiStep> OfOtherTools =>
        new[]
        {
            $"vhost-limits/{Host}",
            "vhost-limits/none",
            "user-limits",
            $"operator-policies/{Host}",
            $"operator-policies/{Host}/none",
            $"parameters/shovel/{Host}",
            $"vhosts/{Host}/topic-permissions",
            "nodes/none",
            "nodes/none/memory",
            "channels/none",
            "connections/username/none",
            $"queues/{Host}?page=1&use_regex=true&name=%5E(%3F!out)&columns=name",
            "healthchecks/node",
            "health/checks/protocol-listener/amqp",
            "health/checks/protocol-listener/mqtt",
            $"health/checks/port-listener/{ports.Http}",
            "health/checks/port-listener/x",
            "health/checks/certificate-expiration/1/days",
            "health/checks/certificate-expiration/1/eons",
            "health/checks/below-node-connection-limit",
            "health/checks/ready-to-serve-clients",
            "health/checks/metadata-store/initialized",
            $"health/checks/quorum-queues-without-elected-leaders/vhost/{Host}/pattern/box",
        }.Select(Get);

    public async ValueTask DisposeAsync()
    {
        await (_client?.DisposeAsync() ?? default);
        _api.Dispose();
        File.Delete(_export);
    }

    private static Dictionary<string, object?> Table(string name, object value) => new() { [name] = value };

    private static ApiStep Read<T>(Func<Task<T>> call, [CallerArgumentExpression(nameof(call))] string name = "") =>
        new(name, IsRead: true, async () => await call());

    private static ApiStep Once<T>(Func<Task<T>> call, [CallerArgumentExpression(nameof(call))] string name = "") =>
        Read(call, name) with
        {
            IsRead = false,
        };

    private static ApiStep Change(Func<Task> call, [CallerArgumentExpression(nameof(call))] string name = "") =>
        Once(
            async () =>
            {
                await call();
                return "done";
            },
            name
        );

    /// <summary>Compares the status, and the body of a success. Of a health check only its verdict counts.</summary>
    private ApiStep Get(string path) => new($"GET {path}", IsRead: true, async () =>
        {
            using var http = new HttpClient
            {
                DefaultRequestHeaders = { Authorization = new("Basic", Convert.ToBase64String("guest:guest"u8)) },
            };
            using var response = await http.GetAsync(new Uri(ports.Address, $"api/{path}"));
            var body = response.IsSuccessStatusCode ? JsonNode.Parse(await response.Content.ReadAsStringAsync()) : null;
            var compared = path.StartsWith("health", StringComparison.Ordinal) ? body?["status"]?.DeepClone() : body;
            return new JsonObject { ["status"] = (int)response.StatusCode, ["body"] = compared };
        });

    /// <summary>Each of these must succeed.</summary>
    private ApiStep Admin(string command) =>
        new($"rabbitmqadmin {command}", IsRead: command.StartsWith("list", StringComparison.Ordinal), async () =>
        {
            var output = await new Tool(
                "python3",
                [rabbitmqadmin, "-H", "127.0.0.1", "-P", $"{ports.Http}", "-V", Host, "-f", "raw_json", .. command.Split(' ')]
            ).OutputAsync();
            return output is ['[' or '{', ..] ? JsonNode.Parse(output) : output.Replace(_export, "FILE", StringComparison.Ordinal);
        });

    /// <summary>Holds one message.</summary>
    private async Task ConsumeAsync()
    {
        _client = await new ConnectionFactory
        {
            Uri = new($"amqp://127.0.0.1:{ports.Amqp}/{Host}"),
            AutomaticRecoveryEnabled = false,
        }.CreateConnectionAsync("till");
        var channel = await _client.CreateChannelAsync();
        await channel.BasicQosAsync(prefetchSize: 0, prefetchCount: 1, global: false);
        await channel.BasicConsumeAsync("orders", autoAck: false, "worker", new AsyncEventingBasicConsumer(channel));
    }
}
