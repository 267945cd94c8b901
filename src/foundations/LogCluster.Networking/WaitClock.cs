namespace LogCluster.Networking;

/// <summary>A stopwatch that adds up the time that a connection spends waiting for its peer. Thread-safe.</summary>
public sealed class WaitClock(TimeProvider time)
{
    private readonly Lock _lock = new();
    private TimeSpan _total;
    private long? _startedAt;

    public TimeSpan Elapsed
    {
        get
        {
            lock (_lock)
                return _startedAt is { } startedAt ? _total + time.GetElapsedTime(startedAt) : _total;
        }
    }

    internal void Start()
    {
        lock (_lock)
            _startedAt = time.GetTimestamp();
    }

    internal void Stop()
    {
        lock (_lock)
            (_total, _startedAt) = (Elapsed, null);
    }
}
