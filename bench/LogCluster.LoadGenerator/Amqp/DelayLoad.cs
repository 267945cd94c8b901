using System.Diagnostics;
using LogCluster.Harness.Clients;
using RabbitMQ.Client;

namespace LogCluster.LoadGenerator.Amqp;

/// <summary>The clients of the <see cref="DelaySuite"/>. Queues are durable, and messages persistent.</summary>
internal sealed class DelayLoad(AmqpBrokers brokers)
{
    private const int Window = 5_000;
    private const int ProbeGapMs = 2;

    /// <summary>Runs calls that the <see cref="AmqpSocket"/> lacks on a stock client.</summary>
    public async Task CallAsync(Func<IChannel, Task> calls)
    {
        await using var connection = await new ConnectionFactory
        {
            HostName = "127.0.0.1",
            Port = brokers.Ports[0],
        }.CreateConnectionAsync();
        await using var channel = await connection.CreateChannelAsync();
        await calls(channel);
    }

    public Task DeclareAsync(string queue, string type, params (string Key, object? Value)[] arguments) =>
        CallAsync(channel =>
            channel.QueueDeclareAsync(
                queue,
                durable: true,
                exclusive: false,
                autoDelete: false,
                Table([("x-queue-type", type), .. arguments])
            )
        );

    public Task DeclareDelayedAsync(string exchange, string boundQueue) =>
        CallAsync(async channel =>
        {
            await channel.ExchangeDeclareAsync(
                exchange,
                "x-delayed-message",
                durable: true,
                arguments: Table(("x-delayed-type", "direct"))
            );
            await channel.QueueBindAsync(boundQueue, exchange, boundQueue);
        });

    /// <summary>Publishes the messages in turn, with the number 0, until so many are confirmed.</summary>
    public async Task FillAsync(int count, params AmqpTemplate[] messages)
    {
        using var publisher = await brokers.ConnectAsync(0);
        await publisher.SelectConfirmsAsync();
        while (publisher.ConfirmedCount < count)
        {
            while (publisher.PublishedCount < Math.Min(count, publisher.ConfirmedCount + Window))
                publisher.Publish(messages[publisher.PublishedCount % messages.Length], 0);
            await publisher.ExchangeAsync();
        }
    }

    /// <summary>The milliseconds from a publish to its delivery, to a consumer that joins after the confirm. It must come first.</summary>
    public async Task<double> PassAsync(AmqpTemplate message, string queue)
    {
        using var client = await brokers.ConnectAsync(0);
        await client.SelectConfirmsAsync();
        AmqpDelivery? first = null;
        client.OnDelivery = delivery => first ??= delivery;
        var started = Stopwatch.GetTimestamp();
        client.Publish(message, started);
        await client.UntilAsync(() => client.ConfirmedCount == 1);
        await client.ConsumeAsync(queue, prefetch: 1);
        await client.UntilAsync(() => first is not null);
        var elapsed = Stopwatch.GetElapsedTime(started);
        client.Acknowledge(first!.Value);
        await client.CloseAsync();
        return first.Value.Number == started ? elapsed.TotalMilliseconds : throw new InvalidOperationException($"{first} came first.");
    }

    /// <summary>
    /// The times from publish to delivery, on the next node, while some work runs. The publisher does not wait for the broker, so a stall
    /// counts for each message that it holds up.
    /// </summary>
    public async Task<Latencies> ProbeAsync(AmqpTemplate message, string queue, Func<Task> work)
    {
        using var publisher = await brokers.ConnectAsync(0);
        using var consumer = await brokers.ConnectAsync(1);
        var (latencies, end) = (new Latencies(), long.MaxValue);
        consumer.OnDelivery = delivery =>
        {
            latencies.Add(Stopwatch.GetElapsedTime(delivery.Number));
            consumer.Acknowledge(delivery);
        };
        await consumer.ConsumeAsync(queue, prefetch: 1_000);
        var consuming = consumer.UntilAsync(() => latencies.Count >= Volatile.Read(ref end));
        var working = Task.Run(work);
        while (publisher.PublishedCount < end)
        {
            await Task.Delay(ProbeGapMs);
            if (working.IsCompleted)
                Volatile.Write(ref end, publisher.PublishedCount + 1);
            publisher.Publish(message, Stopwatch.GetTimestamp());
            await publisher.UntilAsync(() => true);
        }

        await working;
        await consuming;
        await consumer.CloseAsync();
        return latencies;
    }

    private static Dictionary<string, object?> Table(params (string Key, object? Value)[] fields) =>
        fields.ToDictionary(StringComparer.Ordinal);
}
