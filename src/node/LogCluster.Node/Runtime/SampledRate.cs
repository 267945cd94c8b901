namespace LogCluster.Node.Runtime;

/// <summary>
/// Measures a rate over recent sample windows, as Kafka does. The measured period is at least one window. Not thread-safe.
/// </summary>
internal sealed class SampledRate(int samples, long sampleMs)
{
    private readonly Queue<(long StartMs, long Amount)> _full = new();
    private (long StartMs, long Amount)? _current;
    private long _total;

    public void Record(long amount, long monotonicMs)
    {
        if (amount == 0)
            return;
        Age(monotonicMs);
        _current = _current is var (startMs, counted) ? (startMs, counted + amount) : (monotonicMs, amount);
        _total += amount;
    }

    public bool IsIdle(long monotonicMs)
    {
        Age(monotonicMs);
        return _total == 0;
    }

    /// <summary>Returns the milliseconds to pause until the rate falls to a per-second limit; zero if the limit is not exceeded.</summary>
    /// <param name="further">Counts as if it had been recorded.</param>
    public double ExcessMs(double limit, long monotonicMs, long further = 0)
    {
        Age(monotonicMs);
        var oldestMs = _full.TryPeek(out var oldest) ? oldest.StartMs : _current?.StartMs ?? monotonicMs;
        var neededMs = (_total + further) * 1_000.0 / limit;
        return neededMs > Math.Max(monotonicMs - oldestMs, sampleMs) ? neededMs - (monotonicMs - oldestMs) : 0;
    }

    private void Age(long monotonicMs)
    {
        if (_current is { } current && monotonicMs - current.StartMs >= sampleMs)
        {
            _full.Enqueue(current);
            _current = null;
        }

        while (_full.TryPeek(out var oldest) && (monotonicMs - oldest.StartMs >= samples * sampleMs || _full.Count >= samples))
            _total -= _full.Dequeue().Amount;
    }
}
