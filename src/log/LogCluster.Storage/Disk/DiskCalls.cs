namespace LogCluster.Storage.Disk;

/// <summary>
/// Counts the calls of one kind to a disk, to notice that they no longer return. Any thread may count; one watcher calls
/// <see cref="IsStalled"/> at intervals. The calls read no clock.
/// </summary>
internal sealed class DiskCalls
{
    private long _begun;
    private long _ended;
    private long _endedAtLastLook;
    private long _runningAtLastLook;
    private TimeSpan _waited;

    /// <summary>How many calls were running when the stall was noticed; 0 without one.</summary>
    private long _stuck;

    public void Begin() => Interlocked.Increment(ref _begun);

    public void End() => Interlocked.Increment(ref _ended);

    /// <summary>
    /// A stall begins when calls have been running for <paramref name="limit"/> without any returning, so a disk that is only slow has
    /// none. It ends when one of those calls returns: others may get through to the page cache meanwhile.
    /// </summary>
    /// <param name="interval">The time since the last look.</param>
    public bool IsStalled(TimeSpan interval, TimeSpan limit)
    {
        var ended = Volatile.Read(ref _ended);
        var running = Volatile.Read(ref _begun) - ended;
        _waited = _runningAtLastLook > 0 && ended == _endedAtLastLook ? _waited + interval : TimeSpan.Zero;
        if (running < _stuck)
            _stuck = 0;
        else if (_stuck == 0 && _waited >= limit)
            _stuck = _runningAtLastLook;
        (_endedAtLastLook, _runningAtLastLook) = (ended, running);
        return _stuck > 0;
    }
}
