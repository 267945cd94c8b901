using LogCluster.Core;

namespace LogCluster.StateMachines;

/// <summary>
/// A reply that a later command resolves, such as the reply to a group member that waits for the rest of its group. It is not stored in the
/// log, so a state reload or a loss of leadership fails all pending replies.
/// </summary>
public abstract class DeferredReply
{
    private protected DeferredReply() { }

    /// <summary>True as soon as a command has chosen the reply, even if the host has not sent it yet.</summary>
    public bool IsResolved { get; private protected set; }

    /// <summary>This reply's node in the host's list of pending deferred replies.</summary>
    internal LinkedListNode<DeferredReply>? Node { get; set; }

    /// <summary>Sends the reply, or the failure. Only the first call has an effect.</summary>
    internal abstract void Complete(Exception? failure);
}

/// <summary>
/// A deferred reply with a typed result. The waiting command creates it, the state machine stores it in its transient state, and a later
/// command resolves it once.
/// </summary>
public sealed class DeferredReply<TReply> : DeferredReply
{
    private readonly TaskCompletionSource<TReply> _done = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private TReply? _reply;

    internal Task<TReply> Task => _done.Task;

    /// <summary>Chooses the reply. The caller puts the returned object into <see cref="Decision{TReply}.Resolved"/>.</summary>
    public DeferredReply Resolve(TReply reply)
    {
        Invariant.Check(!IsResolved);
        IsResolved = true;
        _reply = reply;
        return this;
    }

    internal override void Complete(Exception? failure)
    {
        if (failure is null)
            _done.TrySetResult(_reply!);
        else
            _done.TrySetException(failure);
    }
}
