using LogCluster.Core;
using LogCluster.Replication.Snapshots;
using LogCluster.Storage;

namespace LogCluster.Replication.Quorum;

/// <summary>Exposes the snapshots of a <see cref="RaftDriver"/>'s log to state machines.</summary>
internal sealed class DriverSnapshots(RaftDriver raft, PartitionLog log, SnapshotStore store, SnapshotOptions options) : ILogSnapshots
{
    public OffsetAndEpoch? Newest => store.Newest is { Id.Offset: > 0 } newest ? newest.Id : null;

    public SnapshotReader? OpenNewest()
    {
        while (store.Newest is { Id.Offset: > 0 } newest)
        {
            try
            {
                return store.OpenReader(newest);
            }
            catch (IOException) when (store.Newest != newest)
            {
                // A newer snapshot has replaced it.
            }
        }

        return null;
    }

    public SnapshotWriter? TryCreate(long endOffset, long lastLogTimestampMs)
    {
        if (endOffset <= (Newest?.Offset ?? 0) || raft.DescribeEnd(endOffset) is not { } end)
            return null;
        return store.Create(new OffsetAndEpoch(endOffset, end.Epoch), lastLogTimestampMs, end.Voters, OnSnapshotTaken);
    }

    /// <summary>
    /// Deletes expired snapshots, and the log segments that a later snapshot covers. Both are retained for a while, for slightly lagging
    /// replicas.
    /// </summary>
    private void OnSnapshotTaken() =>
        raft.Run(node =>
        {
            while (options.MustDeleteOldest(store.All, log.SizeBytes, raft.WallClockMs))
            {
                var start = store.All[1].Id;
                if (start.Offset > log.LogStartOffset)
                {
                    // Otherwise the records would stay as long as the active segment.
                    if (start == store.Newest!.Id)
                        log.Roll(raft.WallClockMs);
                    var error = log.Retention.AdvanceLogStartOffset(start.Offset);
                    Invariant.Check(error == ErrorCode.None);
                    log.Retention.DeleteOldSegments(raft.HighWatermark.Current, raft.WallClockMs);
                    node.OnLogStartAdvanced(start);
                }

                store.DeleteBelow(start.Offset);
            }

            log.Retention.PurgeDeleted(raft.MonotonicMs);
        });
}

/// <summary>Reconciles the log with its snapshots at startup, after either a clean shutdown or a crash.</summary>
internal static class SnapshotStart
{
    /// <summary>
    /// Reconciles the log with its snapshots, and returns the snapshot after which it starts; offset 0 and no epoch for a complete log.
    /// Completes an interrupted snapshot installation if the log ends before the newest snapshot, or lacks its last epoch. Throws
    /// <see cref="InvalidDataException"/> if records are missing that no snapshot covers.
    /// </summary>
    public static OffsetAndEpoch Reconcile(PartitionLog log, SnapshotStore snapshots, long wallClockMs)
    {
        if (snapshots.Newest is { } newest && IsBehind(log, newest.Id))
            log.TruncateFullyAndStartAt(newest.Id.Offset, wallClockMs);
        if (log.LogStartOffset == 0)
            return new OffsetAndEpoch(0, LeaderEpoch.None);
        var start = snapshots.All.FirstOrDefault(snapshot => snapshot.Id.Offset >= log.LogStartOffset)
            ?? throw new InvalidDataException(
                $"The log of {log.Partition} starts at offset {log.LogStartOffset}, "
                    + $"and no snapshot in {log.Directory} covers the missing records."
            );
        log.Retention.AdvanceLogStartOffset(start.Id.Offset);
        snapshots.DeleteBelow(start.Id.Offset);
        return start.Id;
    }

    /// <summary>
    /// Returns whether the log lacks committed records that the snapshot covers. A log with a later epoch contains everything committed
    /// before that epoch.
    /// </summary>
    private static bool IsBehind(PartitionLog log, OffsetAndEpoch snapshot)
    {
        if (snapshot.Offset == 0 || log.LogEndOffset < snapshot.Offset)
            return snapshot.Offset > 0;
        // The last epoch may have no record yet.
        var last = log.LogEndOffset > log.LogStartOffset ? log.LeaderEpochs.EpochAt(log.LogEndOffset - 1) : snapshot.Epoch;
        return last < snapshot.Epoch;
    }
}

/// <summary>The retention and fetch settings for metadata snapshots and the log that they cover.</summary>
public sealed record SnapshotOptions
{
    /// <summary><c>metadata.max.retention.bytes</c>: the size of log and snapshots together; -1 for no limit.</summary>
    public long RetentionBytes { get; init; } = 100L << 20;

    /// <summary><c>metadata.max.retention.ms</c>: the age of the last record that a snapshot covers; -1 for no limit.</summary>
    public long RetentionMs { get; init; } = 7L * 24 * 3600 * 1000;

    /// <summary>The size of one FetchSnapshot response.</summary>
    public int FetchBytesMax { get; init; } = 1 << 20;

    /// <summary>
    /// Returns whether retention requires deleting the oldest snapshot, and the log up to the next snapshot. The last snapshot is always
    /// retained.
    /// </summary>
    public bool MustDeleteOldest(IReadOnlyList<SnapshotInfo> snapshots, long logBytes, long wallClockMs)
    {
        if (snapshots.Count < 2)
            return false;
        var isTooLarge = RetentionBytes >= 0 && logBytes + snapshots.Sum(snapshot => snapshot.SizeBytes) > RetentionBytes;
        return isTooLarge || (RetentionMs >= 0 && wallClockMs - snapshots[0].LastLogTimestampMs > RetentionMs);
    }
}
