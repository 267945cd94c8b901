using System.Text;
using RabbitMQ.Client;

namespace Patterns;

/// <summary>Workers share a queue. Each holds one job at a time, and the job of a worker that stops goes to another.</summary>
internal static class WorkQueue
{
    public static async Task RunAsync(IConnection connection)
    {
        // With these options a publish returns when the message is safe.
        await using var publisher = await connection.CreateChannelAsync(
            new(publisherConfirmationsEnabled: true, publisherConfirmationTrackingEnabled: true)
        );
        await publisher.QueueDeclareAsync("thumbnails", durable: true, exclusive: false, autoDelete: false);
        var persistent = new BasicProperties { Persistent = true };
        for (var i = 1; i <= 3; i++)
            await publisher.BasicPublishAsync("", "thumbnails", mandatory: true, persistent, Encoding.UTF8.GetBytes($"photo-{i}"));

        await using var first = await connection.CreateChannelAsync();
        await (await JoinAsync(first)).PrintAsync("first worker starts", count: 1);

        await using var second = await connection.CreateChannelAsync();
        var jobs = await JoinAsync(second);
        await WorkAsync();
        await WorkAsync();
        await first.CloseAsync();
        await WorkAsync();

        static async Task<Inbox> JoinAsync(IChannel worker)
        {
            await worker.BasicQosAsync(prefetchSize: 0, prefetchCount: 1, global: false);
            return await Inbox.OpenAsync(worker, "thumbnails", autoAck: false);
        }

        async Task WorkAsync()
        {
            var job = await jobs.NextAsync();
            Console.WriteLine($"second worker finishes: {job.Text}");
            await second.BasicAckAsync(job.Tag, multiple: false);
        }
    }
}
