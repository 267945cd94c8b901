using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Records;
using LogCluster.Storage;

namespace LogCluster.Replication.InSync;

/// <summary>
/// Appends batches from producers and coordinators on the partition leader, and waits for their replication. Thread-safe.
/// </summary>
public sealed class LeaderAppends
{
    private static readonly TimeSpan LocalFlushWaitMin = TimeSpan.FromSeconds(3);

    /// <summary>How long acks=1 waits for the followers before a handover. A stalled follower must not stop the producer.</summary>
    private static readonly TimeSpan HandoverWaitMax = TimeSpan.FromMilliseconds(500);

    private readonly Partition _partition;
    private readonly ReplicationContext _context;

    internal LeaderAppends(Partition partition, ReplicationContext context) => (_partition, _context) = (partition, context);

    /// <summary>Whether the ISR is large enough for acks=all. Always true if this node is not the leader.</summary>
    public bool HasEnoughInSync => _partition.Leader is not { } leader || HasEnoughReplicas(leader, leader.InSync.Members.Length);

    private bool HasEnoughReplicas(InSyncLeader leader, int inSyncCount) =>
        inSyncCount >= _context.Rules.EffectiveMinInSync(_partition.Settings.MinInSyncReplicas, leader.ReplicaCount);

    /// <summary>
    /// Whether a planned election may soon replace this leader: its broker is stopping, a reassignment removes it, or the preferred leader
    /// is in sync. Its successor would discard the records that it lacks, so acks=1 then also waits for the followers.
    /// </summary>
    private bool ExpectsHandover =>
        _partition is { LeadsOthers: true, Leadership: { Replicas: [var preferred, ..] } placed }
        && (
            _context.Brokers.IsLeaving
            || placed.RemovingReplicas.Contains(_context.Self)
            || (preferred != _context.Self && placed.InSyncReplicas.Contains(preferred))
        )
        && HasEnoughInSync
        && _context.Rules.ReplicatesBeforeHandover;

    private ErrorCode NoLeader => _partition.IsOffline ? ErrorCode.KafkaStorageError : ErrorCode.NotLeaderOrFollower;

    /// <summary>
    /// Prepares the append of a transactional batch. Null when the batch may be appended at once. For the first batch of a transaction the
    /// coordinator has to verify that the partition belongs to it. The caller then passes the guard to <see cref="Append(Memory{byte},
    /// short, short, VerificationGuard?, BatchWriter, IBatchCondition?)"/>.
    /// </summary>
    public VerificationGuard? StartVerification(ReadOnlySpan<byte> records)
    {
        if (
            RecordBatchHeader.TryRead(records, out var batch) != BatchReadStatus.Complete
            || !batch.IsTransactional
            || !_partition.IsLeader
            || IsDuplicate(batch)
        )
            return null;
        return _partition.Transactions.StartVerification(batch.ProducerId, batch.ProducerEpoch);
    }

    private bool IsDuplicate(in RecordBatchHeader batch) => _partition.Log.FindProducer(batch.ProducerId)?.FindDuplicate(batch) is not null;

