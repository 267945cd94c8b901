using LogCluster.Core;

namespace LogCluster.StateMachines;

/// <summary>
/// Tracks a host's unsent replies. Parked replies wait for the high watermark, and are sent in offset order, then in arrival order.
/// Deferred replies wait for a later command to resolve them. Only the host loop may use this class.
/// </summary>
internal sealed class PendingReplies
{
    private readonly PriorityQueue<Action<Exception?>, (long AfterOffset, long Order)> _parked = new();
    private readonly LinkedList<DeferredReply> _deferred = new();
    private long _order;

    public bool HasParked => _parked.Count > 0;

    public void Defer(DeferredReply reply) => reply.Node = _deferred.AddLast(reply);

    /// <summary>
    /// Queues a decision's results until the offset is committed: its reply unless deferred, the earlier replies that it resolved, and its
    /// commit callback.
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
                Park(decision.ResolvedDependOnOffset ?? afterOffset, reply.Complete);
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

    /// <summary>Fails the deferred replies that a failed command resolved, because no decision will send them.</summary>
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
