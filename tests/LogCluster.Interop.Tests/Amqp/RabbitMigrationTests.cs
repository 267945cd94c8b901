using System.Diagnostics;
using System.Text;
using LogCluster.Interop.Exchanges;
using RabbitMQ.Client;
using Xunit.Abstractions;

namespace LogCluster.Interop.Amqp;

/// <summary><c>logctl migrate rabbitmq</c>. It treats both ends alike, so the quick test needs no RabbitMQ.</summary>
public sealed class RabbitMigrationTests(ITestOutputHelper output)
{
    private const int BatchCount = 250;

    private const string Definitions = """
        {
          "vhosts": [{"name": "shop"}],
          "policies": [{"vhost": "shop", "name": "old", "pattern": "^orders$", "definition": {"message-ttl": 86400000}}],
          "exchanges": [{"vhost": "shop", "name": "events", "type": "topic", "durable": true, "auto_delete": false, "arguments": {}}],
          "queues": [
            {"vhost": "shop", "name": "orders", "durable": true, "auto_delete": false, "arguments": {}},
            {"vhost": "shop", "name": "bills", "durable": true, "auto_delete": false, "arguments": {"x-queue-type": "quorum"}},
            {"vhost": "shop", "name": "brief", "durable": true, "auto_delete": true, "arguments": {}},
            {"vhost": "shop", "name": "replies", "durable": false, "auto_delete": true, "arguments": {}}
          ],
          "bindings": [
            {"vhost": "shop", "source": "events", "destination": "orders", "destination_type": "queue", "routing_key": "order.*"},
            {"vhost": "shop", "source": "events", "destination": "replies", "destination_type": "queue", "routing_key": "reply"}
          ]
        }
        """;

    [Fact]
    public async Task A_move_waits_for_a_full_target_and_keeps_order_keys_and_properties()
    {
        await using var first = await AmqpNodes.StartAsync(1);
        await using var second = await AmqpNodes.StartAsync(1);
        using Side from = new(first.AmqpPorts[0], first.ApiPorts[0]),
            to = new(second.AmqpPorts[0], second.ApiPorts[0]);
        await from.Api.ExpectAsync(204, "POST definitions", Definitions);
        await using var old = await from.ConnectAsync();
        var texts = await FillAsync(old, "events", "order.paid", 600);
        await old.PublishAsync("brief", "kept");

        Assert.Contains("same cluster", (await Migrate(from, from, "--execute").TryAsync()).Errors);
        Assert.Contains("orders", await Migrate(from, to).OutputAsync());
        Assert.Equal("/", await to.Api.ReadAsync("vhosts", "name"));
        await Migrate(from, to, "--definitions-only", "--execute").RunAsync();
        await to.Api.UntilAsync("bills 0 ; brief 0 ; orders 0 old", "queues", "name", "messages", "policy");
        await to.Api.ExpectAsync(
            201,
            "PUT policies/shop/full",
            """{"pattern":"","priority":9,"definition":{"max-length":300,"overflow":"reject-publish"}}"""
        );
        var hasWaited = false;
        await Migrate(from, to, "--execute")
            .WithErrorsInOutput()
            .RunAsync(read: async printed =>
            {
                using var lines = new StreamReader(printed);
                while (await lines.ReadLineAsync() is { } line)
                {
                    if (hasWaited || !line.Contains("rejects messages", StringComparison.Ordinal))
                        continue;
                    hasWaited = true;
                    await to.Api.ExpectAsync(204, "DELETE policies/shop/full");
                }
            });
        Assert.True(hasWaited);
        await Migrate(from, to, "--execute").RunAsync();

        await from.Api.UntilAsync("bills 0; brief 0; orders 0; replies 0", "queues", "name", "messages");
        await using var moved = await to.ConnectAsync();
        Assert.Equal("kept", await moved.GetAsync("brief"));
        await moved.ConsumeAsync("orders");
        Assert.Equal(texts, await moved.ReceiveUntilAsync(texts[^1]));
        var delivery = moved.Received.Last().Delivery;
        Assert.Equal(("order.paid", "till"), (delivery.RoutingKey, delivery.BasicProperties.AppId));
        Assert.Equal(
            new Dictionary<string, object?> { ["size"] = (short)7, ["x-moved-exchange"] = "events"u8.ToArray() },
            delivery.BasicProperties.Headers
        );
    }