    /// <summary>
    /// Validates and appends a producer's batch. Assigns offsets in place in <paramref name="records"/>, and does not retain that buffer.
    /// Does not wait for replication: with acks=all, the caller then awaits <see cref="WaitForReplicasAsync"/>.
    /// </summary>
    /// <param name="verified">The guard for a transaction's first batch, once the coordinator has verified the partition.</param>
    /// <param name="condition">An additional check, which runs before the topic's record rule.</param>
    public ProduceResult Append(
        Memory<byte> records,
        short acks,
        short produceVersion,
        VerificationGuard? verified = null,
        BatchWriter writer = default,
        IBatchCondition? condition = null
    )
    {
        if (_partition.IsClosed)
            return ProduceResult.Refused(ErrorCode.UnknownTopicOrPartition);
        if (_partition.Leader is not { } leader || !_partition.Settings.IsInService)
            return ProduceResult.Refused(NoLeader);
        if (acks == -1 && !HasEnoughReplicas(leader, leader.InSync.Members.Length))
            return ProduceResult.Refused(ErrorCode.NotEnoughReplicas);
        if (_partition.Log.IsFailed)
        {
            _partition.Faults.ReportFailure();
            return ProduceResult.Refused(ErrorCode.KafkaStorageError, "The log of this partition has failed.");
        }

        var (validation, wallClockMs) = (_partition.Settings.Validation, _context.TimestampOf(_context.WallClockMs));
        if (!writer.IsLocal || validation.ReadsValues)
            writer.Deferred?.CopyIn();
        using var batch = RecordBatchValidator.Validate(
            records,
            validation,
            AppendOrigin.Client,
            produceVersion,
            wallClockMs,
            writer.IsLocal
        );
        if (!batch.IsValid)
        {
            var mayBeSetting = batch.Error == ErrorCode.MessageTooLarge || batch.RecordErrors.Count > 0;
            return (mayBeSetting ? FindOriginal(records.Span, leader.Epoch) : null)
                ?? Refuse(batch.Error, batch.Message) with
                {
                    RecordErrors = batch.RecordErrors,
                };
        }
        if (CheckRules(condition, batch, writer, out var signed) is { } broken)
            return Refuse(ErrorCode.InvalidRecord, broken.Message) with { RecordErrors = [broken] };
        // The signed batch has the codec of the topic, which the producer's version need not know.
        if (signed is not null)
            return Append(signed, acks, produceVersion: short.MaxValue, verified, writer with { Author = null });
        try
        {
            return AppendValidated(batch, leader.Epoch, validation, wallClockMs, verified, writer.Deferred);
        }
        catch (IOException e)
        {
            return ProduceResult.Refused(ErrorCode.KafkaStorageError, e.Message);
        }
    }

    /// <summary>
    /// Returns the original result for a duplicate batch, or null for a new batch. A retry must succeed even if the topic's limits have
    /// become stricter, because the producer would resend rejected records in different batches.
    /// </summary>
    private ProduceResult? FindOriginal(ReadOnlySpan<byte> records, LeaderEpoch epoch)
    {
        if (
            RecordBatchHeader.TryRead(records, out var batch) != BatchReadStatus.Complete
            || _partition.Log.FindProducer(batch.ProducerId)?.FindDuplicate(batch) is not { } original
        )
            return null;
        var appendTimeMs = _partition.Settings.Validation.TimestampType == TimestampType.LogAppendTime ? original.TimestampMs : -1;
        return new(ErrorCode.None, null, original.BaseOffset, original.LastOffset, appendTimeMs, _partition.Log.LogStartOffset)
        {
            LeaderEpoch = epoch,
        };
    }

    /// <summary>
    /// Checks the caller's condition and the topic's record rule. Skips duplicates, because a retry must succeed even if the rule has
    /// changed.
    /// </summary>
    private RecordError? CheckRules(IBatchCondition? condition, in ValidatedBatch batch, BatchWriter writer, out byte[]? signed)
    {
        signed = null;
        var rule = _partition.Settings.Rule;
        if (rule is null && condition is null)
            return null;
        writer.Deferred?.CopyIn();
        return !IsDuplicate(batch.Header) && RecordBatchView.TryRead(batch.Bytes.Span, out var view) == BatchReadStatus.Complete
            ? condition?.Check(view, batch.StartsAlike) ?? rule?.Check(view, writer, out signed)
            : null;
    }

