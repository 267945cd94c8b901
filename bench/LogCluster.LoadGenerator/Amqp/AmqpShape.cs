using LogCluster.Harness.Clients;

namespace LogCluster.LoadGenerator.Amqp;

/// <summary>A way to use durable classic queues. A publisher sends through a topic exchange, to a consumer on the next node.</summary>
/// <param name="Window">The most messages without a confirm; 0 asks for none.</param>
internal sealed record AmqpShape(int BodyBytes, int Window, int Prefetch, int QueueCount = 1, bool IsTransient = false)
{
    public const string Exchange = "amq.topic";
    public const string Type = "classic";

    /// <summary>A publisher without confirms writes so many messages at once.</summary>
    private const int UnconfirmedAtOnce = 16;

    public static string NewName() => $"queue-{Random.Shared.Next():x8}";

    /// <summary>Returns how many deliveries the consumer has acknowledged in that time.</summary>
    public async Task<long> RunAsync(AmqpBrokers brokers, TimeSpan time, int node = 0)
    {
        var key = NewName();
        var queues = Enumerable.Range(0, QueueCount).Select(index => $"{key}-{index}").ToList();
        using var publisher = await brokers.ConnectAsync(node);
        using var consumer = await brokers.ConnectAsync(node + 1);
        foreach (var queue in queues)
        {
            await consumer.DeclareAsync(queue, Type);
            await consumer.BindAsync(queue, Exchange, $"{key}.*");
            await consumer.ConsumeAsync(queue, Prefetch);
        }

        var count = 0L;
        consumer.OnDelivery = delivery =>
        {
            consumer.Acknowledge(delivery);
            count++;
        };
        using var end = new CancellationTokenSource(time);
        var consuming = Task.Run(async () => await consumer.UntilAsync(() => end.IsCancellationRequested));
        await Task.Run(() =>
            PublishAsync(publisher, AmqpSocket.Template($"{key}.new", BodyBytes, Exchange, isTransient: IsTransient), consuming)
        );
        await consuming;
        await consumer.CloseAsync();
        foreach (var queue in queues)
            await publisher.DeleteAsync(queue);
        return count;
    }

    private async Task PublishAsync(AmqpSocket publisher, AmqpTemplate message, Task until)
    {
        if (Window > 0)
            await publisher.SelectConfirmsAsync();
        while (!until.IsCompleted)
        {
            var end = Window > 0 ? publisher.ConfirmedCount + Window : publisher.PublishedCount + UnconfirmedAtOnce;
            while (publisher.PublishedCount < end)
                publisher.Publish(message, publisher.PublishedCount);
            await publisher.UntilAsync(() => Window == 0 || publisher.ConfirmedCount + Window > end);
        }
    }
}
