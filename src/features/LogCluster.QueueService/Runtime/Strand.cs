namespace LogCluster.QueueService.Runtime;

/// <summary>
/// Runs callbacks one at a time on an event loop's threads. Continuations return to the strand after each await, so a connection's state
/// needs no lock. Each turn runs all queued callbacks. Any thread may post.
/// </summary>
internal sealed class Strand(SynchronizationContext loop, IStrandOwner owner) : SynchronizationContext
{
    private readonly Lock _lock = new();
    private Queue<(SendOrPostCallback Callback, object? State)> _waiting = new();
    private Queue<(SendOrPostCallback Callback, object? State)> _running = new();
    private bool _isScheduled;

    public override void Post(SendOrPostCallback d, object? state)
    {
        lock (_lock)
        {
            _waiting.Enqueue((d, state));
            if (_isScheduled)
                return;
            _isScheduled = true;
        }

        Schedule();
    }

    public void Post(Action action) => Post(static state => ((Action)state!)(), action);

    /// <summary>Schedules a turn.</summary>
    public void Wake() => Post(static _ => { }, null);

    public override SynchronizationContext CreateCopy() => this;

    private void Schedule() => loop.Post(static self => ((Strand)self!).RunTurn(), this);

    private void RunTurn()
    {
        lock (_lock)
            (_running, _waiting) = (_waiting, _running);
        var outer = Current;
        SetSynchronizationContext(this);
        Run(static state => ((IStrandOwner)state!).OnTurnBeginning(), owner);
        while (_running.TryDequeue(out var next))
            Run(next.Callback, next.State);
        Run(static state => ((IStrandOwner)state!).OnTurnEnding(), owner);
        SetSynchronizationContext(outer);
        lock (_lock)
        {
            _isScheduled = _waiting.Count > 0;
            if (!_isScheduled)
                return;
        }

        Schedule();
    }

    private void Run(SendOrPostCallback callback, object? state)
    {
        try
        {
            callback(state);
        }
        catch (Exception e)
        {
            owner.OnFailure(e);
        }
    }
}

/// <summary>
/// Receives the turn and failure callbacks of a <see cref="Strand"/>, which guards the owner's state. All calls run on the strand.
/// </summary>
internal interface IStrandOwner
{
    void OnTurnBeginning();

    /// <summary>Called at the end of each turn, to flush what the turn has buffered.</summary>
    void OnTurnEnding();

    /// <summary>Handles an exception from a callback. Must not throw.</summary>
    void OnFailure(Exception failure);
}
