using LogCluster.Admin.Amqp;
using LogCluster.Admin.Logs;
using LogCluster.Records;

namespace LogCluster.Admin.Queues;

/// <summary>
/// Publishes to a queue. A declared one gets its messages as from a client of AMQP, so its permissions and its length limit count. One
/// caller at a time, which disposes it.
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

    /// <summary>Completes when the queue has all messages.</summary>
    public Task FlushAsync() => _producer?.FlushAsync() ?? Task.CompletedTask;

    public void Dispose() => _producer?.Dispose();
}
