using System.Runtime.InteropServices;
using LogCluster.Node.Runtime;
using LogCluster.Replication.InSync;
using LogCluster.Storage;

namespace LogCluster.Node.Partitions;

/// <summary>
/// Schedules and runs the maintenance of one partition's log: time-based flushes, retention, file deletion and producer expiry. Belongs to
/// the maintenance loop.
/// </summary>
internal sealed class PartitionMaintenance(
    Partition partition,
    PartitionTable table,
    ClusterClock clock,
    OutageWatch outages,
    RetentionRounds retentionRounds,
    long monotonicMs
)
{
    /// <summary>The minimum interval between time-based flushes.</summary>
    private const long FlushIntervalMs = 1_000;

    /// <summary>The interval between attempts to delete files that are still being read.</summary>
    private const long UnlinkIntervalMs = 5_000;

    /// <summary>
    /// The interval between retention checks while the clock is untrusted, or the holds of queues are unknown. These checks enforce only
    /// size limits and explicit record deletions.
    /// </summary>
    private const long SuspendedIntervalMs = 1_000;

    private const long ProducersIntervalMs = 600_000;

    /// <summary>
    /// How long producer expiry is suspended after startup, because producers could not retry while the node was down. The producer id
    /// expiration time applies instead if it is shorter.
    /// </summary>
    private const long ProducersGraceMs = 3_600_000;

    private long _retentionFromMs = retentionRounds.AtOrAfter(monotonicMs);
    private long _producersFromMs = monotonicMs + Math.Min(ProducersGraceMs, partition.Log.Config.ProducerIdExpirationMs);

    public Partition Partition => partition;

    /// <summary>The partition's key in the loop's queue: the deadline, and a unique number that orders equal deadlines.</summary>
    public (long DueMs, long Order) Place { get; set; } = (MaintenanceDeadlines.Never, -1);

    /// <summary>Makes the next run check for idle producers, because a clock step may have expired them.</summary>
    public void OnWallClockStepped() => _producersFromMs = 0;

    /// <summary>Runs the maintenance tasks that are due, and returns whether segments were deleted. Throws <c>IOException</c>.</summary>
    /// <param name="dueMs">
    /// The next deadline, on the monotonic clock; <see cref="MaintenanceDeadlines.Never"/> when there is nothing to do.
    /// </param>
    public bool Run(long monotonicMs, long wallClockMs, out long dueMs)
    {
        var log = partition.Log;
        var due = log.NextMaintenance(monotonicMs);
        var deleted = 0;
        var retentionMs = clock.RetentionMs;
        var isSuspended = retentionMs == 0;
        if (due.RetentionMs <= wallClockMs && _retentionFromMs <= monotonicMs)
        {
            var expiryEndOffset = isSuspended ? null : table.FindExpiryEndOffset(partition);
            _retentionFromMs = expiryEndOffset is null ? monotonicMs + SuspendedIntervalMs : retentionRounds.AtOrAfter(monotonicMs + 1);
            deleted = partition.DeleteOldSegments(retentionMs, expiryEndOffset: expiryEndOffset ?? 0);
            if (clock.IsTrusted && clock.Trusts(retentionMs))
                log.Retention.AppendTimes.CorrectFuture(retentionMs);
        }

        if (due.FlushMs <= monotonicMs)
            log.FlushIfDue(monotonicMs);
        if (due.UnlinkMs <= monotonicMs)
            log.Retention.PurgeDeleted(monotonicMs);
        if (!isSuspended && due.HasProducers && _producersFromMs <= monotonicMs)
        {
            _producersFromMs = monotonicMs + ProducersIntervalMs;
            var graceMs = Math.Min(ProducersGraceMs, log.Config.ProducerIdExpirationMs);
            log.RemoveExpiredProducers(retentionMs, outages.RetainedUpToMs(monotonicMs, graceMs));
        }

        dueMs = Next(log.NextMaintenance(monotonicMs), monotonicMs, wallClockMs);
        return deleted > 0;
    }

    /// <summary>
    /// Returns the next deadline. Overdue work that could not be done waits for its retry interval, so the loop never spins.
    /// </summary>
    private long Next(MaintenanceDeadlines next, long monotonicMs, long wallClockMs)
    {
        var retentionMs =
            next.RetentionMs == MaintenanceDeadlines.Never
                ? MaintenanceDeadlines.Never
                : MaintenanceDeadlines.After(monotonicMs, next.RetentionMs - wallClockMs);
        var dueMs = NotBefore(next.FlushMs, monotonicMs + FlushIntervalMs);
        dueMs = Math.Min(dueMs, NotBefore(retentionMs, _retentionFromMs));
        dueMs = Math.Min(dueMs, NotBefore(next.UnlinkMs, monotonicMs + UnlinkIntervalMs));
        return next.HasProducers ? Math.Min(dueMs, Math.Max(_producersFromMs, monotonicMs + FlushIntervalMs)) : dueMs;
    }

    private static long NotBefore(long dueMs, long earliestMs) => dueMs == MaintenanceDeadlines.Never ? dueMs : Math.Max(dueMs, earliestMs);
}

/// <summary>
/// The times at which retention checks the logs, as in Kafka: after <c>log.initial.task.delay.ms</c>, then every
/// <c>log.retention.check.interval.ms</c>.
/// </summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct RetentionRounds(long FirstMs, long IntervalMs)
{
    /// <summary>
    /// Returns the start of the first retention round at or after <paramref name="timeMs"/>. Both times use the monotonic clock.
    /// </summary>
    public long AtOrAfter(long timeMs) =>
        timeMs <= FirstMs ? FirstMs : FirstMs + ((timeMs - FirstMs + IntervalMs - 1) / IntervalMs * IntervalMs);
}
