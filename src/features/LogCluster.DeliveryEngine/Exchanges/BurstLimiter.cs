using LogCluster.Core;

namespace LogCluster.DeliveryEngine.Exchanges;

/// <summary>
/// Keeps the steps of bursts small. A due message is a dozen objects until it has arrived, and each collection meanwhile stops the whole
/// node to move them. So the exchanges of a node that are behind their schedules divide one number of messages for a turn. Thread-safe.
/// </summary>
public sealed class BurstLimiter
{
    /// <summary>Fewer would not be worth the commit of a turn.</summary>
    private const int MessagesMin = 16;

    /// <summary>A slow target holds up a step for no longer.</summary>
    public static readonly TimeSpan PauseMax = TimeSpan.FromMilliseconds(3);

    private int _behindCount;

    private static int BurstMessages => Knob.Of(256, min: MessagesMin);

    /// <summary>How many due messages one exchange may route in its next turn.</summary>
    public int MessagesPerTurn => Math.Max(MessagesMin, BurstMessages / Math.Max(1, Volatile.Read(ref _behindCount)));

    /// <summary>Notes whether a turn has left due messages. An exchange that closes is no longer behind.</summary>
    /// <param name="wasBehind">Belongs to the exchange, and gets the new value.</param>
    public void Note(ref bool wasBehind, bool isBehind)
    {
        if (isBehind != wasBehind)
            Interlocked.Add(ref _behindCount, isBehind ? 1 : -1);
        wasBehind = isBehind;
    }
}
