using LogCluster.Core;
using LogCluster.Storage;

namespace LogCluster.Replication.InSync;

/// <summary>
/// Applies the leader's fetch responses to a follower's log: appends, truncates or restarts the log as <c>PartitionCore</c> decides.
/// Thread-safe: it holds the partition lock, so every change happens in the current leader epoch.
/// </summary>
public sealed class FollowerAppends
{
    private readonly Partition _partition;
    private readonly PartitionCore _core;
    private readonly Lock _lock;
    private readonly ReplicationContext _context;
    private readonly RemovalCheck _removals;
    private Partition? _replacement;
    private volatile bool _isCompleteReplacement;

    internal FollowerAppends(Partition partition, PartitionCore core, Lock partitionLock, ReplicationContext context) =>
        (_partition, _core, _lock, _context, _removals) = (partition, core, partitionLock, context, new(partition.Log, context));

    private PartitionLog Log => _partition.Log;

    private PartitionLeadership Leadership => _core.Leadership;

    private LogState LogState => new(Log.LogStartOffset, Log.LogEndOffset, Log.LeaderEpochs);

    /// <summary>
    /// The hidden partition that fetches a new copy of this log during a refetch. Null if no refetch is running, or its leader epoch has
    /// ended.
    /// </summary>
    public Partition? Replacement
    {
        get
        {
            lock (_lock)
            {
                if (_replacement is { } known && (known.IsClosed || !_core.Follows(known.Leadership.Epoch)))
                    _replacement = null;
                return _replacement;
            }
        }
    }

    /// <summary>
    /// Whether this is a <see cref="Replacement"/> that has all committed records. It then stops fetching, because its next fetch would add
    /// the replica to the ISR while the old log is still in use.
    /// </summary>
    public bool IsCompleteReplacement => _isCompleteReplacement;

    /// <summary>Creates the <see cref="Replacement"/> on an empty log. The caller closes it.</summary>
    /// <param name="leadership">The metadata under which this replica follows.</param>
    public Partition BeginRefetch(PartitionLog empty, PartitionSettings settings, PartitionLeadership leadership)
    {
        Invariant.Check(empty.View.IsEmpty && leadership.Leader != _context.Self && !_context.IsReplacement);
        var context = _context with
        {
            IsReplacement = true,
            Changed = null,
            ReplicaFailed = null,
            RefetchChanged = _ => _context.RefetchChanged?.Invoke(_partition),
        };
        var replacement = new Partition(_partition.TopicId, empty, settings, leadership, context);
        lock (_lock)
            return _replacement = replacement;
    }

    /// <summary>Whether the log must not change until the next step of a refetch.</summary>
    private bool AwaitsRefetch => Log.Marks.RequiresRefetch || _isCompleteReplacement;

    /// <summary>
    /// The position of this follower's next fetch. Null if the replica is not a follower, or its log awaits a repair or refetch.
    /// </summary>
    public FollowerPosition? Position
    {
        get
        {
            lock (_lock)
            {
                var leadership = Leadership;
                return _partition.Faults.NeedsRepair || AwaitsRefetch || !_core.Follows(leadership.Epoch)
                    ? null
                    : new FollowerPosition(
                        leadership.Leader,
                        leadership.Epoch,
                        Log.LogEndOffset,
                        Log.LeaderEpochs.Latest,
                        Log.LogStartOffset,
                        _partition.HighWatermark.Current
                    );
            }
        }
    }

    /// <summary>
    /// Applies a fetch response from the leader of <paramref name="epoch"/>: appends or truncates, and adopts the leader's high watermark
    /// and log start offset.
    /// </summary>
    public FollowOutcome ApplyFetchResponse(LeaderEpoch epoch, in FetchedPartition response)
    {
        FollowOutcome outcome;
        _context.Interleave?.Invoke();
        lock (_lock)
        {
            if (!_core.Follows(epoch) || AwaitsRefetch)
                return new(ErrorCode.FencedLeaderEpoch);
            try
            {
                var next = _core.OnFetched(response, LogState);
                if (next is not { } step)
                    return new(ErrorCode.None);
                outcome = step.TruncateTo is null ? Append(step, response) : Truncate(step);
            }
            catch (Exception e) when (e is IOException or ObjectDisposedException)
            {
                return FailToFollow(e);
            }
        }

        if (outcome.Error == ErrorCode.KafkaStorageError)
            _partition.Faults.ReportFailure();
        _partition.SignalChange();
        return outcome;
    }

    private FollowOutcome Append(in FollowerStep step, in FetchedPartition response)
    {
        if (!step.Batches.IsEmpty)
        {
            var isAdmitted = _removals.TryAdmit(response, step.Batches.Span);
            if (!isAdmitted)
            {
                RequireRefetch();
                return new(ErrorCode.None);
            }
        }

        if (step.RestartAt is { } start)
            Log.TruncateFullyAndStartAt(start, _context.WallClockMs);
        // A full disk may have no room for the new batches until the deleted ones are gone.
        if (response.LogStartOffset > Log.LogStartOffset)
        {
            var refused = FollowBounds(response);
            if (refused != ErrorCode.None)
                return new(refused);
        }

        if (!step.Batches.IsEmpty)
        {
            var appended = Log.AppendAsFollower(step.Batches, _context.WallClockMs);
            if (appended.Error != ErrorCode.None)
                return new(appended.Error);
            _partition.Faults.OnSpaceFreed();
        }

        var error = FollowBounds(response);
        if (Log.LogEndOffset >= response.HighWatermark && !Log.Marks.IsPartialCopy)
            OnCaughtUp(response.RequestedAtMs);
        return new(error);
    }

