using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Node.Links;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Publishing;

/// <summary>
/// Determines how many more messages a queue accepts, for publishes, commits, dead letters and due messages (decision 0042). Thread-safe.
/// <list type="bullet">
/// <item>A publisher is rejected at the length limit of a queue that rejects overflow.</item>
/// <item>A forwarded message waits at its source while its target is at its <see cref="QueueOptions.OperatorLimit"/>.</item>
/// <item>That source then rejects publishers, as does each queue that forwards to it.</item>
/// </list>
/// Waiting messages count against no length limit, and never block forwarded messages. A retry cycle therefore cannot deadlock.
/// </summary>
internal sealed class QueueCapacityCheck(TopologyCache topology, NodeLinks links, AmqpContext node)
{
    /// <summary>The number of queues along a chain of dead-letter targets that one survey visits.</summary>
    private const int ChainLengthMax = 64;

    /// <summary>Returns whether the writers of a queue must run a survey before each batch.</summary>
    public static bool MayReject(AmqpQueue queue, TopologyCache topology) =>
        topology.OptionsOf(queue.Id) is { } options
        && (options.RejectsOverflow || (options.Declaration.RoutesDeadLetters && topology.HasOperatorLimit(queue.VirtualHost)));

    /// <summary>Returns the room for publishers; null if the caller must retry.</summary>
    public async Task<Room?> ForPublishersAsync(AmqpQueue queue)
    {
        if (await CallLeaderAsync(queue) is not { } reported)
            return null;
        var room = topology.OptionsOf(queue.Id) is { RejectsOverflow: true } ? new(reported.Messages, reported.BodyBytes) : Room.Unlimited;
        // All queues of a virtual host share this delay queue, so it rejects only the messages for a full one.
        if (queue.HasEnvelopes)
            return room with { FullTargets = reported.FullTargets };
        return room with { IsBlocked = topology.HasOperatorLimit(queue.VirtualHost) && await LeadsToFullQueueAsync(queue, reported) };
    }

    /// <summary>Returns the room for dead letters and due messages; null if the caller must retry.</summary>
    public async ValueTask<Room?> ForForwardingAsync(Uuid target)
    {
        if (
            topology.OptionsOf(target) is not { OperatorLimit: { } cap, Declaration.Length: { } own }
            || topology.FindQueue(target) is not { } queue
        )
            return Room.Unlimited;
        // The leader reports the room below the queue's own limit, which may be lower.
        return await CallLeaderAsync(queue) is { } reported
            ? new(
                cap.CountMax - Math.Max(0, own.CountMax - reported.Messages),
                cap.BytesMax - Math.Max(0, own.BytesMax - reported.BodyBytes)
            )
            : null;
    }

    /// <summary>Returns whether a queue rejects a published message because forwarded messages are waiting.</summary>
    public bool Blocks(Room room, AmqpQueue queue, AmqpMessage message) =>
        room.IsBlocked || (room.FullTargets.Count > 0 && IsForAny(room.FullTargets, queue, message));

    private bool IsForAny(List<Uuid> targets, AmqpQueue delayQueue, AmqpMessage message) =>
        DeliveryDelays
            .Unwrap(message, delayQueue, name => topology.FindQueue(delayQueue.VirtualHost, name))
            .Targets.Exists(target => targets.Contains(target.Id));

    /// <summary>Searches the forwarding targets for waiting messages. A target without a leader blocks nothing.</summary>
    private async Task<bool> LeadsToFullQueueAsync(AmqpQueue source, QueueRoom first)
    {
        HashSet<Uuid> visited = [source.Id];
        for (var open = new Queue<QueueRoom>([first]); open.TryDequeue(out var reported); )
        {
            if (reported.FullTargets.Count > 0)
                return true;
            var forwarding = reported
                .Targets.Where(id => !visited.Contains(id))
                .Select(topology.FindQueue)
                .OfType<AmqpQueue>()
                .Where(target => target.Options.Declaration.RoutesDeadLetters)
                .Take(ChainLengthMax - visited.Count)
                .ToList();
            visited.UnionWith(forwarding.Select(target => target.Id));
            foreach (var next in (await forwarding.Select(CallLeaderAsync).InOrderAsync()).OfType<QueueRoom>())
                open.Enqueue(next);
        }

        return false;
    }

    private Task<QueueRoom?> CallLeaderAsync(AmqpQueue queue) =>
        links.CallAsync<QueueRoom>(queue.LeaderOf(0, node), new QueueRoom { Queue = queue.Id });
}

/// <summary>The number of messages and body bytes that a queue accepts; negative above its limit.</summary>
internal sealed record Room(long Messages, long BodyBytes)
{
    public static Room Unlimited { get; } = new(long.MaxValue, long.MaxValue);

    public static Room None { get; } = new(0, 0);

    public bool IsFull => Messages <= 0 || BodyBytes <= 0;

    /// <summary>Whether the queue rejects all publishers, because forwarded messages are waiting.</summary>
    public bool IsBlocked { get; init; }

    /// <summary>The queues for which the delay queue of the <see cref="DeliveryDelays"/> accepts no messages.</summary>
    public List<Uuid> FullTargets { get; init; } = [];
}
