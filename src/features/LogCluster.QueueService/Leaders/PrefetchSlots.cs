namespace LogCluster.QueueService.Leaders;

/// <summary>
/// Tracks the wall-clock time when each of a consumer's prefetch slots became free. RabbitMQ fills a free slot immediately. LogCluster
/// leaves the message queued while the consumer is busy, and uses these times to prevent its expiry. Not thread-safe.
/// </summary>
internal sealed class PrefetchSlots
{
    /// <summary>
    /// The maximum number of slot groups with distinct times. Additional slots join the newest group, and update its time.
    /// </summary>
    private const int RunsMax = 16;

    private readonly List<(long Count, long SinceMs)> _runs = [];
    private long _count;
    private long _lastUsedSinceMs = long.MaxValue;

    /// <summary>When the oldest slot became free; <see cref="long.MaxValue"/> without one.</summary>
    public long SinceMs => _runs.Count > 0 ? _runs[0].SinceMs : long.MaxValue;

    /// <summary>Sets the number of free slots. Newly added slots are marked as free since <c>wallClockMs</c>.</summary>
    public void Resize(long count, long wallClockMs)
    {
        var added = count - _count;
        if (added <= 0)
        {
            RemoveOldest(-added);
            return;
        }

        if (_runs.Count < RunsMax)
            _runs.Add((added, wallClockMs));
        else
            _runs[^1] = (_runs[^1].Count + added, wallClockMs);
        _count = count;
    }

    /// <summary>Fills the oldest slot with a delivery.</summary>
    public void Use() => UseReserved(Reserve());

    /// <summary>Removes the oldest slot for a later delivery, and returns when it became free.</summary>
    public long Reserve()
    {
        var sinceMs = SinceMs;
        RemoveOldest(1);
        return sinceMs;
    }

    /// <summary>Fills a slot that <see cref="Reserve"/> has returned.</summary>
    public void UseReserved(long sinceMs) => _lastUsedSinceMs = sinceMs;

    /// <summary>Frees the slots of the last <c>count</c> deliveries because they never reached the client.</summary>
    public void Restore(int count)
    {
        if (count == 0 || _lastUsedSinceMs == long.MaxValue)
            return;
        if (_runs.Count < RunsMax)
            _runs.Insert(0, (count, _lastUsedSinceMs));
        else
            _runs[0] = (_runs[0].Count + count, SinceMs);
        _count += count;
    }

    private void RemoveOldest(long count)
    {
        while (count > 0 && _runs is [var oldest, ..])
        {
            var removed = Math.Min(count, oldest.Count);
            (count, _count) = (count - removed, _count - removed);
            if (removed == oldest.Count)
                _runs.RemoveAt(0);
            else
                _runs[0] = (oldest.Count - removed, oldest.SinceMs);
        }
    }
}
