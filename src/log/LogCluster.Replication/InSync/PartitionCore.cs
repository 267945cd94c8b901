using System.Runtime.InteropServices;
using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Storage;

namespace LogCluster.Replication.InSync;

/// <summary>
/// One replica of a partition as a plain object: its role, its high watermark and, while it leads, the ISR. Metadata, fetches and answers
/// go in, with the time and the state of the log; decisions come out as small values. It takes no lock, reads no clock and does no I/O: all
/// that is the work of its driver, <see cref="Partition"/>, which calls it under one lock. Only <see cref="Leadership"/> and
/// <see cref="Leader"/> may be read without.
/// <code>
/// any role --metadata of a later epoch--> leader, follower, or no role while the partition has no leader
/// any role --Retire (closed, or log directory failed)--> no role, permanently
/// </code>
/// </summary>
internal sealed class PartitionCore(ReplicaParameters parameters, PartitionLeadership leadership, long highWatermark)
{
    private volatile PartitionLeadership _leadership = leadership;
    private volatile InSyncLeader? _leader;
    private bool _isRetired;

    /// <summary>The last response whose first batch had a later epoch: the epoch followed, and the end of the log.</summary>
    private (LeaderEpoch Epoch, long Offset)? _refused;

    /// <summary>The newest metadata of the partition.</summary>
    public PartitionLeadership Leadership => _leadership;

    /// <summary>The state of the leader; null while this replica does not lead.</summary>
    public InSyncLeader? Leader => _leader;

    /// <summary>Everything below it is committed.</summary>
    public long HighWatermark { get; private set; } = highWatermark;

    public bool IsOutdated(PartitionLeadership leadership) =>
        leadership.Epoch < Leadership.Epoch
        || (leadership.Epoch == Leadership.Epoch && leadership.PartitionEpoch <= Leadership.PartitionEpoch);

    /// <summary>Gives up the role until <see cref="StartEpoch"/>.</summary>
    public void EndEpoch() => _leader = null;

    /// <summary>Begins the epoch of this metadata, in the role that the metadata gives.</summary>
    public void StartEpoch(PartitionLeadership leadership, long logEndOffset, long monotonicMs)
    {
        _leadership = leadership;
        _leader =
            !_isRetired && leadership.Leader == parameters.Self
                ? new InSyncLeader(parameters, leadership, logEndOffset, monotonicMs)
                : null;
    }

    /// <summary>Applies newer metadata of the epoch in force.</summary>
    public void Update(PartitionLeadership leadership, long monotonicMs)
    {
        _leadership = leadership;
        _leader?.Update(leadership, monotonicMs);
    }

    /// <summary>Gives up the role; no later metadata gives another.</summary>
    public void Retire() => (_isRetired, _leader) = (true, null);

    /// <summary>
    /// Advances the high watermark to what the in-sync replicas have. The leader calls it when its log, a replica's progress or the ISR
    /// changed.
    /// </summary>
    /// <param name="acknowledgeableOffset">
    /// The leader counts as a replica that ends here, see <see cref="JournalLink.AcknowledgeableOffset"/>.
    /// </param>
    public void Commit(long logEndOffset, long acknowledgeableOffset, int minInSyncReplicas, long monotonicMs)
    {
        if (_leader is { } leader)
            HighWatermark = Math.Max(
                HighWatermark,
                Math.Min(acknowledgeableOffset, leader.CommittedUpTo(logEndOffset, minInSyncReplicas, monotonicMs))
            );
    }

    /// <summary>
    /// Notes another replica's fetch. Returns false when the fetch says nothing of the replica: it came under an earlier broker epoch, or
    /// the metadata does not have the replica.
    /// </summary>
    /// <param name="proposal">The change of the ISR that follows from the fetch; null without one.</param>
    public bool TryNoteFetch(
        in ReplicaFetch fetch,
        long logEndOffset,
        int minInSyncReplicas,
        long monotonicMs,
        out InSyncProposal? proposal
    )
    {
        proposal = null;
        if (_leader?.Find(fetch.Replica) is not { } follower)
            return false;
        var isCurrent = follower.OnFetch(fetch, logEndOffset, monotonicMs);
        if (!isCurrent)
            return false;
        _leader.RenewLease(follower, fetch, monotonicMs);
        proposal = _leader.ProposeRecovered() ?? _leader.ProposeJoin(follower, HighWatermark, logEndOffset, minInSyncReplicas);
        return true;
    }

    /// <summary>The change of the ISR that is due because time has passed; null without one.</summary>
    public InSyncProposal? CheckFollowers(long logEndOffset, long monotonicMs) =>
        _leader is { ReplicaCount: > 1 } leader
            ? leader.ProposeRecovered() ?? leader.ProposeRemovalOfLagging(logEndOffset, monotonicMs)
            : null;

    /// <summary>
    /// Handles the controller's response to a proposal. Returns true when the proposal has to be sent again. A response that newer metadata
    /// has overtaken changes nothing. After an error that says that the controller knows better, the larger ISR stays in force until its
    /// metadata comes.
    /// </summary>
    public bool OnAlterPartitionResult(InSyncProposal proposal, AlterPartitionResult answer)
    {
        if (_leader is not { } leader || !ReferenceEquals(leader.InSync.Pending, proposal))
            return false;
        switch (answer.Error)
        {
            case ErrorCode.None:
                if (answer.LeaderEpoch == leader.Epoch && answer.PartitionEpoch >= leader.InSync.PartitionEpoch)
                    leader.OnAccepted(answer.InSyncReplicas, answer.PartitionEpoch);
                return false;
            case ErrorCode.OperationNotAttempted or ErrorCode.IneligibleReplica:
                // No controller has carried out this proposal, and none will.
                leader.OnRejected();
                return false;
            case ErrorCode.UnknownTopicOrPartition
            or ErrorCode.UnknownTopicId
            or ErrorCode.FencedLeaderEpoch
            or ErrorCode.InvalidUpdateVersion
            or ErrorCode.InvalidRequest
            or ErrorCode.NewLeaderElected:
                return false;
            default:
                return true;
        }
    }

