using LogCluster.Node.Groups;
using LogCluster.Replication.InSync;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>Calculates the queue depth that clients and metrics see.</summary>
public static class QueueDepth
{
    /// <summary>Limits one count to a few milliseconds, because the caller holds the queue's lock.</summary>
    private const int ReadsMax = 1_000;

    /// <summary>
    /// Returns <see cref="DeliveryWindow.ReadyCount"/> without the transaction markers and offset gaps in the backlog. A priority queue
    /// scans its backlog anyway, and has already left them out.
    /// </summary>
    public static long CountReady(DeliveryWindow window, Partition source, TimeProvider time)
    {
        if (window.Settings.Scan.PriorityMax > 0 || window.ReadyCount <= window.AvailableCount)
            return window.ReadyCount;
        var backlog = new RecordCounter(time, ReadsMax).Count(source, window.NextOffset, window.LogEndOffset);
        return Math.Min(window.ReadyCount, window.AvailableCount + backlog);
    }
}
