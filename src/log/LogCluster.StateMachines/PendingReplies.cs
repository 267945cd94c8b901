using LogCluster.Core;

namespace LogCluster.StateMachines;

/// <summary>
/// The replies that a host owes. Parked replies wait for the high watermark: the lowest offset leaves first, and equal offsets leave in
/// the order in which they came. Deferred replies wait for a later command to resolve them. Used by the host's turn only.
/// </summary>
internal sealed class PendingReplies
{
    private readonly PriorityQueue<Action<Exception?>, (long AfterOffset, long Order)> _parked = new();
    private readonly LinkedList<DeferredReply> _deferred = new();
    private long _order;

    public bool HasParked => _parked.Count > 0;

    public void Defer(DeferredReply reply) => reply.Node = _deferred.AddLast(reply);

    /// <summary>
    /// Parks the reply to a command, unless it is deferred, every earlier reply that its decision resolved, and what follows the commit.
    /// </summary>
    public void Park<TMachine>(PendingCommand<TMachine> command, in Decision decision, long afterOffset)
    {
        if (decision.Deferred is null)
            Park(afterOffset, command.Complete);
        foreach (var reply in decision.Resolved ?? [])
        {
            Invariant.Check(reply.IsResolved);
            // A reply that is no longer open belongs to a command that has failed already.
            if (Remove(reply))
                Park(afterOffset, reply.Complete);
        }

        if (decision.Committed is { } committed)
        {
            Park(afterOffset, failure =>
            {
                if (failure is null)
                    committed();
            });
        }
    }

    private void Park(long afterOffset, Action<Exception?> complete) => _parked.Enqueue(complete, (afterOffset, _order++));

    /// <summary>Sends every parked reply whose offset is committed.</summary>
    public void Release(long highWatermark)
    {
        while (_parked.TryPeek(out _, out var first) && first.AfterOffset <= highWatermark)
            _parked.Dequeue()(null);
    }

    /// <summary>Fails the resolved replies that no decision carries: the command that resolved them failed.</summary>
    public void FailLost(IReadOnlySet<DeferredReply> carried, Exception reason)
    {
        foreach (var lost in _deferred.Where(deferred => deferred.IsResolved && !carried.Contains(deferred)).ToList())
        {
            Remove(lost);
            lost.Complete(reason);
        }
    }

    public void FailDeferred(Exception reason)
    {
        foreach (var deferred in _deferred)
            deferred.Complete(reason);
        _deferred.Clear();
    }

    public void FailAll(Exception reason)
    {
        FailDeferred(reason);
        while (_parked.TryDequeue(out var complete, out _))
            complete(reason);
    }

    private bool Remove(DeferredReply deferred)
    {
        if (deferred.Node is not { } node)
            return false;
        _deferred.Remove(node);
        deferred.Node = null;
        return true;
    }
}
