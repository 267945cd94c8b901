namespace LogCluster.Testing.Machines;

/// <summary>
/// The time provider for one run of a node: the cluster's wall clock, and real timers that fire on the node's scheduler. Thread-safe.
/// </summary>
internal sealed class NodeClock(WallClock wall, NodeScheduler scheduler, OwnedHandles handles) : TimeProvider
{
    public override DateTimeOffset GetUtcNow() => wall.GetUtcNow();

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        handles.Add(new OwnedTimer(base.CreateTimer(_ => scheduler.Post(callback.Invoke, state), null, dueTime, period), handles));

    private sealed class OwnedTimer(ITimer timer, OwnedHandles owner) : ITimer
    {
        public bool Change(TimeSpan dueTime, TimeSpan period) => timer.Change(dueTime, period);

        public void Dispose()
        {
            owner.Remove(this);
            timer.Dispose();
        }

        public ValueTask DisposeAsync()
        {
            Dispose();
            return default;
        }
    }
}

/// <summary>A wall clock that adds the test's clock advances to the real time. Thread-safe.</summary>
internal sealed class WallClock : TimeProvider
{
    private long _aheadTicks;

    public override DateTimeOffset GetUtcNow() => base.GetUtcNow().AddTicks(Volatile.Read(ref _aheadTicks));

    public void Advance(TimeSpan step) => Interlocked.Add(ref _aheadTicks, step.Ticks);
}
