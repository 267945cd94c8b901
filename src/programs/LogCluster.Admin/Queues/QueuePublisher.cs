using LogCluster.Admin.Amqp;
using LogCluster.Admin.Logs;
using LogCluster.Records;

namespace LogCluster.Admin.Queues;

/// <summary>
/// Publishes messages to a queue. For an AMQP queue, permissions and length limits apply as for any AMQP client. Not thread-safe; the
/// caller disposes it.
/// </summary>
public sealed class QueuePublisher(AdminClient admin, QueueInfo queue, IReadOnlyList<KeyValuePair<string, string>> headers) : IDisposable
{
    private RecordProducer? _producer;

    /// <summary>Publishes one message, which may wait in a batch until <see cref="FlushAsync"/>.</summary>
    public async Task PublishAsync(byte[] body)
    {
        if (queue.IsDeclared)
        {
            await new ManagementClient(admin.Cluster).PublishAsync(queue.Vhost, queue.Name, body, headers);
            return;
        }

        _producer ??= await RecordProducer.CreateAsync(admin.Cluster, await admin.Cluster.RequireTopicAsync(queue.RequireTopic()), new());
        await _producer.AppendAsync(
            partition: null,
            admin.Cluster.Time.WallClockMs(),
            key: null,
            body,
            [.. headers.Select(header => RecordHeader.OfText(header.Key, header.Value))]
        );
    }

    /// <summary>Sends any buffered messages, and waits until they are acknowledged.</summary>
    public Task FlushAsync() => _producer?.FlushAsync() ?? Task.CompletedTask;

    public void Dispose() => _producer?.Dispose();
}
