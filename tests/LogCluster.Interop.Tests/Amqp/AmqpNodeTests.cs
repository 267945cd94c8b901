using RabbitMQ.Client;
using RabbitMQ.Client.Exceptions;

namespace LogCluster.Interop.Amqp;

/// <summary>Clients of AMQP while nodes start, stop and die.</summary>
public sealed class AmqpNodeTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_restart_keeps_durable_queues_with_their_bindings_and_ends_temporary_ones(bool killed)
    {
        await using var nodes = await AmqpNodes.StartAsync(1);
        await using var before = await AmqpClient.ConnectAsync(nodes.UriOf(1));
        await before.Channel.ExchangeDeclareAsync("events", ExchangeType.Topic, durable: true);
        await before.DeclareAsync("orders");
        await before.Channel.QueueBindAsync("orders", "events", "order.*");
        var temporary = await before.Channel.QueueDeclareAsync();
        foreach (var text in new[] { "done", "held", "unread" })
            await before.PublishAsync("order.paid", text, "events");
        Assert.Equal("done", await before.GetAsync("orders"));
        Assert.Equal("held", await before.GetAsync("orders", autoAck: false));

        await nodes.Brokers.RestartAsync(killed);

        await using var after = await AmqpClient.ConnectAsync(nodes.UriOf(1));
        await after.PublishAsync("order.paid", "new", "events");
        await after.ConsumeAsync("orders");

        // Nothing confirms an acknowledgement, so a kill may lose it.
        Assert.Equal(["held", "unread", "new"], (await after.ReceiveUntilAsync("new")).SkipWhile(text => killed && text == "done"));
        Assert.True(after.Received.Single(message => message.Text == "held").Delivery.Redelivered);
        var gone = await Assert.ThrowsAsync<OperationInterruptedException>(() => after.Channel.QueueDeclarePassiveAsync(temporary));
        Assert.Equal(Constants.NotFound, gone.ShutdownReason!.ReplyCode);
        if (!killed)
            Assert.Equal(Constants.ConnectionForced, before.Connection.CloseReason!.ReplyCode);
    }

    [Fact]
    public async Task Clients_on_other_nodes_notice_only_a_pause_when_the_leader_is_killed()
    {
        await using var nodes = await AmqpNodes.StartAsync(3);
        await using (var first = await AmqpClient.ConnectAsync(nodes.UriOf(1)))
            await first.DeclareAsync("orders");
        await BrokerCluster.InSyncAsync(nodes.Nodes[0]);
        using var admin = StockClient.Admin(nodes.Nodes[0].Bootstrap);
        var leader = admin.GetMetadata("orders-queue", Wait.DefaultTimeout).Topics[0].Partitions[0].Leader;
        await using var doomed = await AmqpClient.ConnectAsync(nodes.UriOf(leader));
        await using var publisher = await AmqpClient.ConnectAsync(nodes.UriOf((leader % 3) + 1));
        await using var consumer = await AmqpClient.ConnectAsync(nodes.UriOf(((leader + 1) % 3) + 1));
        await publisher.PublishAsync("orders", "held");
        Assert.Equal("held", await doomed.GetAsync("orders", autoAck: false));
        await consumer.ConsumeAsync("orders");

        string[] texts = [.. Enumerable.Range(0, 60).Select(i => $"order-{i}")];
        foreach (var text in texts)
            await Task.WhenAll(
                publisher.PublishAsync("orders", text),
                text == "order-30" ? nodes.Nodes[leader - 1].KillAsync() : Task.CompletedTask
            );

        await consumer.ReceiveUntilAsync("held");
        Assert.Equal(texts, (await consumer.ReceiveUntilAsync(texts[^1])).Except(["held"]));
        var repeated = consumer.Received.GroupBy(message => message.Text).SelectMany(copies => copies.Skip(1));
        Assert.All(repeated, message => Assert.True(message.Delivery.Redelivered));
        Assert.Equal(["held", .. texts], StockClient.Values(nodes.Nodes[leader % 3].Bootstrap, "orders-queue", texts.Length + 1));
    }

    [Fact]
    public async Task Deleting_a_queue_logs_no_warning_about_its_share_group()
    {
        await using var nodes = await AmqpNodes.StartAsync(1);
        await Task.WhenAll(
            Enumerable
                .Range(0, 30)
                .Select(async i =>
                {
                    await using var client = await AmqpClient.ConnectAsync(nodes.UriOf(1));
                    await client.DeclareAsync($"orders-{i}");
                    await client.Channel.QueueDeleteAsync($"orders-{i}");
                })
        );
        await nodes.Nodes[0].TerminateAsync();

        Assert.DoesNotContain(nodes.Nodes[0].Lines, line => line.Contains("are blocked in share group"));
    }

    [Fact]
    public async Task The_check_for_the_way_back_says_once_what_ends()
    {
        await using var nodes = await AmqpNodes.StartAsync(1);
        var check = new Tool(Executables.Logctl, "migrate", "check", "-b", nodes.Nodes[0].Bootstrap);
        Assert.DoesNotContain("AMQP", await check.OutputAsync());
        await using var client = await AmqpClient.ConnectAsync(nodes.UriOf(1));
        await client.DeclareAsync("orders");
        await client.DeclareAsync("invoices");
        var report = await check.OutputAsync();
        Assert.Single(report.Split('\n'), line => line.Contains("Kafka has no AMQP listeners"));
        Assert.DoesNotContain("flush.policy", report);
    }

    [Fact]
    public async Task The_development_node_lets_guest_in_on_a_port_that_moves_with_that_of_Kafka()
    {
        const int AmqpOffset = 5672 - 9092;
        const int ApiOffset = 15672 - 9092;
        var (port, directory) = (
            Ports.Free(AmqpOffset, ApiOffset, 100, 200, 8081 - 9092),
            Directory.CreateTempSubdirectory("logcluster-dev-")
        );
        try
        {
            using var node = new NodeProcess([Executables.Server, "dev", $"--port={port}", $"--dir={directory.FullName}"]);
            await node.ReadyAsync();
            await using var client = await AmqpClient.ConnectAsync($"amqp://localhost:{port + AmqpOffset}");
            await client.DeclareAsync("greetings");
            await client.PublishAsync("greetings", "hello");
            Assert.Equal(["hello"], StockClient.Values($"127.0.0.1:{port}", "greetings-queue", 1));
            using var api = new ApiClient(port + ApiOffset);
            await api.UntilAsync("greetings 1", "queues", "name", "messages");
        }
        finally
        {
            directory.Delete(recursive: true);
        }
    }
}
