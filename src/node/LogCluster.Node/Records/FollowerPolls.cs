using LogCluster.Core;

namespace LogCluster.Node.Records;

/// <summary>
/// Makes the long polls of idle followers expire together (timer coalescing). A broker in a wide cluster has two polls per peer, and each
/// separate expiry wakes four threads. Polls are never extended, because leader leases and the ISR depend on their frequency.
/// </summary>
public static class FollowerPolls
{
    /// <summary>The minimum cluster size for aligning polls. A smaller cluster has too few polls to benefit.</summary>
    private const int BrokersMin = 8;

    /// <summary>
    /// Shortens a wait to end at a multiple of its length. The wall clock only supplies a phase that brokers share, so jumps are harmless.
    /// </summary>
    public static int AlignedWaitMs(int waitMs, int brokerCount, TimeProvider time)
    {
        if (brokerCount < BrokersMin || waitMs <= 0)
            return waitMs;

        // A timer that fires slightly early must not cause a second poll.
        var restMs = waitMs - (int)((ulong)time.WallClockMs() % (ulong)waitMs);
        return restMs > waitMs / 16 ? restMs : waitMs;
    }
}