    private ProduceResult AppendValidated(
        in ValidatedBatch batch,
        LeaderEpoch epoch,
        BatchValidationOptions validation,
        long wallClockMs,
        VerificationGuard? verified,
        DeferredValues? deferred
    )
    {
        // The checksum covers timestamps. The log sets offsets and epoch, which it does not cover.
        batch.StampTime(wallClockMs);
        var appended = _partition.AppendAsLeader(
            batch.Bytes,
            epoch,
            AppendOrigin.Client,
            wallClockMs,
            batch.Header.IsTransactional ? VerificationOf(batch.Header, verified) : null,
            deferred
        );
        if (appended.Error == ErrorCode.RecordListTooLarge && FindOriginal(batch.Bytes.Span, epoch) is { } original)
            return original;
        if (!appended.Succeeded)
            return Refuse(appended.Error);
        var appendTimeMs = validation.TimestampType == TimestampType.LogAppendTime ? appended.MaxTimestampMs : -1;
        return new ProduceResult(
            ErrorCode.None,
            null,
            appended.BaseOffset,
            appended.LastOffset,
            appendTimeMs,
            _partition.Log.LogStartOffset
        )
        {
            LeaderEpoch = epoch,
        };
    }

    /// <summary>Creates the transaction verification callback in a separate method, so that other batches allocate no closure.</summary>
    private Func<ErrorCode> VerificationOf(RecordBatchHeader batch, VerificationGuard? verified) => () => Verify(batch, verified);

    private ErrorCode Verify(in RecordBatchHeader batch, VerificationGuard? verified)
    {
        if (IsDuplicate(batch))
            return ErrorCode.None;
        var error = _partition.Transactions.Verify(batch.ProducerId, batch.ProducerEpoch, verified, batch.BaseSequence);
        // The coordinator was not asked, because this node did not lead the partition yet. The producer retries.
        return error == ErrorCode.InvalidTxnState && verified is null ? ErrorCode.NotLeaderOrFollower : error;
    }

    /// <summary>
    /// Appends a transaction marker; the caller then awaits <see cref="WaitForReplicasAsync"/>. Besides the usual append errors, returns
    /// INVALID_PRODUCER_EPOCH for a late marker, and TRANSACTION_COORDINATOR_FENCED if a newer coordinator has written a marker.
    /// </summary>
    public ProduceResult Append(TransactionMarker marker)
    {
        if (_partition.Leader is not { } leader)
            return ProduceResult.Refused(NoLeader);
        if (!HasEnoughReplicas(leader, leader.InSync.Members.Length))
            return ProduceResult.Refused(ErrorCode.NotEnoughReplicas);
        // The transaction has written to a deleted topic of this name. Its marker would take the offset of a restored record.
        if (_partition.Settings.IsHidden)
            return new ProduceResult(ErrorCode.None, null, -1, -1, -1, -1) { LeaderEpoch = leader.Epoch };
        using var batch = new RecordBatchBuilder(capacityBytes: 128);
        marker.End.AppendTo(batch, marker.ProducerId, marker.ProducerEpoch, _context.WallClockMs);
        try
        {
            var appended = _partition.AppendAsLeader(batch.Build(), leader.Epoch, AppendOrigin.Coordinator, _context.WallClockMs, () =>
                IsNeedlessBehindFence(marker) ? ErrorCode.DuplicateSequenceNumber : _partition.Transactions.VerifyMarker(marker)
            );
            // The log has the marker already, but it may not be replicated yet.
            if (appended.Error == ErrorCode.DuplicateSequenceNumber)
                appended = new AppendResult(ErrorCode.None, -1, _partition.Log.LogEndOffset - 1, -1, IsDuplicate: true);
            return appended.Succeeded
                ? new ProduceResult(ErrorCode.None, null, appended.BaseOffset, appended.LastOffset, -1, -1) { LeaderEpoch = leader.Epoch }
                : ProduceResult.Refused(appended.Error);
        }
        catch (IOException e)
        {
            return ProduceResult.Refused(ErrorCode.KafkaStorageError, e.Message);
        }
    }

    /// <summary>
    /// Returns whether a marker would end no records in a fenced log. Such a marker could follow the final sync point of a switchover,
    /// and a consumer that passed its offset would skip the first record of the new primary.
    /// </summary>
    private bool IsNeedlessBehindFence(TransactionMarker marker) =>
        _partition.Settings.IsFenced && _partition.Log.FindProducer(marker.ProducerId)?.TransactionFirstOffset is null;

