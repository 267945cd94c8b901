using LogCluster.Core;
using LogCluster.Node.Links;
using LogCluster.Protocol;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Publishing;

/// <summary>
/// Determines how many more messages a queue accepts, for publishes, commits, dead letters and due messages
/// (docs/internals/access.md#queue-rules). Thread-safe.
/// <list type="bullet">
/// <item>A publisher is rejected at the length limit of a queue that rejects overflow.</item>
/// <item>A forwarded message waits at its source while its target is at its <see cref="QueueOptions.OperatorLimit"/>.</item>
/// <item>That source then rejects publishers, as does each queue that forwards to it; see <see cref="ForwardingBackpressure"/>.</item>
/// </list>
/// Waiting messages count against no length limit, and never block forwarded messages. A retry cycle therefore cannot deadlock.
/// </summary>
internal sealed class QueueCapacityCheck(TopologyCache topology, NodeLinks links, AmqpContext node)
{
    /// <summary>
    /// The extra capacity above an operator's length limit, reserved for blocked messages whose source queue is being deleted.
    /// </summary>
    public static Room FlushReserve { get; } = new(1_000, 16 << 20);

    /// <summary>
    /// Whether the node is shutting down. Flushes then ignore length limits, because temporary queues do not survive shutdown.
    /// </summary>
    public bool IsStopping { get; set; }

    /// <summary>Returns whether a queue may reject messages, so that its writers must check capacity before each batch.</summary>
    public static bool MayReject(AmqpQueue queue, TopologyCache topology) =>
        topology.OptionsOf(queue.Id) is { } options
        && (options.RejectsOverflow || (options.Declaration.RoutesDeadLetters && topology.HasOperatorLimit(queue.VirtualHost)));

    /// <summary>Returns a queue's remaining capacity for published messages; null if the caller must retry.</summary>
    public async Task<(Room Room, ForwardingBackpressure Backpressure)?> ForPublishersAsync(AmqpQueue queue)
    {
        if (await CallLeaderAsync(new() { Queue = queue.Id }) is not { } reported)
            return null;
        var room =
            topology.OptionsOf(queue.Id) is not { RejectsOverflow: true } ? Room.Unlimited
            : reported.IsReserved ? Room.None
            : new(reported.Messages, reported.BodyBytes);
        return (room, new(queue, reported, this, topology, node));
    }

    /// <summary>Returns a queue's remaining capacity for Kafka producers, which only an operator limits; null to retry.</summary>
    public async Task<(Room Room, ForwardingBackpressure Backpressure)?> ForProducersAsync(AmqpQueue queue) =>
        await CallLeaderAsync(new() { Queue = queue.Id }) is { } reported
            ? (
                reported.IsReserved ? Room.None : BelowOperatorLimit(queue.Id, reported, Room.None),
                new(queue, reported, this, topology, node)
            )
            : null;

    /// <summary>Returns a queue's remaining capacity for dead letters and due messages; null if the caller must retry.</summary>
    public async ValueTask<Room?> ForForwardingAsync(Uuid target, bool isWaiting, bool isFlushing)
    {
        if ((isFlushing && IsStopping) || topology.OptionsOf(target)?.OperatorLimit is null)
            return Room.Unlimited;
        return await CallLeaderAsync(new() { Queue = target, IsAwaited = isWaiting }) is { } reported
            ? BelowOperatorLimit(target, reported, isFlushing ? FlushReserve : Room.None)
            : null;
    }

    private Room BelowOperatorLimit(Uuid queue, QueueRoom reported, Room reserve)
    {
        // The leader reports the room below the queue's own limit, which may be lower.
        return topology.OptionsOf(queue) is { OperatorLimit: { } cap, Declaration.Length: { } own }
            ? new(
                RoomOf(cap.CountMax, reserve.Messages, used: own.CountMax - reported.Messages),
                RoomOf(cap.BytesMax, reserve.BodyBytes, used: own.BytesMax - reported.BodyBytes)
            )
            : Room.Unlimited;

        static long RoomOf(long limit, long extra, long used) => Math.Min(limit, long.MaxValue - extra) + extra - Math.Max(0, used);
    }

    /// <summary>Sends a capacity request to the queue's leader. Returns null if there is no response.</summary>
    public async Task<QueueRoom?> CallLeaderAsync(QueueRoom request) =>
        topology.FindQueue(request.Queue) is { } queue ? await links.CallAsync<QueueRoom>(queue.LeaderOf(0, node), request) : null;
}

/// <summary>A queue's remaining capacity in messages and body bytes; negative if the queue exceeds its limit.</summary>
internal sealed record Room(long Messages, long BodyBytes)
{
    public static Room Unlimited { get; } = new(long.MaxValue, long.MaxValue);

    public static Room None { get; } = new(0, 0);

    public bool IsFull => Messages <= 0 || BodyBytes <= 0;
}
