using LogCluster.Core;
using LogCluster.Replication.Voters;

namespace LogCluster.Replication.Quorum;

/// <summary>The state of a quorum, as one of its replicas knows it. Immutable.</summary>
/// <param name="Leader"><see cref="NodeId.None"/> when it is not known.</param>
/// <param name="HighWatermark">-1 when it is not known.</param>
/// <param name="LogEndOffset">The end of this replica's log.</param>
/// <param name="Replicas">The voters and observers that fetch from this leader; empty when this replica does not lead.</param>
public sealed record QuorumView(
    NodeId Leader,
    LeaderEpoch Epoch,
    long HighWatermark,
    long LogEndOffset,
    VoterSet Voters,
    IReadOnlyList<QuorumView.Replica> Replicas
)
{
    /// <summary>
    /// True if this replica is the leader, or the leader responds to its fetches. Otherwise <see cref="Leader"/> may be down.
    /// </summary>
    public bool HasLeaderContact { get; init; }

    /// <summary>The progress of a replica. Times are milliseconds of the wall clock, -1 for never.</summary>
    public sealed record Replica(ReplicaKey Key, long EndOffset, long LastFetchMs, long LastCaughtUpMs);
}