    /// <summary>
    /// Builds the result for a rejected batch. As in Kafka, it includes the log start offset for invalid records, but not for encoding or
    /// log errors.
    /// </summary>
    private ProduceResult Refuse(ErrorCode error, string? message = null)
    {
        var outcome = ProduceResult.Refused(error, message);
        return
            error
                is ErrorCode.CorruptMessage
                    or ErrorCode.MessageTooLarge
                    or ErrorCode.RecordListTooLarge
                    or ErrorCode.KafkaStorageError
                    or ErrorCode.NotLeaderOrFollower
            ? outcome
            : outcome with
            {
                LogStartOffset = _partition.Log.LogStartOffset,
            };
    }

    /// <summary>
    /// True when the batch is committed already. The high watermark is read before the epoch: once the epoch has ended, the high watermark
    /// may have passed another leader's records.
    /// </summary>
    public bool IsCommitted(ProduceResult appended) =>
        _partition.HighWatermark.Current > appended.LastOffset && _partition.Leader?.Epoch == appended.LeaderEpoch;

    /// <summary>Returns whether an append already satisfies <c>acks</c>, so that the response can be sent immediately.</summary>
    public bool MayAcknowledge(ProduceResult appended, short acks) =>
        acks switch
        {
            -1 => IsCommitted(appended),
            1 => ExpectsHandover ? IsCommitted(appended) : _partition.Log.Journal.AcknowledgeableOffset > appended.LastOffset,
            _ => true,
        };

    /// <summary>
    /// Waits until the append satisfies <c>acks</c>. With acks=1, it waits for the local flush under <c>flush.policy=group</c>, and
    /// briefly for the followers before a planned leader change. Returns the errors of <see cref="WaitForReplicasAsync"/>.
    /// </summary>
    public ValueTask<ErrorCode> WaitAsync(ProduceResult appended, short acks, TimeSpan timeout)
    {
        // In Kafka, the timeout limits only the wait for followers, so clients may send 0 when they expect none.
        if ((acks != -1 || !_partition.LeadsOthers) && timeout < LocalFlushWaitMin)
            timeout = LocalFlushWaitMin;
        return acks == -1 ? WaitForReplicasAsync(appended, timeout) : WaitForDiskAsync(appended, timeout);
    }

    private async ValueTask<ErrorCode> WaitForDiskAsync(ProduceResult appended, TimeSpan timeout)
    {
        return await _partition.WaitUntilSyncedAsync(appended.LastOffset + 1, timeout) switch
        {
            WaitOutcome.Reached => await WaitForSuccessorAsync(appended.LeaderEpoch, appended.LastOffset + 1),
            WaitOutcome.TimedOut => ErrorCode.RequestTimedOut,
            _ => NoLeader,
        };
    }

    /// <summary>Waits briefly until the followers have the whole log, if a planned leader change is expected.</summary>
    public async Task<ErrorCode> DrainAsync() =>
        _partition.Leader is { } leader ? await WaitForSuccessorAsync(leader.Epoch, _partition.Log.LogEndOffset) : NoLeader;

    /// <summary>Waits for the followers if <see cref="ExpectsHandover"/>. Returns an error only if the epoch has ended.</summary>
    private async ValueTask<ErrorCode> WaitForSuccessorAsync(LeaderEpoch epoch, long endOffset)
    {
        if (!ExpectsHandover)
            return _partition.Leader?.Epoch == epoch ? ErrorCode.None : NoLeader;
        if (!_partition.TryWaitForCommit(epoch, endOffset, HandoverWaitMax, out var committed))
            return NoLeader;
        return await committed is WaitOutcome.Reached or WaitOutcome.TimedOut ? ErrorCode.None : NoLeader;
    }

