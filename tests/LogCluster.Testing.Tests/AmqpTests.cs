using RabbitMQ.Client;
using Lite = Amqp;
using Table = System.Collections.Generic.Dictionary<string, object?>;

namespace LogCluster.Testing.Tests;

public sealed class AmqpTests
{
    [Fact]
    public async Task The_AMQP_address_also_serves_AMQP_1_0()
    {
        await using var cluster = await TestCluster.StartAsync();
        var session = new Lite.Session(await Lite.Connection.Factory.CreateAsync(new Lite.Address($"{cluster.AmqpUri()}")));
        await new Lite.SenderLink(session, "out", "orders").SendAsync(new("tea"));
        Assert.Equal("tea", (await new Lite.ReceiverLink(session, "in", "orders").ReceiveAsync(Wait.DefaultTimeout)).Body);
        await session.Connection.CloseAsync();
    }

    [Fact]
    public async Task A_step_of_the_clock_skips_a_TTL_and_a_delay()
    {
        const int HourMs = 3_600_000;
        await using var cluster = await TestCluster.StartAsync(new() { Users = { ["shop"] = "p@ss:word" } });
        var factory = new ConnectionFactory
        {
            Uri = cluster.AmqpUri(),
            ContinuationTimeout = Wait.DefaultTimeout,
            HandshakeContinuationTimeout = Wait.DefaultTimeout,
        };
        await using var connection = await factory.CreateConnectionAsync();
        await using var channel = await connection.CreateChannelAsync(
            new(publisherConfirmationsEnabled: true, publisherConfirmationTrackingEnabled: true)
        );
        await channel.ExchangeDeclareAsync("later", "x-delayed-message", arguments: new Table { ["x-delayed-type"] = "fanout" });
        await channel.QueueDeclareAsync("due");
        await channel.QueueBindAsync("due", "later", "");
        await channel.QueueDeclareAsync(
            "pause",
            durable: true,
            exclusive: false,
            autoDelete: false,
            new Table { ["x-message-ttl"] = HourMs, ["x-dead-letter-exchange"] = "later" }
        );
        await channel.BasicPublishAsync("", "pause", "expires"u8.ToArray());
        await channel.BasicPublishAsync(
            "later",
            "",
            mandatory: false,
            new BasicProperties { Headers = new Table { ["x-delay"] = HourMs } },
            "delayed"u8.ToArray()
        );
        Assert.Equal(0u, await channel.MessageCountAsync("due"));

        cluster.AdvanceClock(TimeSpan.FromHours(1));

        await Wait.UntilAsync(async () => await channel.MessageCountAsync("due") == 2);
    }
}
