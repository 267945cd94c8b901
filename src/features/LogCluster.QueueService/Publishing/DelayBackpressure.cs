using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Node.Links;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.QueueService.Runtime;

namespace LogCluster.QueueService.Publishing;

/// <summary>
/// Applies backpressure to the writer of a delayed exchange. An unread backlog would delay every message, because the exchange delivers
/// only up to the time of its last read record. The writer therefore waits periodically for the backlog to shrink, which delays confirms
/// and slows publishers. Calls must not overlap.
/// </summary>
internal sealed class DelayBackpressure(NodeLinks links, AmqpContext node)
{
    /// <summary>
    /// The maximum backpressure wait. A stuck exchange slows publishers without blocking them, because their messages are safe in its log.
    /// </summary>
    private const int WaitMsMax = 2_000;

    /// <summary>The bytes written between backlog checks. Disk headroom accounts only for messages that the exchange has read.</summary>
    private const int AllowanceBytes = 16 << 20;

    private static readonly RetryPolicy BacklogPolls = RetryPolicy.Every(5) with { EndsByDeadline = true };

    private static int DelayAllowance => Knob.Of(4_096, min: 64);

    private int _writtenCount;
    private long _writtenBytes;

    /// <summary>
    /// Returns the unread backlog, on the leader of the exchange topic. Returns null if this node has not loaded that exchange.
    /// </summary>
    public static async Task<DelayBacklog?> ServeAsync(DelayBacklog question, AmqpContext node) =>
        node.Partitions.Find(question.TopicId, 0) is { } partition
        && node.Exchanges.Find(partition) is { } exchange
        && await exchange.CountUnreadAsync() is { } unread
            ? new() { Unread = unread }
            : null;

    /// <summary>Waits until a batch of this size may be written to the exchange topic.</summary>
    public async ValueTask WaitAsync(TopicImage topic, int count, int bytes)
    {
        _writtenCount += count;
        _writtenBytes += bytes;
        if (_writtenCount < DelayAllowance && _writtenBytes < AllowanceBytes)
            return;
        var unreadMax = Math.Min(_writtenCount, DelayAllowance);
        (_writtenCount, _writtenBytes) = (0, 0);
        await node.RetryAsync(
            BacklogPolls,
            node.MonotonicMs + WaitMsMax,
            () => links.CallAsync<DelayBacklog>(node.Cluster.LeaderOf(topic, 0), new DelayBacklog { TopicId = topic.Id }),
            isFinal: backlog => backlog?.Unread <= unreadMax
        );
    }
}