    private void OnCaughtUp(long wallClockMs)
    {
        _removals.OnCaughtUp(wallClockMs);
        if (!_context.IsReplacement)
            return;
        _isCompleteReplacement = true;
        _context.RefetchChanged?.Invoke(_partition);
    }

    private void RequireRefetch(long? truncationOffset = null)
    {
        Log.Marks.RequireRefetch(truncationOffset);
        _context.RefetchChanged?.Invoke(_partition);
    }

    /// <summary>Adopts the leader's high watermark and log start offset, as far as the local log end offset allows.</summary>
    private ErrorCode FollowBounds(in FetchedPartition response)
    {
        _core.OnFollowed(response.HighWatermark, Log.LogEndOffset);
        _partition.PublishHighWatermark();
        return response.LogStartOffset > Log.LogStartOffset && response.LogStartOffset <= Log.LogEndOffset
            ? Log.Retention.AdvanceLogStartOffset(response.LogStartOffset, RemovalCause.Leader)
            : ErrorCode.None;
    }

    /// <summary>
    /// Truncates the log. Returns OFFSET_OUT_OF_RANGE if nothing changed: the leader would keep sending the same response, so the follower
    /// must call <see cref="FollowFromBounds"/>.
    /// </summary>
    private FollowOutcome Truncate(in FollowerStep step)
    {
        var (end, latest) = (Log.LogEndOffset, Log.LeaderEpochs.Latest);
        var offset = step.TruncateTo!.Value;
        // A standby's leader truncates committed records on purpose. It has saved them, and no replica has compacted them.
        var isStandby = _partition.Settings.Standby != StandbyMode.None;
        // After metadata was lost, the leader may have been elected from an outdated ISR.
        var isSaved =
            offset < end
            && !isStandby
            && Leadership.Epoch.Value >= LeaderEpoch.RecoveryLeap
            && Leadership.Epoch.Value - Log.LeaderEpochs.EpochAt(Math.Max(offset, Log.LogStartOffset)).Value > LeaderEpoch.RecoveryLeap / 2;
        if (isSaved)
            TruncatedRecords.Save(Log, offset);
        if (_removals.UndoesCompaction(offset, isStandby ? 0 : _partition.HighWatermark.Current))
            RequireRefetch(offset);
        Log.TruncateTo(offset, _context.WallClockMs);
        var lost = _core.OnTruncated(Log.LogEndOffset);
        _partition.PublishHighWatermark();
        // The log has read its transactions again, and does not know which of their markers are committed.
        Log.OnHighWatermarkAdvanced(_partition.HighWatermark.Current);
        var isUnchanged = Log.LogEndOffset == end && Log.LeaderEpochs.Latest == latest;
        return new(isUnchanged ? ErrorCode.OffsetOutOfRange : ErrorCode.None, end, isStandby ? 0 : lost, isSaved);
    }

    /// <summary>Truncates or restarts the log to fit the leader's offset range, after a fetch failed with OFFSET_OUT_OF_RANGE.</summary>
    public FollowOutcome FollowFromBounds(LeaderEpoch epoch, long leaderStartOffset, long leaderEndOffset)
    {
        FollowOutcome outcome;
        lock (_lock)
        {
            if (!_core.Follows(epoch) || AwaitsRefetch)
                return new(ErrorCode.FencedLeaderEpoch);
            try
            {
                var step = _core.OnOutOfRange(leaderStartOffset, leaderEndOffset, LogState);
                outcome =
                    step.RestartAt is { } start ? Restart(start)
                    : step.TruncateTo is null ? new(ErrorCode.None)
                    : Truncate(step) with { Error = ErrorCode.None };
            }
            catch (Exception e) when (e is IOException or ObjectDisposedException)
            {
                return FailToFollow(e);
            }
        }

        _partition.SignalChange();
        return outcome;
    }

    /// <summary>
    /// Empties the local log and restarts it at the end of a remote segment (KIP-405). Does nothing if the log has already reached that
    /// offset.
    /// </summary>
    public FollowOutcome StartBehindRemotePart(LeaderEpoch epoch, long leaderStartOffset, ReplicaStart start)
    {
        lock (_lock)
        {
            if (!_core.Follows(epoch) || !Log.Config.IsTiered)
                return new(ErrorCode.FencedLeaderEpoch);
            if (start.Offset <= Log.LogEndOffset)
                return new(ErrorCode.None);
            try
            {
                Log.StartBehindRemotePart(leaderStartOffset, start, _context.WallClockMs);
                _core.OnRestarted(start.Offset);
                _partition.PublishHighWatermark();
            }
            catch (Exception e) when (e is IOException or ObjectDisposedException)
            {
                return FailToFollow(e);
            }
        }

        _partition.SignalChange();
        return new(ErrorCode.None);
    }

    private FollowOutcome Restart(long offset)
    {
        var end = Log.LogEndOffset;
        Log.TruncateFullyAndStartAt(offset, _context.WallClockMs);
        _core.OnRestarted(offset);
        _partition.PublishHighWatermark();
        return new(ErrorCode.None, end);
    }

    /// <summary>Returns KAFKA_STORAGE_ERROR and reports an I/O error. A concurrently closed log is not reported as a failure.</summary>
    private FollowOutcome FailToFollow(Exception reason)
    {
        if (reason is IOException failure)
            _partition.Faults.ReportFailure(failure);
        return new(ErrorCode.KafkaStorageError);
    }
}
