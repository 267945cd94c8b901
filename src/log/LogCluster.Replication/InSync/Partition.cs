using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Records;
using LogCluster.Storage;

namespace LogCluster.Replication.InSync;

/// <summary>
/// One replica of a partition, which drives a <see cref="PartitionCore"/> on its log. One lock guards appends, truncations and role
/// changes, so every append happens in the current leader epoch. Log reads take no lock. Thread-safe. Requests use <see cref="Producing"/>
/// and <see cref="Reading"/>; the replica fetcher uses <see cref="Following"/>.
/// </summary>
public sealed class Partition
{
    private readonly Lock _lock = new();
    private readonly ReplicationContext _context;
    private readonly PartitionCore _core;
    private volatile PartitionSettings _settings;
    private volatile OffsetMonitor? _logEnd;
    private OffsetMonitor? _lowWatermark;

    /// <summary>Monitors the log's acknowledgeable offset; created by the first wait.</summary>
    private OffsetMonitor? _synced;
    private AsyncSignal? _alterations;
    private StandbyAppends? _standby;
    private volatile bool _isClosed;
    private volatile bool _isOffline;
    private int _isChangeSignalled;

    /// <summary>Creates the local replica of a partition on an open log.</summary>
    /// <param name="highWatermark">
    /// The checkpointed high watermark, which truncation or deletion may since have put outside the log.
    /// </param>
    public Partition(
        Uuid topicId,
        PartitionLog log,
        PartitionSettings settings,
        PartitionLeadership leadership,
        ReplicationContext context,
        long highWatermark = 0
    )
    {
        TopicId = topicId;
        Log = log;
        Transactions = new TransactionVerification(log);
        _settings = settings;
        _context = context;
        HighWatermark = new OffsetMonitor(context.Time, Math.Clamp(highWatermark, log.LocalStartOffset, log.LogEndOffset));
        log.OnHighWatermarkAdvanced(HighWatermark.Current);
        var parameters = new ReplicaParameters(
            context.Self,
            topicId,
            log.Partition.Partition,
            context.Brokers,
            context.Rules,
            context.ReplicaLagMsMax
        );
        _core = new PartitionCore(parameters, leadership, HighWatermark.Current);
        Producing = new LeaderAppends(this, context);
        Following = new FollowerAppends(this, _core, _lock, context);
        Faults = new ReplicaFaults(this, context);
        Reading = new PartitionReads(this, context);
        log.Journal.Synced = OnSynced;
        log.Journal.FlushFailed = Faults.ReportFailure;
        lock (_lock)
            StartEpoch(leadership);
    }

    public Uuid TopicId { get; }

    public TopicPartition TopicPartition => Log.Partition;

    public PartitionLog Log { get; }

    public TransactionVerification Transactions { get; }

    public LeaderAppends Producing { get; }

    public PartitionReads Reading { get; }

    public FollowerAppends Following { get; }

    public ReplicaFaults Faults { get; }

    /// <summary>The operations of a standby cluster. Created on first use.</summary>
    public StandbyAppends Standby => _standby ?? LazyInitializer.EnsureInitialized(ref _standby, () => new(this, _core, _lock, _context));

    public PartitionLeadership Leadership => _core.Leadership;

    public PartitionSettings Settings => _settings;

    public bool IsClosed => _isClosed;

    /// <summary>True if this replica's log directory has failed; see <see cref="TakeOffline"/>.</summary>
    public bool IsOffline => _isOffline;

    /// <summary>Whether another replica is in the ISR, and so has all committed records, according to the local metadata.</summary>
    public bool HasOtherInSync => Leadership.InSyncReplicas.Any(replica => replica != _context.Self);

    /// <summary>
    /// The duration of <see cref="HasLeaderLease"/>, measured from the fetch response that preceded the follower's latest fetch.
    /// </summary>
    public const int LeaderLeaseMs = InSyncLeader.LeaseMs;

    /// <summary>
    /// True if every replica that the controller could elect has recently followed this leader. One follower is not enough, because it may
    /// be on the same side of a network partition.
    /// </summary>
    public bool HasLeaderLease
    {
        get
        {
            lock (_lock)
                return Leader?.HasLease(_settings.MinInSyncReplicas, _context.MonotonicMs) == true;
        }
    }

    /// <inheritdoc cref="IReplicatedLog.MayBeDeposed"/>
    public bool MayBeDeposed
    {
        get
        {
            lock (_lock)
                return Leader is { } leader
                    && (_context.Brokers.IsInDoubt || !leader.HasFollowerContact(_context.MonotonicMs))
                    && !HasLeaderLease;
        }
    }

