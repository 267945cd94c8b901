namespace LogCluster.Node.Runtime;

/// <summary>The timing of a retry loop: its pause starts at one value, and doubles up to another. Immutable.</summary>
public sealed record RetryPolicy(long FirstPauseMs, long DoubledPauseMsMax)
{
    public const long NoDeadline = long.MaxValue;

    /// <summary>
    /// The policy for waiting through a leader election. Pauses stay short for as long as a failover takes. Then they grow, so that
    /// thousands of waiting clients do not keep a busy node from recovering.
    /// </summary>
    public static RetryPolicy Failover { get; } = new(FirstPauseMs: 2, DoubledPauseMsMax: 200) { PauseMsMax = 1_000 };

    /// <summary>The longest pause. Between <see cref="DoubledPauseMsMax"/> and this value, each pause grows by a tenth.</summary>
    public long PauseMsMax { get; init; } = DoubledPauseMsMax;

    /// <summary>Whether no attempt may start after the deadline. Otherwise the last pause may begin just before the deadline.</summary>
    public bool EndsByDeadline { get; init; }

    /// <summary>Creates a policy with a constant pause.</summary>
    public static RetryPolicy Every(long pauseMs) => new(pauseMs, pauseMs);

    /// <summary>Returns the next pause, given the previous pause. Pass zero for the first retry.</summary>
    public long PauseMsAfter(long previousMs) =>
        previousMs <= 0 ? FirstPauseMs
        : previousMs < DoubledPauseMsMax ? Math.Min(2 * previousMs, DoubledPauseMsMax)
        : Math.Min(previousMs * 11 / 10, PauseMsMax);

    /// <summary>Returns whether a pause that begins now, and the attempt after it, are within the deadline.</summary>
    public bool AllowsRetry(long pauseMs, long monotonicMs, long deadlineMs) =>
        EndsByDeadline ? monotonicMs + pauseMs <= deadlineMs : monotonicMs < deadlineMs;
}