    [Fact]
    public async Task A_move_is_incomplete_if_a_queue_has_filled_again_behind_it()
    {
        await using var first = await AmqpNodes.StartAsync(1);
        await using var second = await AmqpNodes.StartAsync(1);
        using Side from = new(first.AmqpPorts[0], first.ApiPorts[0]),
            to = new(second.AmqpPorts[0], second.ApiPorts[0]);
        await from.Api.ExpectAsync(204, "POST definitions", Definitions);
        await using var old = await from.ConnectAsync();
        await old.PublishAsync("orders", "holds the move up");
        await Migrate(from, to, "--definitions-only", "--execute").RunAsync();
        await to.Api.ExpectAsync(
            201,
            "PUT policies/shop/full",
            """{"pattern":"","priority":9,"definition":{"max-length":0,"overflow":"reject-publish"}}"""
        );

        var start = new ProcessStartInfo(Executables.Logctl, Words(from, to, ["--execute"]))
        {
            UseShellExecute = false,
            RedirectStandardError = true,
            RedirectStandardOutput = true,
        };
        using var run = Process.Start(start)!;
        await Wait.UntilAsync(async () => (await run.StandardError.ReadLineAsync())!.Contains("rejects", StringComparison.Ordinal));
        await old.PublishAsync("bills", "late");
        await to.Api.ExpectAsync(204, "DELETE policies/shop/full");
        await run.WaitForExitAsync();

        Assert.Equal((1, "late"), (run.ExitCode, await old.GetAsync("bills")));
        Assert.Null(await old.GetAsync("orders"));
    }

    [Fact]
    public async Task The_quorum_queues_of_RabbitMQ_4_3_move_only_to_a_target_with_their_rules()
    {
        await using var first = await AmqpNodes.StartAsync(1, "amqp.quorum.queue.behavior=4.3");
        await using var second = await AmqpNodes.StartAsync(1);
        using Side from = new(first.AmqpPorts[0], first.ApiPorts[0]),
            to = new(second.AmqpPorts[0], second.ApiPorts[0]);
        await from.Api.ExpectAsync(204, "POST definitions", Definitions);
        Assert.Contains("set amqp.quorum.queue.behavior=4.3", (await Migrate(from, to, "--execute").TryAsync()).Errors);
        Assert.Equal("/", await to.Api.ReadAsync("vhosts", "name"));
        await from.Api.ExpectAsync(204, "DELETE queues/shop/bills");
        await Migrate(from, to).RunAsync();
    }

    [Fact]
    public async Task Migrated_dead_letters_are_redriven_only_to_a_target_that_the_operator_names()
    {
        await using var node = await AmqpNodes.StartAsync(1);
        await using var client = await AmqpClient.ConnectAsync(node.UriOf(1));
        await client.DeclareAsync("parked");
        await client.DeclareAsync("mails", new() { ["x-dead-letter-exchange"] = "", ["x-dead-letter-routing-key"] = "parked" });
        await PublishDeadAsync("mails");
        var redrive = new Tool(Executables.Logctl, "-b", node.Brokers.Bootstrap, "queues", "redrive", "parked", "--execute");
        Assert.Contains("publisher", (await redrive.TryAsync()).Errors);
        Assert.Null(await client.GetAsync("mails"));
        string[] named = ["deadletters", "redrive", "parked", "--origin", "mails", "--target", "mails", "--execute"];
        Assert.Contains("rejected", await new Tool(Executables.Logctl, ["-b", node.Brokers.Bootstrap, .. named]).OutputAsync());
        await Wait.UntilAsync(async () => await client.GetAsync("mails") == "letter");

        await client.DeclareAsync("unrelated");
        await PublishDeadAsync("unrelated");
        Assert.Contains("logctl queues move", (await redrive.TryAsync()).Errors);

        async Task PublishDeadAsync(string origin)
        {
            List<object> history =
            [
                new Dictionary<string, object?>
                {
                    ["queue"] = origin,
                    ["reason"] = "rejected",
                    ["count"] = 1L,
                },
            ];
            var properties = new BasicProperties
            {
                Persistent = true,
                Headers = new Dictionary<string, object?> { ["x-death"] = history },
            };
            await client.Channel.BasicPublishAsync("", "parked", mandatory: false, properties, "letter"u8.ToArray());
        }
    }