    /// <summary>
    /// The offset below which all records are committed. It decreases only if an unclean election lost committed records.
    /// </summary>
    public OffsetMonitor HighWatermark { get; }

    public long LastStableOffset => Log.LastStableOffset(HighWatermark.Current);

    /// <summary>The records that the backup still needs from this replica.</summary>
    public BackupHold Backup { get; } = new();

    /// <summary>The offset below which retention and compaction may remove records.</summary>
    public long RemovableEndOffset => _settings.IsBackedUp ? Math.Min(HighWatermark.Current, Backup.CopiedOffset) : PermanentEndOffset;

    /// <summary>The offset below which tiered storage may upload records.</summary>
    public long UploadableEndOffset => Log.LastStableOffset(PermanentEndOffset);

    /// <summary>The offset below which neither a clean election nor a standby's promotion truncates the log.</summary>
    private long PermanentEndOffset =>
        _settings.Standby == StandbyMode.None ? HighWatermark.Current : Math.Min(HighWatermark.Current, Standby.SyncedOffset);

    /// <summary>
    /// Returns the offset from which compaction must retain tombstones and transaction markers, so that followers can finish copying the
    /// log. Followers that are offline or out of disk space are ignored (docs/internals/replication.md#refetch-after-compaction).
    /// </summary>
    public long FindRetainedFromOffset()
    {
        lock (_lock)
            return Log.Marks.IsPartialCopy ? 0 : Leader?.FindRetainedFromOffset(Log.Marks.Current, _context.MonotonicMs) ?? long.MaxValue;
    }

    /// <summary>True while this node leads the partition and its log accepts appends.</summary>
    public bool CanAppend => !_isClosed && Leader is not null && !Log.IsFailed;

    public bool IsLeader => Leader is not null;

    /// <summary>True while this node leads and other replicas follow it.</summary>
    public bool LeadsOthers => Leader is { ReplicaCount: > 1 };

    /// <summary>
    /// The leader state; null if this node is not the leader. Without the lock, read only the thread-safe members of
    /// <see cref="InSyncLeader"/>.
    /// </summary>
    internal InSyncLeader? Leader => _core.Leader;

    /// <summary>The log end offset monitor on which follower fetches wait; null unless this node is a leader with followers.</summary>
    internal OffsetMonitor? LogEnd => _logEnd;

    public void Configure(PartitionSettings settings)
    {
        if (_settings.Standby != StandbyMode.None && settings.Standby == StandbyMode.None)
            Promote();
        _settings = settings;
        Log.Config = settings.Log;
        NotifyWatches();
        SignalChange();
    }

    /// <summary>
    /// Begins a promoted leader's own epoch in the log, so that consumers find where the source's history ends (KIP-320).
    /// </summary>
    private void Promote()
    {
        lock (_lock)
        {
            _standby = null;
            if (Leader is { } leader)
                AssignEpoch(leader.Epoch);
        }
    }

    /// <summary>The signal that <see cref="NotifyWatches"/> sets. It is created only when the partition is watched.</summary>
    internal AsyncSignal Alterations => _alterations ?? LazyInitializer.EnsureInitialized(ref _alterations, () => new(_context.Time));

    /// <summary>Wakes each <see cref="PartitionWatch"/>: the role, the settings or the log start offset have changed.</summary>
    public void NotifyWatches() => _alterations?.Set();

    /// <summary>Re-arms <see cref="ReplicationContext.Changed"/>, which is called once for any number of changes.</summary>
    public void Acknowledge() => Volatile.Write(ref _isChangeSignalled, 0);

    /// <summary>Schedules log maintenance for this partition. Changes made through this class call it automatically. Thread-safe.</summary>
    public void SignalChange()
    {
        if (Volatile.Read(ref _isChangeSignalled) == 0 && Interlocked.Exchange(ref _isChangeSignalled, 1) == 0)
            _context.Changed?.Invoke(this);
    }

    /// <summary>Applies partition metadata, which may make this replica a leader or a follower. Ignores stale metadata.</summary>
    public void Apply(PartitionLeadership leadership)
    {
        lock (_lock)
        {
            if (_isClosed || _core.IsOutdated(leadership))
                return;
            if (leadership.Epoch > Leadership.Epoch)
            {
                StartEpoch(leadership);
                return;
            }

            _core.Update(leadership, _context.MonotonicMs);
            AdvanceHighWatermark();
        }
    }