    /// <summary>True while this replica follows the leader of this epoch.</summary>
    public bool Follows(LeaderEpoch epoch) =>
        !_isRetired && _leader is null && Leadership.Leader != NodeId.None && Leadership.Epoch == epoch;

    /// <summary>
    /// What the follower does to its log after a response of its leader; null for a response to an earlier fetch, which changes nothing.
    /// </summary>
    public FollowerStep? OnFetched(in FetchedPartition answer, in LogState log)
    {
        if (answer.FetchOffset != log.EndOffset)
            return null;
        if (answer.Diverging is { } diverging)
            return new FollowerStep
            {
                TruncateTo = Math.Min(parameters.Failpoints.TruncationOffset(log.EndOf(diverging.Epoch), diverging), log.EndOffset),
            };
        var batches = WholeBatches(answer.Records, log.EndOffset);
        return new FollowerStep { RestartAt = FirstOffsetAround(batches.Span, log), Batches = batches };
    }

    /// <summary>
    /// Returns where an empty log must start to take these batches. After its records were deleted, the leader's log may start in the
    /// middle of a batch. An empty log then starts with that whole batch.
    /// </summary>
    private static long? FirstOffsetAround(ReadOnlySpan<byte> batches, in LogState log)
    {
        if (batches.IsEmpty || log.StartOffset != log.EndOffset)
            return null;
        RecordBatchView.TryRead(batches, out var first);
        return first.BaseOffset < log.EndOffset && first.Header.NextOffset > log.EndOffset ? first.BaseOffset : null;
    }

    /// <summary>
    /// The batches to append. The last one of a response may be incomplete. Bytes that are no batch are left for the log to refuse.
    /// <para>
    /// A leader that is replaced while it answers may already have its successor's records in the same place. They have a later epoch and
    /// must not be appended: this log may lack what comes before them. The old leader does not answer the next fetch. If that response has
    /// a later epoch too, a disk changed the epoch, which no checksum covers.
    /// </para>
    /// </summary>
    private ReadOnlyMemory<byte> WholeBatches(ReadOnlyMemory<byte> records, long logEndOffset)
    {
        var whole = 0;
        BatchReadStatus status;
        while ((status = RecordBatchView.TryRead(records.Span[whole..], out var batch)) == BatchReadStatus.Complete)
        {
            if (batch.Header.LeaderEpoch > Leadership.Epoch && (whole > 0 || _refused != (Leadership.Epoch, logEndOffset)))
            {
                if (whole == 0)
                    _refused = (Leadership.Epoch, logEndOffset);
                return records[..whole];
            }

            whole += batch.SizeBytes;
        }

        return whole == 0 && status != BatchReadStatus.Incomplete ? records : records[..whole];
    }

    /// <summary>
    /// What the follower does to its log when the leader's log does not contain its end. If the leader's log ends earlier, the follower
    /// truncates. If it starts later, the follower starts again there. If neither is so and this log has later epochs than the leader's, a
    /// disk changed those epochs: no checksum covers the epoch of a batch.
    /// </summary>
    public FollowerStep OnOutOfRange(long leaderStartOffset, long leaderEndOffset, in LogState log)
    {
        if (leaderEndOffset < log.EndOffset)
            return new FollowerStep { TruncateTo = leaderEndOffset };
        if (leaderStartOffset > log.EndOffset)
            return new FollowerStep { RestartAt = leaderStartOffset };
        return log.Epochs.Latest > Leadership.Epoch ? new FollowerStep { TruncateTo = log.EndOf(Leadership.Epoch).Offset } : default;
    }

    /// <summary>The follower's log has all that the leader sent with this high watermark.</summary>
    public void OnFollowed(long leaderHighWatermark, long logEndOffset) =>
        HighWatermark = Math.Max(HighWatermark, parameters.Failpoints.FollowerHighWatermark(leaderHighWatermark, logEndOffset));

    /// <summary>
    /// The follower's log ends here now. Returns how many committed records were lost: only an unclean election, or disks that lost
    /// acknowledged records, can cause that.
    /// </summary>
    public long OnTruncated(long logEndOffset)
    {
        var lost = Math.Max(HighWatermark - logEndOffset, 0);
        HighWatermark -= lost;
        return lost;
    }

    /// <summary>The follower's log starts again at this offset. The leader deleted the records below, so they were committed.</summary>
    public void OnRestarted(long logStartOffset) => HighWatermark = logStartOffset;
}

/// <summary>What decisions need to know of a replica's log.</summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct LogState(long StartOffset, long EndOffset, LeaderEpochHistory Epochs)
{
    /// <summary>Where an epoch ends in this log. A log without epochs agrees with whatever its leader says of them.</summary>
    public OffsetAndEpoch EndOf(LeaderEpoch epoch) =>
        Epochs.EndOffsetFor(epoch, EndOffset) is var end && end.Epoch != LeaderEpoch.None ? end : new OffsetAndEpoch(EndOffset, epoch);
}

/// <summary>What a follower does to its log, in the order of the properties.</summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct FollowerStep
{
    /// <summary>The new end of the log.</summary>
    public long? TruncateTo { get; init; }

    /// <summary>Delete the whole log and start it again at this offset.</summary>
    public long? RestartAt { get; init; }

    /// <summary>Batches to append; may be empty.</summary>
    public ReadOnlyMemory<byte> Batches { get; init; }
}
