namespace LogCluster.Tiering.Reading;

/// <summary>
/// Tracks how fast a log's upload backlog grows. Growth is measured from the last upload that cleared the backlog. It includes all new
/// records while uploads fail, and only the excess while uploads are too slow. Immutable.
/// </summary>
public sealed record UploadTrend
{
    /// <summary>The baseline sample, and the sample that replaces it after one window.</summary>
    private (Sample From, Sample Next)? Samples { get; init; }

    /// <summary>The monotonic time since which an upload has been due without interruption; null if none is due.</summary>
    private long? WaitsSinceMs { get; init; }

    /// <summary>The growth rate of the backlog; never negative.</summary>
    public long BytesPerSecond { get; private init; }

    /// <summary>Whether uploads have been due for a whole window and the backlog has grown.</summary>
    public bool IsFallingBehind { get; private init; }

    /// <summary>Returns the trend updated with a new backlog sample.</summary>
    /// <param name="hasCopyDue">Whether an upload is due or running.</param>
    /// <param name="windowMs">The sampling window. The trend covers one to two windows.</param>
    public UploadTrend After(long monotonicMs, long uncopiedBytes, bool hasCopyDue, long windowMs)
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
