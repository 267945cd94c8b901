using LogCluster.Core;

namespace LogCluster.StateMachines;

/// <summary>
/// The reply to a command that waits for a later command, as a group member waits for the rest of its group. It is derived state: no
/// record holds it. A reload of the state or the loss of leadership fails every open one.
/// </summary>
public abstract class DeferredReply
{
    private protected DeferredReply() { }

    /// <summary>True as soon as a command has chosen the reply, even if the host has not sent it yet.</summary>
    public bool IsResolved { get; private protected set; }

    /// <summary>The place of this reply in the host's list of open replies.</summary>
    internal LinkedListNode<DeferredReply>? Node { get; set; }

    /// <summary>Sends the reply, or the failure. Only the first call has an effect.</summary>
    internal abstract void Complete(Exception? failure);
}

/// <summary>
/// A command that has to wait creates one, the machine keeps it in its derived state, and a later command resolves it once.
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
