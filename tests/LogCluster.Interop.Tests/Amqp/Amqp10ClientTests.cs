using System.Text;
using Amqp;
using Amqp.Framing;
using Amqp.Types;
using Confluent.Kafka;

namespace LogCluster.Interop.Amqp;

/// <summary>Stock AMQP 1.0 clients, beside AMQP 0-9-1 and Kafka clients.</summary>
public sealed class Amqp10ClientTests(AmqpFixture node) : IClassFixture<AmqpFixture>
{
    private static readonly string Examples = Path.Combine(Repository.Root, "docs/examples/amqp10");

    [Fact]
    [Trait("Category", "Smoke")]
    public Task The_CSharp_example_runs() => RunExampleAsync(Executables.Built("Patterns"), "amqp10");

    [Fact]
    public Task The_Python_example_runs() => RunExampleAsync("/usr/bin/python3", $"{Examples}/hello.py");

    [Fact]
    public Task The_JavaScript_example_runs() =>
        RunExampleAsync("env", $"NODE_PATH={Repository.Clients}/node_modules", "node", $"{Examples}/hello.cjs");

    [JmsFact]
    public Task The_Java_example_runs() => RunExampleAsync("java", "-cp", JmsFactAttribute.ClassPath!, $"{Examples}/Hello.java");

    [JmsFact]
    public Task The_Spring_example_runs() => RunExampleAsync("java", "-cp", JmsFactAttribute.ClassPath!, $"{Examples}/Listen.java");

    [JmsFact]
    public async Task Qpid_JMS_reports_a_failed_commit_as_a_rollback()
    {
        await Logctl(
                "queues create single --config x-max-length=1 --config x-overflow=reject-publish "
                    + "--config x-queue-type=quorum --config x-auto-created=true"
            )
            .RunAsync();

        await RunExampleAsync("java", "-cp", JmsFactAttribute.ClassPath!, $"{Repository.Clients}/FailedCommit.java", "single");
    }

    [JmsFact]
    public async Task Logctl_lists_and_deletes_the_subscription_of_the_JMS_example()
    {
        await RunExampleAsync("java", "-cp", JmsFactAttribute.ClassPath!, $"{Examples}/Subscribe.java");

        Assert.Matches(@"orders\.\*\s+large\s+billing\s+durable\s+amount > 100\s+0", await Logctl("queues subscriptions").OutputAsync());
        await Logctl("queues delete amq.sub.billing.large --execute").RunAsync();
        Assert.DoesNotContain("billing", await Logctl("queues subscriptions").OutputAsync());
    }

    [JmsFact]
    public async Task The_migration_example_moves_a_queue()
    {
        await using var target = await AmqpNodes.StartAsync(1);
        await using var client = await AmqpClient.ConnectAsync(node.Uri);
        await client.Channel.QueueDeclareAsync("moved", durable: true, exclusive: false, autoDelete: false);
        await client.PublishAsync("moved", "tea");
        string[] urls = [.. new[] { node.Uri, target.UriOf(1) }.Select(uri => $"amqp://{new Uri(uri).Authority}")];

        var output = await new Tool(
            "java",
            ["-cp", JmsFactAttribute.ClassPath!, $"{Examples}/MoveQueue.java", .. urls, "moved"]
        ).OutputAsync();

        await using var arrived = await AmqpClient.ConnectAsync(target.UriOf(1));
        Assert.Equal(
            ("moved: 1\n", 0u, 1u),
            (output, await client.Channel.MessageCountAsync("moved"), await arrived.Channel.MessageCountAsync("moved"))
        );
    }

