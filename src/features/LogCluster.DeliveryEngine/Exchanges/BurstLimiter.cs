using LogCluster.Core;

namespace LogCluster.DeliveryEngine.Exchanges;

/// <summary>
/// Limits how many due messages exchanges route per turn during a burst. Each in-flight message is a dozen objects, which every garbage
/// collection must move while the node is paused. All exchanges that are behind schedule therefore share one limit. Thread-safe.
/// </summary>
public sealed class BurstLimiter
{
    /// <summary>The minimum number of messages per turn. Fewer would not justify the turn's commit.</summary>
    private const int MessagesMin = 16;

    /// <summary>The longest time that a slow target can delay the next step of a burst.</summary>
    public static readonly TimeSpan PauseMax = TimeSpan.FromMilliseconds(3);

    private int _behindCount;

    private static int BurstMessages => Knob.Of(256, min: MessagesMin);

    /// <summary>How many due messages one exchange may route in its next turn.</summary>
    public int MessagesPerTurn => Math.Max(MessagesMin, BurstMessages / Math.Max(1, Volatile.Read(ref _behindCount)));

    /// <summary>Records whether an exchange still has due messages after a turn. A closing exchange reports false.</summary>
    /// <param name="wasBehind">The exchange's own flag, which this method updates.</param>
    public void Note(ref bool wasBehind, bool isBehind)
    {
        if (isBehind != wasBehind)
            Interlocked.Add(ref _behindCount, isBehind ? 1 : -1);
        wasBehind = isBehind;
    }
}
