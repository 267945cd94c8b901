namespace LogCluster.Storage.Disk;

/// <summary>
/// Counts the calls of one kind to a disk, to notice that they no longer return. Any thread may count; one watcher calls
/// <see cref="StalledFor"/> at intervals. The calls read no clock.
/// </summary>
internal sealed class DiskCalls
{
    private long _begun;
    private long _ended;
    private long _endedAtLastLook;
    private TimeSpan _stalled;
    private bool _wasRunning;

    public void Begin() => Interlocked.Increment(ref _begun);

    public void End() => Interlocked.Increment(ref _ended);

    /// <summary>
    /// For how long calls have been running without any returning. A slow disk that still ends some calls is not stalled.
    /// </summary>
    /// <param name="interval">The time since the last look.</param>
    public TimeSpan StalledFor(TimeSpan interval)
    {
        var ended = Volatile.Read(ref _ended);
        _stalled = _wasRunning && ended == _endedAtLastLook ? _stalled + interval : TimeSpan.Zero;
        (_endedAtLastLook, _wasRunning) = (ended, Volatile.Read(ref _begun) > ended);
        return _stalled;
    }
}