    [Fact]
    public async Task Logctl_browses_with_a_selector_and_reports_a_backlog_that_no_selector_matches()
    {
        var session = await ConnectAsync();
        var sender = new SenderLink(session, "out", "numbers");
        await Task.WhenAll(
            Enumerable
                .Range(0, 600)
                .Select(async n =>
                {
                    using var message = new Message($"body{n}") { ApplicationProperties = new() { ["n"] = n } };
                    await sender.SendAsync(message);
                })
        );
        var filter = new Map { [new Symbol("any")] = new DescribedValue(new Symbol("apache.org:selector-filter:string"), "n = 598") };
        var receiver = new ReceiverLink(session, "in", new Source { Address = "numbers", FilterSet = filter }, onAttached: null);
        receiver.Accept(await receiver.ReceiveAsync(Wait.DefaultTimeout));

        Assert.Contains("no consumer's selector matches", await Logctl("queues describe numbers").OutputAsync());
        Assert.Contains("n = 598", await Logctl("queues consumers numbers").OutputAsync());
        await session.Connection.CloseAsync();
        var shown = await Logctl("queues peek numbers --selector n>597").OutputAsync();
        Assert.Equal([599], Enumerable.Range(100, 500).Where(n => shown.Contains($"body{n}", StringComparison.Ordinal)));
        Assert.Equal(2, (await Logctl("queues peek numbers --selector n>").TryAsync()).ExitCode);
    }

    [Fact]
    public async Task A_backlog_of_large_messages_passes_Proton_a_restart_and_rhea()
    {
        const string Count = "200";
        await using var own = await AmqpNodes.StartAsync(1);
        await ProtonAsync("scans", "send");
        await own.Nodes[0].KillAsync();
        await own.Nodes[0].StartAgainAsync();
        await new Tool("node", $"{Repository.Clients}/rhea-relay.cjs", $"{own.AmqpPorts[0]}", "scans", "archive", Count).RunAsync();
        await ProtonAsync("archive", "receive");

        Task ProtonAsync(string queue, string role) =>
            new Tool(
                "/usr/bin/python3",
                $"{Repository.Clients}/proton-backlog.py",
                $"amqp://127.0.0.1:{own.AmqpPorts[0]}",
                queue,
                role,
                Count
            ).RunAsync();
    }

    [Fact]
    public async Task Properties_convert_to_the_older_protocol_and_back()
    {
        await using var old = await AmqpClient.ConnectAsync(node.Uri);
        var session = await ConnectAsync();
        using var sent = new Message
        {
            BodySection = new Data { Binary = [1, 2] },
            Header = new()
            {
                Durable = true,
                Priority = 7,
                Ttl = 600_000,
            },
            Properties = new()
            {
                CorrelationId = "c",
                ReplyTo = "/queues/a%2Fb",
                ContentType = "x/y",
                GroupId = "g",
                CreationTime = DateTime.UnixEpoch.AddDays(1),
            },
            ApplicationProperties = new()
            {
                ["n"] = -7,
                ["u"] = 8u,
                ["d"] = 0.5,
                ["s"] = "é",
                ["f"] = true,
            },
            MessageAnnotations = new() { [new Symbol("x-trace")] = 9L },
        };
        sent.Properties.SetMessageId(Guid.NewGuid());
        await new SenderLink(session, "out", "converted").SendAsync(sent);
        var got = (await old.Channel.BasicGetAsync("converted", autoAck: true))!.BasicProperties;
        Assert.Equal(
            ($"urn:uuid:{sent.Properties.GetMessageId()}", "a/b", "600000", true),
            (got.MessageId, got.ReplyTo, got.Expiration, got.Persistent)
        );

        await old.PublishAsync("converted", "body", properties: new(got));
        using var back = await new ReceiverLink(session, "in", "converted").ReceiveAsync(Wait.DefaultTimeout);
        Assert.Equal(Describe(sent), Describe(back));
        Assert.Equal("body"u8.ToArray(), back.Body);
        await session.Connection.CloseAsync();

        static object[] Describe(Message m) =>
            [
                m.Header.Priority,
                m.Header.Ttl,
                m.Properties.GetMessageId(),
                m.Properties.CorrelationId,
                m.Properties.ReplyTo,
                m.Properties.ContentType,
                m.Properties.GroupId,
                m.Properties.CreationTime,
                m.MessageAnnotations[new Symbol("x-trace")],
                .. m.ApplicationProperties.Map.Values,
            ];
    }

