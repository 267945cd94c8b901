using LogCluster.Core;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Replication.InSync;

/// <summary>
/// The decisions on which the safety of in-sync replication rests, each a pure function. Production has this class alone; the simulator
/// replaces single rules by bugs, to show that it would notice them.
/// </summary>
#pragma warning disable CA1852 // The simulator's mistakes derive from it.
internal class InSyncFailpoints : DivergenceFailpoints
#pragma warning restore CA1852
{
    public static readonly InSyncFailpoints None = new();

    /// <summary>min.insync.replicas requires no more replicas than the partition has.</summary>
    public virtual int EffectiveMinInSync(int configured, int replicaCount) => Math.Min(configured, replicaCount);

    /// <summary>
    /// Says whether the high watermark may move. With fewer members than required nothing is committed, so that an ISR that shrank under a
    /// leader loses nothing (KIP-966).
    /// </summary>
    public virtual bool MayCommit(int memberCount, int minInSync) => memberCount >= minInSync;

    /// <summary>
    /// Says whether a broker counts as a member of the ISR. While a proposal is open, either ISR may be in force: the controller may elect
    /// a leader from one or the other (KIP-497).
    /// </summary>
    public virtual bool MayBeMember(bool isCommitted, InSyncProposal? pending, NodeId broker) =>
        isCommitted || pending?.Contains(broker) == true;

    /// <summary>
    /// The high watermark waits for every member of the ISR, proposed members included. It also waits for a replica that is about to join;
    /// otherwise the replica could never catch up with a high watermark that keeps moving.
    /// </summary>
    public virtual bool HoldsBack(bool mayBeMember, bool isAboutToJoin) => mayBeMember || isAboutToJoin;

    /// <summary>
    /// A replica may join when it has all committed records, and all records from before this leader's epoch: the previous leader may have
    /// committed some of those without this leader knowing.
    /// </summary>
    public virtual bool MayJoin(long replicaEndOffset, long highWatermark, long epochStartOffset) =>
        replicaEndOffset >= highWatermark && replicaEndOffset >= epochStartOffset;

    /// <summary>
    /// Returns the offset that <see cref="MayJoin"/> uses as the high watermark. Below min.insync.replicas the high watermark stands still
    /// while acks=1 appends continue. A replica that joined there could be elected, and discard that backlog (KAFKA-19996).
    /// </summary>
    public virtual long JoinOffset(long highWatermark, long catchUpTarget, bool isBelowMinInSync) =>
        isBelowMinInSync ? Math.Max(highWatermark, catchUpTarget) : highWatermark;

    /// <summary>
    /// Returns the time from which a fetch renews the leader lease. Its arrival proves nothing: TCP may retransmit it after a failover.
    /// </summary>
    public virtual long? LeaseStartMs(long? sentAfterMs, long arrivedMs) => sentAfterMs;

    /// <summary>Returns the mark that a leader sends to its followers. With null, it behaves as Kafka and 0.11.0 do.</summary>
    public virtual CompactionMark? ReportedMark(CompactionMark? mark) => mark;

    /// <summary>Returns whether the leader's mark requires a follower to refetch its log.</summary>
    public virtual bool MayHaveMissedRemoval(CompactionMark leaderMark, long logEndOffset, CompactionMark ownMark) =>
        leaderMark.Invalidates(logEndOffset, ownMark);

    /// <summary>Returns whether a leader that reports no mark had time to remove a tombstone that the follower lacks.</summary>
    public virtual bool WasOfflineTooLong(long offlineMs, long offlineMsMax) => offlineMs >= offlineMsMax;

    /// <summary>
    /// Returns the offset from which a leader retains tombstones and markers for a fetching follower. Any removal changes the mark, and
    /// would restart a copy that is still below it.
    /// </summary>
    public virtual long RetainedFromOffset(long followerEndOffset, CompactionMark mark) =>
        followerEndOffset < mark.EndOffset ? 0 : followerEndOffset;

    /// <summary>A damaged part of a log is repaired when another replica has given all of its records.</summary>
    public virtual bool IsRepaired(long copiedUpTo, long endOffset) => copiedUpTo == endOffset;

    /// <summary>
    /// The replica fetched under the broker epoch that is registered now (KIP-903); -1 comes from a broker that does not send its epoch.
    /// </summary>
    public virtual bool IsCurrentBrokerEpoch(long? fetchedUnder, long? registered) =>
        fetchedUnder is { } epoch && registered is { } current && (epoch == InSyncMember.UnknownEpoch || epoch == current);

    /// <summary>
    /// A request under an older leader epoch knows an outdated log; under a newer one it is ahead of the metadata here (KIP-320). A request
    /// without an epoch is not checked.
    /// </summary>
    public virtual ErrorCode CheckEpoch(LeaderEpoch requested, LeaderEpoch current)
    {
        if (requested == LeaderEpoch.None || requested == current)
            return ErrorCode.None;
        return requested < current ? ErrorCode.FencedLeaderEpoch : ErrorCode.UnknownLeaderEpoch;
    }

    /// <summary>
    /// Where a consumer stops: with read_committed before the first record whose transaction may still be aborted (KIP-98).
    /// </summary>
    public virtual long ReadEnd(bool readCommitted, long highWatermark, long lastStableOffset) =>
        readCommitted ? lastStableOffset : highWatermark;

    /// <summary>A follower's high watermark is that of its leader, limited to the follower's own log end offset.</summary>
    public virtual long FollowerHighWatermark(long leaderHighWatermark, long ownEndOffset) => Math.Min(leaderHighWatermark, ownEndOffset);
}
