using RabbitMQ.Client;
using RabbitMQ.Client.Events;

namespace LogCluster.LoadGenerator.ShareGroups;

/// <summary>
/// A quorum queue of RabbitMQ, filled again for each drain. A worker has its own connection, and sends an ack for each record. AMQP does
/// not confirm an ack, so it counts when it is sent.
/// </summary>
internal static class QuorumQueue
{
    private const string Name = "jobs";
    private const int Backlog = 50_000;
    private const int PublishesInFlight = 1_000;

    public static async Task<DrainFigures> DrainAsync(RabbitNode node, int count)
    {
        await using var connection = await node.ConnectAsync();
        await using var channel = await connection.CreateChannelAsync(
            new(publisherConfirmationsEnabled: true, publisherConfirmationTrackingEnabled: true)
        );
        await FillAsync(channel);
        var drain = new Drain(count, Backlog);
        var workers = new List<IConnection>();
        try
        {
            for (var i = 0; i < count; i++)
            {
                workers.Add(await node.ConnectAsync());
                await ConsumeAsync(await workers[i].CreateChannelAsync(), drain);
            }

            return await drain.MeasureAsync(() => ProcessFigures.Of(node.ProcessId).CpuSeconds);
        }
        finally
        {
            await Task.WhenAll(workers.Select(worker => worker.DisposeAsync().AsTask()));
            await channel.QueueDeleteAsync(Name);
        }
    }

    private static async Task FillAsync(IChannel channel)
    {
        var arguments = new Dictionary<string, object?>(StringComparer.Ordinal) { ["x-queue-type"] = "quorum" };
        await channel.QueueDeclareAsync(Name, durable: true, exclusive: false, autoDelete: false, arguments);
        var values = Payload.Of(Drain.RecordBytes)[..PublishesInFlight];
        for (var sent = 0; sent < Backlog; sent += values.Length)
            await Task.WhenAll(values.Select(value => channel.BasicPublishAsync("", Name, value).AsTask()));
    }

    private static async Task ConsumeAsync(IChannel channel, Drain drain)
    {
        Task? started = null;
        var consumer = new AsyncEventingBasicConsumer(channel);
        consumer.ReceivedAsync += async (_, delivery) =>
        {
            started ??= drain.JoinAsync();
            await started;
            await channel.BasicAckAsync(delivery.DeliveryTag, multiple: false, delivery.CancellationToken);
            drain.Acknowledged(1);
        };
        await channel.BasicQosAsync(0, Drain.BatchRecords, global: false);
        await channel.BasicConsumeAsync(Name, autoAck: false, consumer);
    }
}
