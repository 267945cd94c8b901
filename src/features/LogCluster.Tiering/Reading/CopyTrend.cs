namespace LogCluster.Tiering.Reading;

/// <summary>
/// How fast the part of a log grows that the bucket lacks. It measures from the last copy that left nothing to wait, so it sees all new
/// records while copies fail, and the surplus while they are too slow. Immutable.
/// </summary>
public sealed record CopyTrend
{
    /// <summary>The sample from which it measures, and the one that follows it after a window.</summary>
    private (Sample From, Sample Next)? Samples { get; init; }

    /// <summary>Since when a segment has always been due for its copy; null if none is.</summary>
    private long? WaitsSinceMs { get; init; }

    /// <summary>Not negative.</summary>
    public long BytesPerSecond { get; private init; }

    /// <summary>For a whole window segments have waited, and more has arrived than was copied.</summary>
    public bool IsFallingBehind { get; private init; }

    /// <param name="hasCopyDue">A segment waits for its copy, or is being copied.</param>
    /// <param name="windowMs">It looks back for one or two of these.</param>
    public CopyTrend After(long monotonicMs, long uncopiedBytes, bool hasCopyDue, long windowMs)
    {
        var now = new Sample(monotonicMs, uncopiedBytes);
        if (Samples is not var (from, next) || (!hasCopyDue && (WaitsSinceMs is not null || uncopiedBytes < next.Bytes)))
            return new() { Samples = (now, now) };
        if (monotonicMs - next.AtMs >= windowMs)
            (from, next) = (next, now);
        var waitsSinceMs = hasCopyDue ? WaitsSinceMs ?? monotonicMs : (long?)null;
        var grownBytes = Math.Max(0, uncopiedBytes - from.Bytes);
        return new()
        {
            Samples = (from, next),
            WaitsSinceMs = waitsSinceMs,
            BytesPerSecond = (long)Math.Ceiling(grownBytes * 1000.0 / Math.Max(1, monotonicMs - from.AtMs)),
            IsFallingBehind = grownBytes > 0 && monotonicMs - waitsSinceMs >= windowMs,
        };
    }

    private sealed record Sample(long AtMs, long Bytes);
}
