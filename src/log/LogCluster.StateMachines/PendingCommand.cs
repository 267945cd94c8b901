using LogCluster.Core;

namespace LogCluster.StateMachines;

/// <summary>A command that waits in the host's mailbox, and after execution waits in <see cref="PendingReplies"/> for its commit.</summary>
internal abstract class PendingCommand<TMachine>
{
    /// <summary>Whether the command may write records. A read-only command runs even while the log rejects appends.</summary>
    public bool MayWrite { get; init; } = true;

    /// <summary>
    /// Whether the command requires its own batch, because it may write transactional records and such a batch belongs to one producer.
    /// </summary>
    public bool HasOwnBatch { get; init; }

    /// <summary>Runs the command against the current state, and stores the reply until <see cref="Complete"/>.</summary>
    public abstract Decision Decide(TMachine machine, long nextOffset);

    /// <summary>Sends the reply, or the failure. Only the first call has an effect.</summary>
    public abstract void Complete(Exception? failure);
}

/// <summary>A command whose caller awaits <see cref="Task"/>.</summary>
internal sealed class PendingCommand<TMachine, TReply>(Func<TMachine, long, Decision<TReply>> decide) : PendingCommand<TMachine>
{
    private readonly TaskCompletionSource<TReply> _done = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private TReply? _reply;
    private ITimer? _expiry;

    public Task<TReply> Task => _done.Task;

    /// <summary>Fails the caller's task after a timeout. The command is not cancelled, and its records may still be committed.</summary>
    public void ExpireAfter(TimeSpan timeout, TimeProvider time) =>
        _expiry = time.CreateTimer(
            static self =>
                ((TaskCompletionSource<TReply>)self!).TrySetException(new TimeoutException("The records were not committed in time.")),
            _done,
            timeout,
            Timeout.InfiniteTimeSpan
        );

    public override Decision Decide(TMachine machine, long nextOffset)
    {
        var decision = decide(machine, nextOffset);
        _reply = decision.Reply;
        if (decision.Deferred is { } deferred)
            _ = CompleteWithAsync(deferred.Task);
        return decision.WithoutReply;
    }

    public override void Complete(Exception? failure)
    {
        _expiry?.Dispose();
        if (failure is null)
            _done.TrySetResult(_reply!);
        else
            _done.TrySetException(failure);
    }

    private async Task CompleteWithAsync(Task<TReply> deferred)
    {
        try
        {
            _reply = await deferred;
            Complete(null);
        }
        catch (Exception e)
        {
            Complete(e);
        }
    }
}

/// <summary>A command that the state machine itself issues: an expired timer, or its first decision as leader.</summary>
internal sealed class OwnCommand<TMachine>(Func<Decision<NoReply>> decide) : PendingCommand<TMachine>
{
    public override Decision Decide(TMachine machine, long nextOffset)
    {
        var decision = decide();
        Invariant.Check(decision.Deferred is null);
        return decision.WithoutReply;
    }

    /// <summary>Does nothing, because this command has no caller. If the turn failed, the reload schedules its work again.</summary>
    public override void Complete(Exception? failure) { }
}
