namespace LogCluster.Storage.Disk;

/// <summary>
/// Detects a stalled disk by counting started and completed I/O calls, without reading a clock. Any thread may count; one watcher calls
/// <see cref="IsStalled"/> periodically.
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
    /// Returns whether the disk is stalled. A stall begins when calls are running but none completes for <paramref name="limit"/>, which
    /// excludes a merely slow disk. It ends only when a stuck call completes, because newer calls may still succeed in the page cache.
    /// </summary>
    /// <param name="interval">The time since the previous check.</param>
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
