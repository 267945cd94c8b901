using System.Runtime.InteropServices;
using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Storage;

namespace LogCluster.Replication.InSync;

/// <summary>
/// The pure ISR replication logic of one replica: its role, its high watermark and, on the leader, the ISR. Its inputs are metadata,
/// fetches, responses, the time and the log state; it returns decisions as values. It uses no lock, clock or I/O. Its driver,
/// <see cref="Partition"/>, calls it under one lock. Only <see cref="Leadership"/> and <see cref="Leader"/> may be read without that lock.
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

    /// <summary>
    /// The leader epoch and log end offset at which a fetch response was last rejected because its first batch had a later epoch.
    /// </summary>
    private (LeaderEpoch Epoch, long Offset)? _refused;

    /// <summary>The newest metadata of the partition.</summary>
    public PartitionLeadership Leadership => _leadership;

    /// <summary>The state of the leader; null while this replica does not lead.</summary>
    public InSyncLeader? Leader => _leader;

    /// <summary>The offset below which all records are committed.</summary>
    public long HighWatermark { get; private set; } = highWatermark;

    public bool IsOutdated(PartitionLeadership leadership) =>
        leadership.Epoch < Leadership.Epoch
        || (leadership.Epoch == Leadership.Epoch && leadership.PartitionEpoch <= Leadership.PartitionEpoch);

    /// <summary>Discards the leader state until the next <see cref="StartEpoch"/>.</summary>
    public void EndEpoch() => _leader = null;

    /// <summary>Starts the leader epoch in this metadata, with the role that the metadata assigns to this replica.</summary>
    public void StartEpoch(PartitionLeadership leadership, long logEndOffset, long monotonicMs)
    {
        _leadership = leadership;
        _leader =
            !_isRetired && leadership.Leader == parameters.Self
                ? new InSyncLeader(parameters, leadership, logEndOffset, monotonicMs)
                : null;
    }

    /// <summary>Applies newer metadata within the current leader epoch.</summary>
    public void Update(PartitionLeadership leadership, long monotonicMs)
    {
        _leadership = leadership;
        _leader?.Update(leadership, monotonicMs);
    }

    /// <summary>Permanently stops this replica from leading or following, regardless of later metadata.</summary>
    public void Retire() => (_isRetired, _leader) = (true, null);

    /// <summary>
    /// Advances the high watermark to the offset that all in-sync replicas have reached. The leader calls it when its log, a replica's
    /// progress or the ISR changed.
    /// </summary>
    /// <param name="acknowledgeableOffset">
    /// The leader's own contribution to the high watermark; see <see cref="JournalLink.AcknowledgeableOffset"/>.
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
    /// Records a follower's fetch progress. Returns false if its broker epoch is stale, or the metadata does not list the replica.
    /// </summary>
    /// <param name="proposal">The change of the ISR that follows from the fetch; null if there is none.</param>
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

    /// <summary>Returns an ISR proposal that reports leader recovery or removes lagging followers; null if none is needed.</summary>
    public InSyncProposal? CheckFollowers(long logEndOffset, long monotonicMs) =>
        _leader is { ReplicaCount: > 1 } leader
            ? leader.ProposeRecovered() ?? leader.ProposeRemovalOfLagging(logEndOffset, monotonicMs)
            : null;

    /// <summary>
    /// Handles an AlterPartition response, and returns true if the proposal must be retried. Ignores a response that newer metadata has
    /// superseded. If the error shows that the controller has newer state, the maximal ISR applies until that metadata arrives.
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

    /// <summary>Decides how the follower changes its log for a fetch response. Returns null for a stale response.</summary>
    public FollowerStep? OnFetched(in FetchedPartition answer, in LogState log)
    {
        if (answer.FetchOffset != log.EndOffset)
            return null;
        if (answer.Diverging is { } diverging)
            return new FollowerStep
            {
                TruncateTo = Math.Min(parameters.Rules.TruncationOffset(log.EndOf(diverging.Epoch), diverging), log.EndOffset),
            };
        var batches = WholeBatches(answer.Records, log.EndOffset);
        return new FollowerStep { RestartAt = FirstOffsetAround(batches.Span, log), Batches = batches };
    }

    /// <summary>
    /// Returns the offset at which an empty log must restart to accept these batches; null if no restart is required. After record
    /// deletion, the leader's log may start within a batch, and the follower must store that whole batch.
    /// </summary>
    private static long? FirstOffsetAround(ReadOnlySpan<byte> batches, in LogState log)
    {
        if (batches.IsEmpty || log.StartOffset != log.EndOffset)
            return null;
        RecordBatchView.TryRead(batches, out var first);
        return first.BaseOffset < log.EndOffset && first.Header.NextOffset > log.EndOffset ? first.BaseOffset : null;
    }

    /// <summary>
    /// Returns the complete batches of a fetch response; the last batch may be partial. Invalid bytes are passed on for the log to reject.
    /// <para>
    /// A leader that is deposed while it responds may send its successor's records. They have a later epoch and must not be appended,
    /// because this log may lack the preceding records. The old leader does not serve the next fetch. So if that response also has a later
    /// epoch, the epoch field is corrupt, which no checksum detects.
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
    /// Decides how a follower recovers from OFFSET_OUT_OF_RANGE. It truncates if the leader's log is shorter, and restarts at the leader's
    /// log start offset if that is ahead. Otherwise it truncates any epochs later than the leader's. These result from disk corruption,
    /// because no checksum covers a batch's leader epoch.
    /// </summary>
    public FollowerStep OnOutOfRange(long leaderStartOffset, long leaderEndOffset, in LogState log)
    {
        if (leaderEndOffset < log.EndOffset)
            return new FollowerStep { TruncateTo = leaderEndOffset };
        if (leaderStartOffset > log.EndOffset)
            return new FollowerStep { RestartAt = leaderStartOffset };
        return log.Epochs.Latest > Leadership.Epoch ? new FollowerStep { TruncateTo = log.EndOf(Leadership.Epoch).Offset } : default;
    }

    /// <summary>Advances the follower's high watermark to the leader's, but not beyond the local log end offset.</summary>
    public void OnFollowed(long leaderHighWatermark, long logEndOffset) =>
        HighWatermark = Math.Max(HighWatermark, parameters.Rules.FollowerHighWatermark(leaderHighWatermark, logEndOffset));

    /// <summary>
    /// Caps the high watermark after a truncation, and returns the number of committed records lost. Only an unclean election, or disks
    /// that lost acknowledged records, can cause such a loss.
    /// </summary>
    public long OnTruncated(long logEndOffset)
    {
        var lost = Math.Max(HighWatermark - logEndOffset, 0);
        HighWatermark -= lost;
        return lost;
    }

    /// <summary>
    /// Resets the high watermark when the follower's log restarts at this offset. The leader deleted the earlier records, so they were
    /// committed.
    /// </summary>
    public void OnRestarted(long logStartOffset) => HighWatermark = logStartOffset;
}

/// <summary>The offset range and leader epochs of a replica's log, as input to <c>PartitionCore</c>.</summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct LogState(long StartOffset, long EndOffset, LeaderEpochHistory Epochs)
{
    /// <summary>
    /// Returns the end offset of a leader epoch. For an unknown epoch, returns the log end offset, so that the leader's value prevails.
    /// </summary>
    public OffsetAndEpoch EndOf(LeaderEpoch epoch) =>
        Epochs.EndOffsetFor(epoch, EndOffset) is var end && end.Epoch != LeaderEpoch.None ? end : new OffsetAndEpoch(EndOffset, epoch);
}

/// <summary>The changes that a follower must apply to its log, in this order: truncate, restart, append.</summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct FollowerStep
{
    /// <summary>The offset to truncate the log to; null for no truncation.</summary>
    public long? TruncateTo { get; init; }

    /// <summary>The offset at which to restart the log after deleting all its records; null for no restart.</summary>
    public long? RestartAt { get; init; }

    /// <summary>Batches to append; may be empty.</summary>
    public ReadOnlyMemory<byte> Batches { get; init; }
}
