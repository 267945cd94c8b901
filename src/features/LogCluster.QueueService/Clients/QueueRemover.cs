using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Node.Links;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Prevents a deletion from discarding messages that are blocked by a target queue's operator length limit
/// (docs/internals/access.md#queue-rules). The source queue first flushes them into the targets'
/// <see cref="QueueCapacityCheck.FlushReserve"/>. If messages may remain, an explicit deletion fails on every protocol unless it is forced,
/// and an automatic deletion is postponed. Thread-safe.
/// </summary>
internal sealed class QueueRemover(TopologyCache topology, NodeLinks links, AmqpContext node)
{
    private const int FlushTimeoutMs = 3_000;

    private static readonly RetryPolicy FlushRetries = RetryPolicy.Every(200);

    private ImmutableHashSet<Uuid> _deferred = [];

    /// <summary>Returns whether an exclusive queue remains only to forward its dead letters.</summary>
    public bool IsDeferred(AmqpQueue queue) => Volatile.Read(ref _deferred).Contains(queue.Id);

    /// <summary>Forwards a queue's blocked messages before a deletion. Throws <see cref="AmqpException"/> if any remain.</summary>
    /// <param name="deleted">The object being deleted: the queue, or the exchange that owns a delay queue.</param>
    public async Task RequireFlushedAsync(AmqpQueue queue, Destination deleted)
    {
        if (await FlushAsync(queue) is { } obstacle)
            throw new AmqpException(ReplyCode.PreconditionFailed, $"cannot delete {deleted}: {obstacle}")
            {
                Condition = "amqp:resource-limit-exceeded",
            };
    }

    /// <summary>
    /// Flushes an exclusive queue whose connection or link has closed. Returns true if messages remain, and then deletes the queue later.
    /// </summary>
    public async Task<bool> TryDeferAsync(AmqpQueue queue)
    {
        if (await FlushAsync(queue) is null)
            return false;
        if (ImmutableInterlocked.Update(ref _deferred, ids => ids.Add(queue.Id)))
            node.Spawn(() => RemoveWhenFlushedAsync(queue));
        return true;
    }

    /// <summary>Forwards the blocked messages of this node's temporary queues before shutdown deletes those queues.</summary>
    public async Task FlushTemporaryAsync() =>
        await topology.Queues.Where(queue => queue.Record.Node == node.Self.Value).Select(FlushAsync).InOrderAsync();

    /// <summary>
    /// Deletes the abandoned delayed exchanges whose delay queues this node leads, once they are flushed. Returns true if there were none.
    /// </summary>
    public async Task<bool> RemoveAbandonedAsync()
    {
        var isDone = true;
        foreach (var exchange in topology.AbandonedExchanges)
        {
            if (topology.DelayQueueOf(exchange) is not { } queue || queue.LeaderOf(0, node) != node.Self)
                continue;
            isDone = false;
            await RemoveIfFlushedAsync(queue, new() { Id = exchange.Id, IfUnused = true });
        }

        return isDone;
    }

    private async Task RemoveIfFlushedAsync(AmqpQueue queue, TopologyRemoval removal)
    {
        if ((await FlushOnceAsync(queue)).TrueForAll(part => part is { HasDeadLetters: false }))
            await topology.TryChangeAsync(removal);
    }

    private async Task RemoveWhenFlushedAsync(AmqpQueue queue)
    {
        await node.RetryAsync(FlushRetries, RetryPolicy.NoDeadline, async () =>
        {
            if (!Exists(queue))
                return true;
            // A bound queue would continue to reject the publishers of its exchanges.
            foreach (var (_, binding) in topology.BindingsTo(queue))
                await topology.TryChangeAsync(new TopologyRemoval { Id = binding.Id });
            await RemoveIfFlushedAsync(queue, new() { Id = queue.Id });
            return false;
        });
        ImmutableInterlocked.Update(ref _deferred, ids => ids.Remove(queue.Id));
    }

    /// <summary>Forwards a queue's blocked messages. Returns null if the queue may be deleted, or else the reason and its remedy.</summary>
    public async Task<string?> FlushAsync(AmqpQueue queue)
    {
        if (!topology.HasOperatorLimit(queue.VirtualHost))
            return null;
        var force = queue.IsDelayQueue ? "force=true in the management API" : "logctl queues delete --force";
        var hasWaited = false;
        if (await node.RetryAsync(FlushRetries, node.MonotonicMs + FlushTimeoutMs, TryFlushAsync) || node.IsStopped)
            return null;
        if (hasWaited)
            return $"its messages wait at the length limit of an operator policy; consume the full queue, raise the limit, or use {force}";
        return queue.Options.Declaration.RoutesDeadLetters
            ? $"it has no leader, and its messages may wait at the length limit of an operator policy; retry, or use {force}"
            : null;

        async Task<bool> TryFlushAsync()
        {
            if (!Exists(queue))
                return true;
            var parts = await FlushOnceAsync(queue);
            if (parts.TrueForAll(part => part is { WaitsForRoom: false } && !(hasWaited && part.HasDeadLetters)))
                return true;
            hasWaited |= parts.Exists(part => part is { WaitsForRoom: true });
            return false;
        }
    }

    /// <summary>
    /// Starts or extends the flush of each partition with waiting messages, and returns the counts from before the flush.
    /// </summary>
    private async Task<List<QueueCounts?>> FlushOnceAsync(AmqpQueue queue) =>
        await Enumerable
            .Range(0, queue.PartitionCount(node.Image))
            .Select(async partition =>
            {
                var leader = queue.LeaderOf(partition, node);
                var counts = await links.CallAsync<QueueCounts>(leader, new CountMessages(queue.Id, partition));
                if (counts is { WaitsForRoom: true })
                    await links.CallAsync<QueueCounts>(leader, new QueueFlush { Queue = queue.Id, Partition = partition });
                return counts;
            })
            .InOrderAsync();

    private bool Exists(AmqpQueue queue) => !node.IsStopped && topology.FindQueue(queue.Id) is not null;
}