    /// <summary>Starts a new leader epoch. Interrupts all offset waits, so that their callers check the leadership again.</summary>
    private void StartEpoch(PartitionLeadership leadership)
    {
        // First, so that the fetches that end here find no leader, and do not try again at once.
        _core.EndEpoch();
        EndLeaderWaits();
        // A standby's log contains only the epochs of its source.
        if (leadership.Leader == _context.Self && !_isOffline && _settings.Standby == StandbyMode.None)
            AssignEpoch(leadership.Epoch);
        _core.StartEpoch(leadership, Log.LogEndOffset, _context.MonotonicMs);
        AdvanceHighWatermark();
        HighWatermark.Interrupt();
        NotifyWatches();
    }

    private void EndLeaderWaits()
    {
        _logEnd?.Close();
        _lowWatermark?.Close();
        _synced?.Close();
        (_logEnd, _lowWatermark, _synced) = (null, null, null);
    }

    private void AssignEpoch(LeaderEpoch epoch)
    {
        try
        {
            if (!Log.IsFailed)
                Log.AssignLeaderEpoch(epoch);
        }
        catch (IOException)
        {
            // The log has just failed, and another replica takes over.
        }
    }

    /// <summary>Recalculates the high watermark after a change to the log, a follower's progress or the ISR. Requires the lock.</summary>
    private void AdvanceHighWatermark()
    {
        if (Leader is not { } leader)
            return;
        var end = Log.LogEndOffset;
        _core.Commit(end, Log.Journal.AcknowledgeableOffset, _settings.MinInSyncReplicas, _context.MonotonicMs);
        PublishHighWatermark();
        if (leader.ReplicaCount > 1)
            _logEnd ??= new OffsetMonitor(_context.Time, leader.EpochStartOffset);
        _logEnd?.Advance(end);
    }

    private void OnSynced()
    {
        lock (_lock)
        {
            AdvanceHighWatermark();
            _synced?.Advance(Log.Journal.AcknowledgeableOffset);
        }
    }

    /// <summary>
    /// Whether all appended batches satisfy the flush policy; false while <c>flush.policy=group</c> has batches left to flush. A follower
    /// that fetches meanwhile must send its <see cref="ReplicaFetch.DurableOffset"/>.
    /// </summary>
    public bool IsSynced => Log.Journal.AcknowledgeableOffset >= Log.LogEndOffset;

    /// <summary>Waits until the records below an offset satisfy this replica's flush policy. A leader epoch change ends the wait.</summary>
    public ValueTask<WaitOutcome> WaitUntilSyncedAsync(long offset, TimeSpan timeout)
    {
        lock (_lock)
        {
            if (_isClosed || _isOffline)
                return new(WaitOutcome.Closed);
            var synced = Log.Journal.AcknowledgeableOffset;
            if (synced >= offset)
                return new(WaitOutcome.Reached);
            _synced ??= new OffsetMonitor(_context.Time);
            // The log may have been truncated.
            _synced.Reset(synced);
            return _synced.WaitForAsync(offset, timeout);
        }
    }

    internal void PublishHighWatermark()
    {
        Invariant.Check(_lock.IsHeldByCurrentThread);
        var highWatermark = _core.HighWatermark;
        if (highWatermark > HighWatermark.Current)
        {
            Log.OnHighWatermarkAdvanced(highWatermark);
            HighWatermark.Advance(highWatermark);
        }
        else if (highWatermark < HighWatermark.Current)
        {
            HighWatermark.Reset(highWatermark);
        }
    }

    /// <summary>
    /// Appends a batch as the leader of this epoch; NOT_LEADER_OR_FOLLOWER when the epoch has ended. Throws <see cref="IOException"/>, and
    /// then nothing was appended.
    /// </summary>
    /// <param name="origin">With <see cref="AppendOrigin.Replication"/> the batches keep their offsets.</param>
    /// <param name="verify">Called right before the append, under the same lock. An error rejects the batch.</param>
    internal AppendResult AppendAsLeader(
        Memory<byte> batch,
        LeaderEpoch epoch,
        AppendOrigin origin,
        long wallClockMs,
        Func<ErrorCode>? verify = null,
        DeferredValues? deferred = null
    )
    {
        AppendResult appended;
        _context.Interleave?.Invoke();
        lock (_lock)
        {
            if (Leader?.Epoch != epoch || !Accepts(origin, batch.Span))
                return AppendResult.Refused(ErrorCode.NotLeaderOrFollower);
            var refusal = verify?.Invoke() ?? ErrorCode.None;
            if (refusal != ErrorCode.None)
                return AppendResult.Refused(refusal);
            try
            {
                appended =
                    origin == AppendOrigin.Replication
                        ? Log.AppendAsFollower(batch, wallClockMs)
                        : Log.AppendAsLeader(batch, epoch, origin, wallClockMs, deferred);
            }
            catch (IOException e)
            {
                Faults.ReportFailure(e);
                throw;
            }

            if (appended.Succeeded)
                AdvanceHighWatermark();
        }

        SignalChange();
        return appended;
    }