    [Fact]
    public async Task Kafka_clients_share_the_queue_and_see_no_forged_internal_header()
    {
        var session = await ConnectAsync();
        using var sent = new Message("text")
        {
            ApplicationProperties = new()
            {
                ["city"] = "Oslo",
                ["amqp.head"] = "x",
                ["__dlq.errors.topic"] = "x",
            },
        };
        await new SenderLink(session, "out", "mixed").SendAsync(sent);
        using var consumer = new ConsumerBuilder<string, string>(
            new ConsumerConfig { BootstrapServers = node.Bootstrap, GroupId = "reader" }
        ).Build();
        consumer.Assign(new TopicPartitionOffset("mixed-queue", 0, 0));
        var record = consumer.Consume(Wait.DefaultTimeout).Message;
        Assert.Equal(
            ["mixed", "text", "city", "amqp.head"],
            [record.Key, record.Value, .. record.Headers.Select(header => header.Key)],
            StringComparer.Ordinal
        );

        using var producer = new ProducerBuilder<Null, string>(new ProducerConfig { BootstrapServers = node.Bootstrap }).Build();
        await producer.ProduceAsync(
            "mixed-queue",
            new()
            {
                Value = "record",
                Headers = new() { { "city", "Rome"u8.ToArray() } },
            }
        );
        var receiver = new ReceiverLink(session, "in", "mixed");
        receiver.Accept(await receiver.ReceiveAsync(Wait.DefaultTimeout));
        using var got = await receiver.ReceiveAsync(Wait.DefaultTimeout);
        Assert.Equal(("record", "Rome"), (Encoding.UTF8.GetString((byte[])got.Body), got.ApplicationProperties["city"]));
        await session.Connection.CloseAsync();
    }

    [Fact]
    public async Task Logctl_shows_links_and_typed_bodies_and_redrives_the_same_message()
    {
        var session = await ConnectAsync();
        using var sent = new Message(new Map { ["boxes"] = 12 })
        {
            Properties = new() { Subject = "refill", MessageId = "m1" },
        };
        await new SenderLink(session, "out", "stock").SendAsync(sent);
        var receiver = new ReceiverLink(session, "in", "stock");
        using var first = await receiver.ReceiveAsync(Wait.DefaultTimeout);
        Assert.Matches(@"receiver\s+stock", await Logctl("queues links").OutputAsync());
        Assert.Contains("AMQP 1.0", await Logctl("queues connections").OutputAsync());
        Assert.Contains("""{"boxes":12}""", await Logctl("queues peek stock").OutputAsync());
        Assert.Contains("boxes", await Logctl("search stock-queue --id m1").OutputAsync());
        receiver.Reject(first);
        await Wait.UntilAsync(async () =>
            (await Logctl("queues peek stock.DLQ -o json").TryAsync()).Output.Contains("refill", StringComparison.Ordinal)
        );
        Assert.Contains("are in the queue stock.DLQ", (await Logctl("queues redrive stock --execute").TryAsync()).Errors);
        await Logctl("queues redrive stock.DLQ --execute").RunAsync();
        using var again = await receiver.ReceiveAsync(Wait.DefaultTimeout);
        Assert.Equal((12, "refill"), (((Map)again.Body)["boxes"], again.Properties.Subject));
        await session.Connection.CloseAsync();
    }

    [Fact]
    public async Task An_expired_dead_letter_is_redriven_unchanged_and_only_after_a_confirmation()
    {
        var session = await ConnectAsync();
        await Logctl("queues create offers-expired").RunAsync();
        await Logctl("queues create offers --config x-dead-letter-exchange= --config x-dead-letter-routing-key=offers-expired").RunAsync();
        using var sent = new Message("tea") { Properties = new() { AbsoluteExpiryTime = DateTime.UnixEpoch.AddDays(1) } };
        await new SenderLink(session, "out", "offers").SendAsync(sent);
        await Wait.UntilAsync(async () =>
            (await Logctl("queues peek offers-expired").OutputAsync()).Contains("tea", StringComparison.Ordinal)
        );

        foreach (var command in new[] { "queues redrive offers-expired", "deadletters redrive offers-expired --target offers" })
        {
            Assert.Contains("jms.localMessageExpiry=false", (await Logctl(command).TryAsync()).Errors);
            Assert.Contains("Nothing was redriven", (await Logctl($"{command} --execute").TryAsync()).Errors);
        }

        await Logctl("queues redrive offers-expired --allow-expired --execute").RunAsync();
        using var again = await new ReceiverLink(session, "in", "offers").ReceiveAsync(Wait.DefaultTimeout);
        Assert.Equal(("tea", sent.Properties.AbsoluteExpiryTime), (again.Body, again.Properties.AbsoluteExpiryTime));
        await session.Connection.CloseAsync();
    }

