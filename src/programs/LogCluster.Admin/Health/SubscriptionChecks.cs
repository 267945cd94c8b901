using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Nodes;

namespace LogCluster.Admin.Health;

/// <summary>
/// Warns of JMS subscriptions that miss messages, block their publishers or fill a disk, of shadowed queue names, and of messages in
/// automatic dead-letter queues.
/// </summary>
internal static class SubscriptionChecks
{
    private const long AbandonedBytesMax = 1_000_000_000;
    private const int DiskParts = 20;

    public static async Task<List<Finding>> RunAsync(AdminClient admin, List<AmqpQueueRow> queues) =>
        [.. Find(queues, queues.Exists(IsUnattended) ? await admin.Directories.DescribeAsync().IfAllowedAsync() ?? [] : [])];

    public static IEnumerable<Finding> Find(List<AmqpQueueRow> queues, IEnumerable<LogDirectoryInfo> disks)
    {
        var largeLogs = disks
            .SelectMany(disk => disk.Logs.Where(log => log.Bytes > AbandonedBytesMax || log.Bytes > disk.TotalBytes / DiskParts))
            .ToLookup(log => log.Partition.Topic, log => log.Bytes, StringComparer.Ordinal);
        var topics = queues.Select(queue => (queue.Vhost, queue.Subscription?.Topic)).ToHashSet();
        foreach (var queue in queues)
        {
            if (IsShadowed(queue))
                yield return new Finding.QueueNameShadowed(queue.Name, queue.Vhost);
            if (queue.Figures is { Consumers: 0, Ready: > 0 } && IsAutoCreated(queue) && topics.Contains((queue.Vhost, queue.Name)))
                yield return new Finding.TopicShadowed(queue.Name, queue.Vhost);
            if (queue is { IsAutomaticDeadLetterQueue: true, IsOrphaned: false, Figures.Ready: > 0 and var count })
                yield return new Finding.DeadLettersParked(queue.Name, queue.Vhost, count);
            if (queue is { IsUnbound: true, Subscription: { } unbound })
                yield return new Finding.SubscriptionUnbound(unbound, queue.Name, queue.Vhost);
            if (queue is { IsFull: true, Subscription: { } slow })
                yield return new Finding.SubscriberSlow(slow, queue.Name, queue.Vhost);
            else if (IsUnattended(queue) && largeLogs.Contains(queue.Topic!))
                yield return new Finding.SubscriptionAbandoned(queue.Subscription!, queue.Name, queue.Vhost, largeLogs[queue.Topic!].Max());
        }
    }

    private static bool IsUnattended(AmqpQueueRow queue) =>
        queue is { Subscription.IsDurable: true, Figures: { Consumers: 0, Ready: > 0 } };

    /// <summary>Commas and wildcards count only in auto-created queues, because AMQP 0-9-1 frameworks often declare such names.</summary>
    private static bool IsShadowed(AmqpQueueRow queue) =>
        AddressSyntax.IsStructured(queue.Name)
        || (IsAutoCreated(queue) && AddressSyntax.FindUnsupported(queue.Name, isQueue: true) is not null);

    private static bool IsAutoCreated(AmqpQueueRow queue) => queue.Arguments.Contains("x-auto-created=true", StringComparer.Ordinal);
}