    [RabbitFact]
    [Trait("Category", "Long")]
    public async Task A_RabbitMQ_with_100000_messages_moves_while_its_applications_run_and_moves_back()
    {
        using var from = new Side(Ports.Free(1, 2), Ports.Free());
        await using var rabbit = new RabbitNode(RabbitNode.Executable!, from.Port, isFrugal: true, apiPort: from.ApiPort);
        await using var nodes = await AmqpNodes.StartAsync(1);
        using var to = new Side(nodes.AmqpPorts[0], nodes.ApiPorts[0]);
        await (await rabbit.ConnectAsync()).DisposeAsync();
        await from.Api.ExpectAsync(201, "PUT vhosts/shop");
        await from.Api.ExpectAsync(204, "POST definitions", Definitions);
        await using var old = await from.ConnectAsync();
        await old.DeclareAsync("history", new() { ["x-queue-type"] = "stream" });
        await old.Channel.QueueBindAsync("history", "events", "history");
        var orders = await FillAsync(old, "events", "order.paid", 90_000);
        var bills = await FillAsync(old, "", "bills", 10_000);
        Assert.Contains("Not served: history", (await Migrate(from, to, "--execute").TryAsync()).Errors);

        string[] move = ["--skip-unserved", "--execute"];
        await Migrate(from, to, [.. move, "--definitions-only"]).RunAsync();
        await using var consumer = await to.ConnectAsync();
        await consumer.ConsumeAsync("orders");
        using var stop = new CancellationTokenSource();
        var publishing = PublishAsync(old, orders, stop.Token);
        var clock = Stopwatch.StartNew();
        foreach (var (signal, left) in new[] { (Signals.Terminate, 75_000), (Signals.Kill, 50_000) })
        {
            using var run = Process.Start(Executables.Logctl, Words(from, to, move));
            await Wait.UntilAsync(async () => await old.Channel.MessageCountAsync("orders") < left, timeout: Wait.LongTimeout);
            Signals.Send(run.Id, signal);
            await run.WaitForExitAsync();
            Assert.NotEqual(0, run.ExitCode);
        }

        await Migrate(from, to, move).TryAsync();
        await stop.CancelAsync();
        await publishing;
        await Migrate(from, to, move).RunAsync();

        var received = await consumer.ReceiveUntilAsync(orders[^1]);
        output.WriteLine($"{orders.Count + bills.Count} messages moved in {clock.Elapsed}, {received.Length - orders.Count} of them twice");
        Assert.Equal(orders, received.Distinct());
        Assert.InRange(received.Length - orders.Count, 0, 4 * BatchCount);
        Assert.Equal(0u, await old.Channel.MessageCountAsync("bills"));
        await Migrate(to, from, "--queue", "bills", "--execute").RunAsync();
        await old.ConsumeAsync("bills");
        Assert.Equal(bills, await old.ReceiveUntilAsync(bills[^1]));
    }

    private static async Task<List<string>> FillAsync(AmqpClient client, string exchange, string key, int count)
    {
        var texts = Enumerable.Range(0, count).Select(number => $"{key} {number}").ToList();
        var properties = new BasicProperties
        {
            Persistent = true,
            AppId = "till",
            Headers = new Dictionary<string, object?> { ["size"] = (short)7 },
        };
        await using var channel = await client.Connection.CreateChannelAsync();
        await channel.TxSelectAsync();
        foreach (var some in texts.Chunk(1_000))
        {
            foreach (var text in some)
                await channel.BasicPublishAsync(exchange, key, mandatory: false, properties, Encoding.UTF8.GetBytes(text));
            await channel.TxCommitAsync();
        }

        return texts;
    }

    private static async Task PublishAsync(AmqpClient client, List<string> texts, CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            texts.Add($"live {texts.Count}");
            await client.PublishAsync("order.new", texts[^1], "events");
            await RealTime.PassAsync(10);
        }
    }

    private static Tool Migrate(Side from, Side to, params string[] options) => new(Executables.Logctl, Words(from, to, options));

    private static string[] Words(Side from, Side to, string[] options) =>
        ["migrate", "rabbitmq", "--timeout=60", .. from.As("from"), .. to.As("to"), .. options];

    private sealed record Side(int Port, int ApiPort) : IDisposable
    {
        public ApiClient Api { get; } = new(ApiPort);

        public string[] As(string role) => [$"--{role}=amqp://127.0.0.1:{Port}", $"--{role}-api=http://127.0.0.1:{ApiPort}"];

        public Task<AmqpClient> ConnectAsync() => AmqpClient.ConnectAsync($"amqp://127.0.0.1:{Port}/shop");

        public void Dispose() => Api.Dispose();
    }
}
