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
    /// Begins a snapshot of the state at <paramref name="endOffset"/>, which must be committed. Null when there is a snapshot of that
    /// offset or a later one. The caller completes or disposes it.
    /// </summary>
    /// <param name="lastLogTimestampMs">The timestamp of the last batch that the snapshot covers.</param>
    SnapshotWriter? TryCreate(long endOffset, long lastLogTimestampMs);
}