    /// <summary>Checks the role of the cluster. It runs under the lock, so no append can follow the final sync point.</summary>
    private bool Accepts(AppendOrigin origin, ReadOnlySpan<byte> batch) =>
        _settings switch
        {
            { IsFenced: true } => RecordBatchHeader.TryRead(batch, out var header) == BatchReadStatus.Complete
                && header is { IsControl: true, IsTransactional: true },
            { Standby: StandbyMode.Stopped } => origin != AppendOrigin.Client,
            var settings => settings.Standby == StandbyMode.None,
        };

    /// <summary>Appends the batches of a standby's source. Requires the lock. Throws <see cref="IOException"/>.</summary>
    internal ErrorCode AppendAsStandby(ReadOnlyMemory<byte> batches)
    {
        try
        {
            var appended = Log.AppendAsFollower(batches, _context.WallClockMs);
            AdvanceHighWatermark();
            return appended.Error;
        }
        catch (IOException e)
        {
            Faults.ReportFailure(e);
            throw;
        }
    }

    /// <summary>Publishes the offsets of a standby leader's log after a truncation or restart. Requires the lock.</summary>
    internal void OnLeaderLogReset()
    {
        PublishHighWatermark();
        Log.OnHighWatermarkAdvanced(HighWatermark.Current);
        _logEnd?.Reset(Log.LogEndOffset);
        _logEnd?.Interrupt();
        NotifyWatches();
    }

    /// <summary>
    /// Starts waiting for the high watermark to reach an offset. Returns false if this node is no longer the leader of the epoch. The wait
    /// is registered under the lock, so an epoch change always interrupts it.
    /// </summary>
    internal bool TryWaitForCommit(LeaderEpoch epoch, long offset, TimeSpan timeout, out ValueTask<WaitOutcome> committed)
    {
        _context.Interleave?.Invoke();
        lock (_lock)
        {
            var leads = Leader?.Epoch == epoch;
            committed = leads ? HighWatermark.WaitForAsync(offset, timeout) : default;
            return leads;
        }
    }

    /// <summary>
    /// Records a follower's fetch progress. Returns false if the leader epoch has ended, the replica is unknown, or its broker epoch is
    /// stale.
    /// </summary>
    internal bool TryNoteFetch(in ReplicaFetch fetch, LeaderEpoch epoch, long logEndOffset)
    {
        _context.Interleave?.Invoke();
        lock (_lock)
        {
            if (Leader?.Epoch != epoch)
                return false;
            var isNoted = _core.TryNoteFetch(fetch, logEndOffset, _settings.MinInSyncReplicas, _context.MonotonicMs, out var proposal);
            if (!isNoted)
                return false;
            SignalProposal(proposal);
            AdvanceHighWatermark();
            _lowWatermark?.Advance(Leader.LowestLogStartOffset(Log.LogStartOffset));
            return true;
        }
    }

    /// <summary>
    /// Proposes removing lagging replicas from the ISR, and stops the high watermark from waiting for lagging replicas outside it. Call it
    /// periodically.
    /// </summary>
    public void CheckFollowers()
    {
        lock (_lock)
        {
            SignalProposal(_core.CheckFollowers(Log.LogEndOffset, _context.MonotonicMs));
            AdvanceHighWatermark();
        }
    }

    private void SignalProposal(InSyncProposal? proposal)
    {
        if (proposal is not null)
            _context.Proposed?.Invoke(this);
    }

    /// <summary>The proposal that waits for the controller's response; null if there is none.</summary>
    public InSyncProposal? PendingProposal => Leader?.InSync.Pending;

    /// <summary>Handles the controller's response to a proposal; true when the proposal must be retried.</summary>
    public bool OnAlterPartitionResult(InSyncProposal proposal, AlterPartitionResult answer)
    {
        lock (_lock)
        {
            var isOpen = _core.OnAlterPartitionResult(proposal, answer);
            AdvanceHighWatermark();
            return isOpen;
        }
    }

