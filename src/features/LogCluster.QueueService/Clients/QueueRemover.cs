using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Node.Links;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Prevents a deletion from discarding messages that are blocked by a target queue's operator length limit (decision 0042). The source
/// queue first flushes them into the targets' <see cref="QueueCapacityCheck.FlushReserve"/>. If messages remain, an explicit deletion
/// fails, and an exclusive queue outlives its connection. Thread-safe.
/// </summary>
internal sealed class QueueRemover(TopologyCache topology, NodeLinks links, AmqpContext node)
{
    private const int FlushTimeoutMs = 3_000;
    private const int RetryPauseMs = 200;

    private ImmutableHashSet<Uuid> _deferred = [];

    /// <summary>Returns whether an exclusive queue remains only to forward its dead letters.</summary>
    public bool IsDeferred(AmqpQueue queue) => Volatile.Read(ref _deferred).Contains(queue.Id);

    /// <summary>Forwards a queue's blocked messages before a deletion. Throws <see cref="AmqpException"/> if any remain.</summary>
    /// <param name="deleted">The object being deleted: the queue, or the exchange that owns a delay queue.</param>
    public async Task RequireFlushedAsync(AmqpQueue queue, Destination deleted)
    {
        if (!await TryFlushAsync(queue))
            throw new AmqpException(
                ReplyCode.PreconditionFailed,
                $"cannot delete {deleted}: its messages wait for a queue at the length limit of an operator policy; "
                    + "consume or delete that queue, or raise the limit"
            )
            {
                Condition = "amqp:resource-limit-exceeded",
            };
    }

    /// <summary>
    /// Flushes an exclusive queue whose connection or link has closed. Returns true if messages remain, and then deletes the queue later.
    /// </summary>
    public async Task<bool> TryDeferAsync(AmqpQueue queue)
    {
        if (await TryFlushAsync(queue))
            return false;
        if (ImmutableInterlocked.Update(ref _deferred, ids => ids.Add(queue.Id)))
            node.Spawn(() => RemoveWhenFlushedAsync(queue));
        return true;
    }

    /// <summary>Forwards the blocked messages of this node's temporary queues before shutdown deletes those queues.</summary>
    public async Task FlushTemporaryAsync() =>
        await topology.Queues.Where(queue => queue.Record.Node == node.Self.Value).Select(TryFlushAsync).InOrderAsync();

    private async Task RemoveWhenFlushedAsync(AmqpQueue queue)
    {
        for (; Exists(queue); await node.PauseAsync(RetryPauseMs))
        {
            // A bound queue would continue to reject the publishers of its exchanges.
            foreach (var (_, binding) in topology.BindingsTo(queue))
                await topology.TryChangeAsync(new TopologyRemoval { Id = binding.Id });
            if ((await FlushOnceAsync(queue)).TrueForAll(part => part is { HasDeadLetters: false }))
                await topology.TryChangeAsync(new TopologyRemoval { Id = queue.Id });
        }

        ImmutableInterlocked.Update(ref _deferred, ids => ids.Remove(queue.Id));
    }

    /// <summary>
    /// Forwards a queue's blocked messages, and returns false if any remain after the timeout. Returns true if the queue had no leader
    /// throughout.
    /// </summary>
    private async Task<bool> TryFlushAsync(AmqpQueue queue)
    {
        if (!topology.HasOperatorLimit(queue.VirtualHost))
            return true;
        var hasWaited = false;
        for (var endMs = node.MonotonicMs + FlushTimeoutMs; Exists(queue); await node.PauseAsync(RetryPauseMs))
        {
            var parts = await FlushOnceAsync(queue);
            if (parts.TrueForAll(part => part is { WaitsForRoom: false } && !(hasWaited && part.HasDeadLetters)))
                return true;
            hasWaited |= parts.Exists(part => part is { WaitsForRoom: true });
            if (node.MonotonicMs >= endMs)
                return !hasWaited;
        }

        return true;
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
