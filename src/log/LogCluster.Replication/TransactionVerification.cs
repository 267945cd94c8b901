using System.Collections.Concurrent;
using System.Runtime.InteropServices;
using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Storage;
using LogCluster.Storage.Producers;

namespace LogCluster.Replication;

/// <summary>
/// Decides which transactional batches and markers a log accepts (KIP-890). The coordinator must verify each transaction that is new to the
/// log. A transaction unknown to the coordinator would hang and block read_committed consumers. Thread-safe, but a result is valid only
/// while the caller prevents other appends.
/// </summary>
public sealed class TransactionVerification(PartitionLog log)
{
    /// <summary>
    /// The maximum number of expected retries to track, which exceeds the number that can be in flight. A producer that never retries leaks
    /// its entry.
    /// </summary>
    private const int AwaitedMax = 1_000;

    /// <summary>The temporarily rejected first batch of each transaction, by producer id.</summary>
    private readonly ConcurrentDictionary<long, (short Epoch, int BaseSequence)> _awaited = new();

    /// <summary>
    /// Begins the verification of a transaction's first batch. Null when this transaction is open in the log already. Otherwise the caller
    /// asks the coordinator, and then passes the guard to <see cref="Verify"/>.
    /// </summary>
    public VerificationGuard? StartVerification(long producerId, short producerEpoch)
    {
        var known = log.FindProducer(producerId);
        return IsOpen(known, producerEpoch) ? null : GuardOf(known);
    }

    /// <summary>
    /// Records that the producer will retry the first batch of a transaction. A log accepts any sequence from an unknown producer, so later
    /// batches must be rejected until the retry arrives.
    /// </summary>
    public void ExpectRetry(long producerId, short producerEpoch, int baseSequence)
    {
        if (_awaited.Count >= AwaitedMax)
            _awaited.Clear();
        _awaited.AddOrUpdate(producerId, (producerEpoch, baseSequence), (_, former) =>
            former.Epoch == producerEpoch && former.BaseSequence < baseSequence ? former : (producerEpoch, baseSequence)
        );
    }

    /// <summary>
    /// Checks whether a transactional batch may be appended. Returns INVALID_PRODUCER_EPOCH for a stale producer epoch, and
    /// OUT_OF_ORDER_SEQUENCE_NUMBER while an earlier batch is expected. Returns INVALID_TXN_STATE if the transaction is neither open nor
    /// verified, or ended after verification.
    /// </summary>
    /// <param name="baseSequence">0 for a batch without sequence numbers.</param>
    public ErrorCode Verify(long producerId, short producerEpoch, VerificationGuard? verified, int baseSequence = 0)
    {
        var known = log.FindProducer(producerId);
        if (known is not null && producerEpoch < known.Epoch)
            return ErrorCode.InvalidProducerEpoch;
        if (IsOpen(known, producerEpoch))
            return ErrorCode.None;
        if (verified != GuardOf(known))
            return ErrorCode.InvalidTxnState;
        if (
            known is null
            && _awaited.TryGetValue(producerId, out var awaited)
            && awaited.Epoch == producerEpoch
            && awaited.BaseSequence < baseSequence
        )
            return ErrorCode.OutOfOrderSequenceNumber;
        _awaited.TryRemove(producerId, out _);
        return ErrorCode.None;
    }

    /// <summary>
    /// Checks whether a transaction marker may be appended. If each transaction has its own producer epoch, a late marker cannot end the
    /// next transaction, and a repeated marker returns DUPLICATE_SEQUENCE_NUMBER.
    /// </summary>
    public ErrorCode VerifyMarker(TransactionMarker marker)
    {
        var known = log.FindProducer(marker.ProducerId);
        if (marker.ProducerEpoch < (known?.Epoch ?? -1))
            return ErrorCode.InvalidProducerEpoch;
        if (IsDeposed(marker.ProducerId, marker.End.CoordinatorEpoch))
            return ErrorCode.TransactionCoordinatorFenced;
        if (known is null || !marker.HasOwnEpoch || marker.ProducerEpoch > known.Epoch)
            return ErrorCode.None;
        return known.TransactionFirstOffset is null ? ErrorCode.DuplicateSequenceNumber : ErrorCode.InvalidProducerEpoch;
    }

    /// <summary>Returns whether a newer coordinator has written a marker for a producer.</summary>
    public bool IsDeposed(long producerId, int coordinatorEpoch) =>
        coordinatorEpoch < (log.FindProducer(producerId)?.CoordinatorEpoch ?? -1);

    /// <summary>Returns a marker that aborts a producer's open transaction, and changes no epoch; null if there is none.</summary>
    public TransactionMarker? AbortMarkerOf(long producerId) =>
        log.FindProducer(producerId) is { TransactionFirstOffset: not null } open
            ? new(producerId, open.Epoch, new(IsCommit: false, Math.Max(open.CoordinatorEpoch, 0)), HasOwnEpoch: false)
            : null;

    private static VerificationGuard GuardOf(ProducerState? known) => new(known?.EndedTransactionCount ?? 0);

    private static bool IsOpen(ProducerState? known, short producerEpoch) =>
        known?.TransactionFirstOffset is not null && known.Epoch == producerEpoch;
}

/// <summary>
/// Detects that a producer's transaction ended during verification with the coordinator. This prevents a late batch from reopening the
/// transaction.
/// </summary>
public readonly record struct VerificationGuard(int EndedTransactionCount);

/// <summary>The end of a transaction in one partition, as the coordinator sends it (WriteTxnMarkers).</summary>
/// <param name="HasOwnEpoch">Each transaction has an epoch of its own, and the marker has the next one (KIP-890).</param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct TransactionMarker(long ProducerId, short ProducerEpoch, EndTransactionMarker End, bool HasOwnEpoch)
{
    /// <summary>The start time of the transaction; -1 if the sender does not name it. It is not stored.</summary>
    public long StartedMs { get; init; } = -1;
}
