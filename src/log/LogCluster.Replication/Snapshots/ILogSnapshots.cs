using LogCluster.Core;

namespace LogCluster.Replication.Snapshots;

/// <summary>
/// The snapshots of a replicated log: each has the state that results from all records below an offset (KIP-630). That state is committed,
/// so any snapshot may be loaded at any time. Thread-safe.
/// </summary>
public interface ILogSnapshots
{
    /// <summary>The newest complete snapshot; null when none covers any record.</summary>
    OffsetAndEpoch? Newest { get; }

    /// <summary>Opens the newest snapshot; null when there is none. The caller disposes it.</summary>
    SnapshotReader? OpenNewest();

    /// <summary>
    /// Starts a snapshot of the committed state at <paramref name="endOffset"/>. Returns null if a snapshot already exists at or after that
    /// offset. The caller completes or disposes the writer.
    /// </summary>
    /// <param name="lastLogTimestampMs">The timestamp of the last batch that the snapshot covers.</param>
    SnapshotWriter? TryCreate(long endOffset, long lastLogTimestampMs);
}