    [Fact]
    public async Task A_wrong_password_is_rejected()
    {
        await using var secured = await AmqpNodes.StartWithVariablesAsync("RABBITMQ_DEFAULT_USER=shop", "RABBITMQ_DEFAULT_PASS=secret");

        await (await OpenAsync("secret")).CloseAsync();
        Assert.Equal("amqp:unauthorized-access", (await Assert.ThrowsAsync<AmqpException>(() => OpenAsync("wrong"))).Error.Condition);

        Task<Connection> OpenAsync(string password) =>
            Connection.Factory.CreateAsync(new Address($"amqp://shop:{password}@127.0.0.1:{secured.AmqpPorts[0]}"));
    }

    [Fact]
    public async Task Logctl_reports_a_subscription_without_its_binding()
    {
        await using var own = await AmqpNodes.StartAsync(
            1,
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "allow.everyone.if.no.acl.found=true"
        );
        await OwnLogctl("acls add ANONYMOUS all topic/amq.sub.*").RunAsync();
        await OwnLogctl("acls add ANONYMOUS write topic/amq.sub.* --deny").RunAsync();
        var connection = await Connection.Factory.CreateAsync(new Address(own.UriOf(1)), new Open { ContainerId = "shop" });
        var source = new Source
        {
            Address = "prices",
            Durable = 2,
            ExpiryPolicy = new Symbol("never"),
            Capabilities = [new Symbol("topic")],
        };

        // The subscription is created, but its binding is denied.
        var link = new ReceiverLink(new Session(connection), "audit", source, onAttached: null);
        await Wait.UntilAsync(() => link.IsClosed);

        Assert.Contains("audit of client shop to the topic prices has no binding", (await OwnLogctl("health").TryAsync()).Output);
        Assert.Matches(@"prices\s+audit\s+shop.*Unbound", await OwnLogctl("queues subscriptions").OutputAsync());
        await connection.CloseAsync();

        Tool OwnLogctl(string command) => new(Executables.Logctl, ["-b", own.Brokers.Bootstrap, .. command.Split(' ')]);
    }

    [Fact]
    public async Task Health_requires_no_owner_for_delivery_delays()
    {
        await using var own = await AmqpNodes.StartAsync(
            1,
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:ANONYMOUS"
        );
        var connection = await Connection.Factory.CreateAsync(new Address(own.UriOf(1)));
        using var message = new Message("later")
        {
            MessageAnnotations = new() { [new Symbol("x-opt-delivery-time")] = DateTimeOffset.UtcNow.AddHours(1).ToUnixTimeMilliseconds() },
        };
        await new SenderLink(new Session(connection), "out", "reminders").SendAsync(message);
        await connection.CloseAsync();

        var health = await new Tool(Executables.Logctl, "-b", own.Brokers.Bootstrap, "health").TryAsync();

        Assert.Contains("delivers on time", health.Output);
    }

    [Fact]
    public Task A_RabbitMQ_client_fails_to_connect_to_a_missing_virtual_host() =>
        Assert
            .ThrowsAnyAsync<Exception>(() =>
                Connection.Factory.CreateAsync(
                    new(node.Uri),
                    new Open
                    {
                        ContainerId = "shop",
                        HostName = "vhost:missing",
                        Properties = new() { [new Symbol("connection_name")] = "shop" },
                    }
                )
            )
            .WaitAsync(Wait.DefaultTimeout);

    private Tool Logctl(string command) => new(Executables.Logctl, ["-b", node.Bootstrap, .. command.Split(' ')]);

    private async Task<Session> ConnectAsync() => new(await Connection.Factory.CreateAsync(new Address(node.Uri)));

    private async Task RunExampleAsync(string program, params string[] arguments) =>
        Assert.Equal("received: tea\n", await new Tool(program, [.. arguments, $"amqp://{new Uri(node.Uri).Authority}"]).OutputAsync());
}
