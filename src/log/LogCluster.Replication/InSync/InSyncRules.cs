using LogCluster.Core;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Replication.InSync;

/// <summary>
/// The safety rules of ISR replication, each a pure function. The controller may elect any ISR member without comparing logs, so these
/// rules ensure that every member can lead:
/// <list type="bullet">
/// <item>Every member has all committed records. See <see cref="MayCommit"/>, <see cref="IsInMaximalIsr"/> and
/// <see cref="LimitsHighWatermark"/>.</item>
/// <item>A replica joins only with those records. See <see cref="MayJoin"/>, <see cref="JoinOffset"/> and
/// <see cref="IsCurrentBrokerEpoch"/>.</item>
/// <item>Replicas agree on their content. See <see cref="DivergenceRules"/> and <see cref="MayHaveMissedRemoval"/>.</item>
/// <item>Clients see only committed records and the current leader. See <see cref="ReadEnd"/>, <see cref="CheckEpoch"/> and
/// <see cref="LeaseStartMs"/>.</item>
/// </list>
/// Production always uses these rules. The simulator overrides one at a time, to prove that its checks detect the resulting bug.
/// </summary>
#pragma warning disable CA1852 // The simulator's injected bugs derive from it.
internal class InSyncRules : DivergenceRules
#pragma warning restore CA1852
{
    public static readonly InSyncRules Default = new();

    /// <summary>Whether acks=1 waits for the followers before a planned leader change. Otherwise the successor discards records.</summary>
    public virtual bool ReplicatesBeforeHandover => true;

    /// <summary>Returns <c>min.insync.replicas</c>, capped at the replica count. A higher minimum would prevent every commit.</summary>
    public virtual int EffectiveMinInSync(int configured, int replicaCount) => Math.Min(configured, replicaCount);

    /// <summary>
    /// Returns whether the high watermark may advance. Nothing is committed below <c>min.insync.replicas</c>, so a shrinking ISR loses no
    /// committed records (KIP-966).
    /// </summary>
    public virtual bool MayCommit(int memberCount, int minInSync) => memberCount >= minInSync;

    /// <summary>
    /// Returns whether a broker is in the committed or the proposed ISR. While a proposal is pending, the controller may elect a leader
    /// from either set (KIP-497).
    /// </summary>
    public virtual bool IsInMaximalIsr(bool isCommitted, InSyncProposal? pending, NodeId broker) =>
        isCommitted || pending?.Contains(broker) == true;

    /// <summary>
    /// Returns whether the high watermark must wait for a replica. It waits for committed and proposed ISR members. It also waits for a
    /// replica that is about to join, which otherwise could never catch up.
    /// </summary>
    public virtual bool LimitsHighWatermark(bool isInMaximalIsr, bool isAboutToJoin) => isInMaximalIsr || isAboutToJoin;

    /// <summary>
    /// Returns whether a replica may join the ISR. It must have all committed records and all records of earlier leader epochs, which the
    /// previous leader may have committed without this leader's knowledge.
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

    /// <summary>
    /// Returns the compaction mark that a leader sends to its followers. Null omits the mark, as Kafka does.
    /// </summary>
    public virtual CompactionMark? ReportedMark(CompactionMark? mark) => mark;

    /// <summary>
    /// Returns whether the leader's mark requires a follower to refetch its log. A follower that has missed a removed tombstone or marker
    /// would later serve deleted keys or aborted records (docs/internals/replication.md#refetch-after-compaction).
    /// </summary>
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

    /// <summary>Returns whether a repair has copied all records of the corrupt range from another replica.</summary>
    public virtual bool IsRepaired(long copiedUpTo, long endOffset) => copiedUpTo == endOffset;

    /// <summary>
    /// Returns whether a replica fetched with its currently registered broker epoch. A broker that has restarted since may have lost the
    /// records that it confirmed (KIP-903). Also accepts -1, from a broker that sends no epoch.
    /// </summary>
    public virtual bool IsCurrentBrokerEpoch(long? fetchedUnder, long? registered) =>
        fetchedUnder is { } epoch && registered is { } current && (epoch == InSyncMember.UnknownEpoch || epoch == current);

    /// <summary>
    /// Validates a request's leader epoch, if it has one, because offsets may denote other records in another epoch (KIP-320). Returns
    /// FENCED_LEADER_EPOCH for an older epoch, and UNKNOWN_LEADER_EPOCH for one that is ahead of the local metadata.
    /// </summary>
    public virtual ErrorCode CheckEpoch(LeaderEpoch requested, LeaderEpoch current)
    {
        if (requested == LeaderEpoch.None || requested == current)
            return ErrorCode.None;
        return requested < current ? ErrorCode.FencedLeaderEpoch : ErrorCode.UnknownLeaderEpoch;
    }

    /// <summary>
    /// Returns the offset below which a consumer may read: the high watermark, or the last stable offset with read_committed (KIP-98).
    /// Later records may still be truncated or aborted.
    /// </summary>
    public virtual long ReadEnd(bool readCommitted, long highWatermark, long lastStableOffset) =>
        readCommitted ? lastStableOffset : highWatermark;

    /// <summary>
    /// Returns a follower's high watermark: that of its leader, limited to its own log end offset. Only the leader knows which records the
    /// other members have.
    /// </summary>
    public virtual long FollowerHighWatermark(long leaderHighWatermark, long ownEndOffset) => Math.Min(leaderHighWatermark, ownEndOffset);

    /// <summary>
    /// Returns whether a leader reports its high watermark as stalled. A trim then deletes the records below it before it waits for the
    /// rest, because followers with full disks rejoin the ISR only after that.
    /// </summary>
    public virtual bool IsStalled(bool hasEnoughInSync) => !hasEnoughInSync;
}