    /// <summary>
    /// Waits until every in-sync replica has the appended batch. Errors: REQUEST_TIMED_OUT, NOT_LEADER_OR_FOLLOWER when the epoch ends
    /// meanwhile, KAFKA_STORAGE_ERROR when the log directory fails, NOT_ENOUGH_REPLICAS_AFTER_APPEND when the ISR became too small. The
    /// batch may still be committed after any of them.
    /// </summary>
    public async ValueTask<ErrorCode> WaitForReplicasAsync(ProduceResult appended, TimeSpan timeout)
    {
        if (!_partition.TryWaitForCommit(appended.LeaderEpoch, appended.LastOffset + 1, timeout, out var committed))
            return NoLeader;
        return await committed switch
        {
            WaitOutcome.Reached => CheckCommitted(appended),
            WaitOutcome.TimedOut => ErrorCode.RequestTimedOut,
            _ => NoLeader,
        };
    }

    private ErrorCode CheckCommitted(ProduceResult appended)
    {
        if (_partition.Leader is not { } leader || leader.Epoch != appended.LeaderEpoch)
            return NoLeader;
        return HasEnoughReplicas(leader, leader.InSync.MaximalCount) ? ErrorCode.None : ErrorCode.NotEnoughReplicasAfterAppend;
    }

    /// <summary>
    /// Appends batches restored from a backup, whose offsets and leader epoch are already assigned. Errors: NOT_LEADER_OR_FOLLOWER, and
    /// OFFSET_OUT_OF_RANGE below the log end offset. Throws <see cref="IOException"/>.
    /// </summary>
    public ErrorCode AppendRestored(Memory<byte> batches, LeaderEpoch epoch) =>
        _partition.AppendAsLeader(batches, epoch, AppendOrigin.Replication, _context.WallClockMs).Error;

    /// <summary>True while this node leads this epoch and its log accepts appends.</summary>
    public bool CanAppendAs(LeaderEpoch epoch) => _partition.CanAppend && _partition.Leader?.Epoch == epoch;

    /// <summary>
    /// Appends a local state machine's batch, and returns its base offset; null if this node is not the leader of this epoch. Throws
    /// <see cref="IOException"/>, and appends nothing, if the disk fails or the ISR is too small.
    /// </summary>
    public long? AppendAsCoordinator(Memory<byte> batch, LeaderEpoch epoch)
    {
        if (_partition.Log.IsFailed)
            _partition.Faults.ReportFailure();
        if (!_partition.CanAppend || _partition.Leader is not { } leader || leader.Epoch != epoch)
            return null;
        if (!HasEnoughReplicas(leader, leader.InSync.Members.Length))
            throw new IOException(
                $"{_partition.TopicPartition} has {leader.InSync.Members.Length} in-sync replicas, fewer than min.insync.replicas."
            );
        var appended = _partition.AppendAsLeader(batch, epoch, AppendOrigin.Coordinator, _context.WallClockMs);
        return appended.Succeeded ? appended.BaseOffset : null;
    }
}

/// <summary>The result of appending a producer's batch. Offsets are -1 when nothing was appended.</summary>
/// <param name="LastOffset">The offset of the last record of the batch; acks=all waits until the high watermark has passed it.</param>
/// <param name="LogAppendTimeMs">-1 unless the topic is configured for LogAppendTime.</param>
public sealed record ProduceResult(
    ErrorCode Error,
    string? Message,
    long BaseOffset,
    long LastOffset,
    long LogAppendTimeMs,
    long LogStartOffset
)
{
    /// <summary>The epoch under which the batch was appended.</summary>
    public LeaderEpoch LeaderEpoch { get; init; } = LeaderEpoch.None;

    public IReadOnlyList<RecordError> RecordErrors { get; init; } = [];

    /// <summary>The result of a batch that must wait for an earlier one. Producers retry this error without changing their epoch.</summary>
    public static ProduceResult Deferred { get; } =
        Refused(ErrorCode.NotEnoughReplicas, "An earlier batch was just rejected, and must be retried first.");

    public static ProduceResult Refused(ErrorCode error, string? message = null) => new(error, message, -1, -1, -1, -1);
}