    /// <summary>Returns a follower's lag in records. Null if this node is not the leader, or the follower has not fetched yet.</summary>
    public long? LagOf(NodeId follower)
    {
        lock (_lock)
            return Leader?.Find(follower) is { HasFetched: true } progress ? Math.Max(0, Log.LogEndOffset - progress.EndOffset) : null;
    }

    /// <summary>
    /// Returns the leader, followed by the in-sync followers known to have the offset. Empty if this node is not the leader.
    /// </summary>
    internal IReadOnlyList<ReplicaView> ReplicasWith(long offset)
    {
        lock (_lock)
            return Leader is { } leader
                ? [new ReplicaView(_context.Self, Log.LogEndOffset, 0), .. leader.FollowersWith(offset, _context.MonotonicMs)]
                : [];
    }

    /// <summary>
    /// Deletes the leader's records below an offset (KIP-107). Returns the offset, and a monitor of the lowest log start offset of all live
    /// replicas; the monitor is null when no other replica has to follow.
    /// </summary>
    public (ErrorCode Error, long Offset, OffsetMonitor? LowWatermark) DeleteBelow(long offset, RemovalCause cause = RemovalCause.Done)
    {
        lock (_lock)
        {
            if (Leader is not { } leader)
                return (ErrorCode.NotLeaderOrFollower, offset, null);
            var target = offset;
            if (target < 0 || target > HighWatermark.Current)
                return (ErrorCode.OffsetOutOfRange, offset, null);
            if (cause is not (RemovalCause.Request or RemovalCause.Leader))
                target = Math.Min(target, RemovableEndOffset);
            else if (cause == RemovalCause.Request)
                Backup.TrimmedOffset = Math.Max(Backup.TrimmedOffset, target);
            try
            {
                var refused = Log.Retention.AdvanceLogStartOffset(target, cause);
                NotifyWatches();
                SignalChange();
                if (leader.ReplicaCount == 1)
                    return (refused, target, null);
                _lowWatermark ??= new OffsetMonitor(_context.Time);
                var lowest = leader.LowestLogStartOffset(Log.LogStartOffset);
                // The low watermark falls if a replica has returned since the last request.
                _lowWatermark.Reset(Math.Min(lowest, _lowWatermark.Current));
                _lowWatermark.Advance(lowest);
                return (refused, target, _lowWatermark);
            }
            catch (Exception e) when (e is IOException or ObjectDisposedException)
            {
                return (ErrorCode.KafkaStorageError, offset, null);
            }
        }
    }

    /// <summary>Applies retention, and returns the number of deleted segments. Throws <see cref="IOException"/>.</summary>
    /// <param name="isShortOfSpace">If true, a tiered log deletes its local copies of all uploaded segments.</param>
    /// <param name="expiryEndOffset">The offset from which records do not expire by time. The size limit still applies to them.</param>
    public int DeleteOldSegments(long wallClockMs, bool isShortOfSpace = false, long expiryEndOffset = long.MaxValue)
    {
        var endOffset = Math.Min(HighWatermark.Current, _settings.IsBackedUp ? Backup.FindDeletableEnd(Log) : long.MaxValue);
        var heldOffset = Log.Config.IsTiered ? endOffset : Math.Min(endOffset, Math.Max(expiryEndOffset, Log.LogStartOffset));
        var deleted = Log.Retention.DeleteOldSegments(heldOffset, wallClockMs, isShortOfSpace);
        if (heldOffset < endOffset)
            deleted += Log.Retention.DeleteOldSegments(endOffset, wallClockMs: 0, isShortOfSpace);
        if (deleted > 0)
            NotifyWatches();
        return deleted;
    }

    /// <summary>
    /// Takes the replica offline after a log directory failure (KIP-112). It responds with KAFKA_STORAGE_ERROR until the node restarts,
    /// regardless of its role in the metadata.
    /// </summary>
    public void TakeOffline()
    {
        lock (_lock)
        {
            _isOffline = true;
            EndLeaderWaits();
            _core.Retire();
        }

        HighWatermark.Interrupt();
        NotifyWatches();
        SignalChange();
    }

    /// <summary>
    /// Closes the partition: interrupts pending waits, and rejects further requests. The log stays open until its owner closes it.
    /// </summary>
    public void Close()
    {
        lock (_lock)
        {
            _isClosed = true;
            EndLeaderWaits();
            _core.Retire();
        }

        HighWatermark.Close();
        NotifyWatches();
        // Maintenance forgets the partition, which may have no deadline left.
        SignalChange();
    }
}
