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
    public async Task AMQP_1_messages_keep_their_properties()
    {
        await using var first = await AmqpNodes.StartAsync(1);
        await using var second = await AmqpNodes.StartAsync(1);
        using Side from = new(first.AmqpPorts[0], first.ApiPorts[0]),
            to = new(second.AmqpPorts[0], second.ApiPorts[0]);
        await from.Api.ExpectAsync(204, "POST definitions", Definitions);
        await MoveAmqp10Async(from, to);
    }

    [Fact]
    public async Task An_AMQP_1_move_waits_for_a_full_target_and_replaces_a_foreign_user_id()
    {
        await using var first = await AmqpNodes.StartAsync(1);
        await using var second = await AmqpNodes.StartWithVariablesAsync("RABBITMQ_DEFAULT_USER=mover", "RABBITMQ_DEFAULT_PASS=mover");
        using Side from = new(first.AmqpPorts[0], first.ApiPorts[0]),
            to = new(second.AmqpPorts[0], second.ApiPorts[0], User: "mover");
        await from.Api.ExpectAsync(204, "POST definitions", Definitions);
        var session = await from.OpenAmqp10Async();
        using var sent = new global::Amqp.Message("letter");
        sent.Properties = new() { UserId = "guest"u8.ToArray(), Subject = "invoice" };
        await new global::Amqp.SenderLink(session, "in", "/queues/bills").SendAsync(sent);
        await session.Connection.CloseAsync();
        await Migrate(from, to, "--definitions-only", "--execute").RunAsync();
        await to.Api.ExpectAsync(201, "PUT permissions/shop/mover", """{"configure":".*","write":".*","read":".*"}""");
        const string Full = """{"pattern":"","priority":9,"definition":{"max-length":0,"overflow":"reject-publish"}}""";
        await to.Api.ExpectAsync(201, "PUT policies/shop/full", Full);

        await Migrate(from, to, "--execute")
            .WithErrorsInOutput()
            .RunAsync(read: async printed =>
            {
                using var lines = new StreamReader(printed);
                await Wait.UntilAsync(async () => (await lines.ReadLineAsync())!.Contains("rejects", StringComparison.Ordinal));
                await to.Api.ExpectAsync(204, "DELETE policies/shop/full");
                await lines.ReadToEndAsync();
            });

        session = await to.OpenAmqp10Async();
        using var moved = await new global::Amqp.ReceiverLink(session, "out", "/queues/bills").ReceiveAsync(Wait.DefaultTimeout);
        Assert.Equal(("letter", "invoice"), ((string)moved.Body, moved.Properties.Subject));
        Assert.Equal("guest", moved.MessageAnnotations[new global::Amqp.Types.Symbol("x-moved-user-id")]);
        await session.Connection.CloseAsync();
    }

    [RabbitFact]
    [Trait("Category", "Long")]
    public async Task The_AMQP_1_messages_of_a_RabbitMQ_keep_their_properties()
    {
        using var from = new Side(Ports.Free(1, 2), Ports.Free());
        await using var rabbit = new RabbitNode(RabbitNode.Executable!, from.Port, isFrugal: true, apiPort: from.ApiPort);
        await using var nodes = await AmqpNodes.StartAsync(1);
        using var to = new Side(nodes.AmqpPorts[0], nodes.ApiPorts[0]);
        await (await rabbit.ConnectAsync()).DisposeAsync();
        await from.Api.ExpectAsync(201, "PUT vhosts/shop");
        await from.Api.ExpectAsync(204, "POST definitions", Definitions);
        await MoveAmqp10Async(from, to);
        await MoveMixedAsync(from, to);
    }

    [Fact]
    public async Task The_messages_of_both_protocols_keep_their_properties_and_their_order()
    {
        await using var first = await AmqpNodes.StartAsync(1);
        await using var second = await AmqpNodes.StartAsync(1);
        using Side from = new(first.AmqpPorts[0], first.ApiPorts[0]),
            to = new(second.AmqpPorts[0], second.ApiPorts[0]);
        await from.Api.ExpectAsync(204, "POST definitions", Definitions);
        await MoveMixedAsync(from, to);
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

    /// <summary>Moves a quorum queue with AMQP 1.0 messages back and forth, and a classic queue with AMQP 0-9-1 messages.</summary>
    private static async Task MoveAmqp10Async(Side from, Side to)
    {
        string[] bodies = [.. Enumerable.Range(0, 600).Select(number => $"{number}".PadRight(number == 1 ? 500_000 : 0))];
        await using var old = await from.ConnectAsync();
        var orders = await FillAsync(old, "events", "order.paid", 3);
        var session = await from.OpenAmqp10Async();
        var sender = new global::Amqp.SenderLink(session, "in", "/queues/bills");
        await Task.WhenAll(bodies.Select(SendAsync));
        await session.Connection.CloseAsync();

        await Migrate(from, to, "--execute").RunAsync();
        await Migrate(to, from, "--queue", "bills", "--execute").RunAsync();
        await Migrate(from, to, "--execute").RunAsync();

        session = await to.OpenAmqp10Async();
        var receiver = new global::Amqp.ReceiverLink(session, "out", "/queues/bills");
        foreach (var body in bodies)
        {
            using var message = await receiver.ReceiveAsync(Wait.DefaultTimeout);
            Assert.Equal((body, "invoice", "billing"), ((string)message.Body, message.Properties.Subject, message.Properties.To));
            Assert.Equal((ushort)7, message.ApplicationProperties["size"]);
            receiver.Accept(message);
        }

        await session.Connection.CloseAsync();
        await using var moved = await to.ConnectAsync();
        await moved.ConsumeAsync("orders");
        Assert.Equal(orders, await moved.ReceiveUntilAsync(orders[^1]));
        Assert.All(moved.Received, received => Assert.Equal("order.paid", received.Delivery.RoutingKey));

        async Task SendAsync(string body)
        {
            using var message = new global::Amqp.Message(body);
            message.Properties = new() { Subject = "invoice", To = "billing" };
            message.ApplicationProperties = new() { ["size"] = (ushort)7 };
            await sender.SendAsync(message);
        }
    }

    /// <summary>Moves a queue in which both protocols alternate, and a quorum queue that discards every requeued message.</summary>
    private static async Task MoveMixedAsync(Side from, Side to)
    {
        const string Strict = """{"durable":true,"arguments":{"x-queue-type":"quorum","x-delivery-limit":0}}""";
        await from.Api.ExpectAsync(201, "PUT queues/shop/strict", Strict);
        await from.Api.ExpectAsync(201, "PUT queues/shop/mixed", """{"durable":true}""");
        await using var old = await from.ConnectAsync();
        await FillAsync(old, "", "strict", 3);
        var session = await from.OpenAmqp10Async();
        var (sender, subjects) = (new global::Amqp.SenderLink(session, "in", "/queues/mixed"), new List<string?>());
        foreach (var plainCount in (int[])[300, 1, 0, 2, 1])
        {
            await FillAsync(old, "", "mixed", plainCount);
            using var message = new global::Amqp.Message("letter");
            message.Properties = new() { Subject = $"after {subjects.Count}" };
            await sender.SendAsync(message);
            subjects.AddRange([.. Enumerable.Repeat<string?>(null, plainCount), message.Properties.Subject]);
        }

        await session.Connection.CloseAsync();
        await Migrate(from, to, "--queue", "mixed", "--queue", "strict", "--execute").RunAsync();

        await using var moved = await to.ConnectAsync();
        Assert.Equal(3u, await moved.Channel.MessageCountAsync("strict"));
        session = await to.OpenAmqp10Async();
        var receiver = new global::Amqp.ReceiverLink(session, "out", "/queues/mixed");
        foreach (var subject in subjects)
        {
            using var message = await receiver.ReceiveAsync(Wait.DefaultTimeout);
            Assert.Equal(subject, message.Properties?.Subject);
            receiver.Accept(message);
        }

        await session.Connection.CloseAsync();
        Assert.Equal(0u, await moved.Channel.MessageCountAsync("mixed"));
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

    /// <param name="User">The user name, which is also the password.</param>
    private sealed record Side(int Port, int ApiPort, string User = "guest") : IDisposable
    {
        public ApiClient Api { get; } = new(ApiPort, $"{User}:{User}");

        public string[] As(string role) => [$"--{role}=amqp://{User}:{User}@127.0.0.1:{Port}", $"--{role}-api=http://127.0.0.1:{ApiPort}"];

        public Task<AmqpClient> ConnectAsync() => AmqpClient.ConnectAsync($"amqp://127.0.0.1:{Port}/shop");

        public async Task<global::Amqp.Session> OpenAmqp10Async()
        {
            var open = new global::Amqp.Framing.Open { ContainerId = "shop", HostName = "vhost:shop" };
            return new(await global::Amqp.Connection.Factory.CreateAsync(new($"amqp://{User}:{User}@127.0.0.1:{Port}"), open));
        }

        public void Dispose() => Api.Dispose();
    }
}
