using System.Collections.Concurrent;
using System.Runtime.InteropServices;
using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Storage;
using LogCluster.Storage.Producers;

namespace LogCluster.Replication;

/// <summary>
/// Decides which parts of transactions a log accepts (KIP-890). Where the log does not know a transaction yet, its coordinator has to
/// verify it first. A transaction that the coordinator does not know would never end, and read_committed consumers would wait behind it.
/// Thread-safe, but a response only holds as long as the caller keeps others from appending.
/// </summary>
public sealed class TransactionVerification(PartitionLog log)
{
    /// <summary>
    /// The most first batches that are remembered, which is more than can be on their way. A producer that never returns leaves an entry.
    /// </summary>
    private const int AwaitedMax = 1_000;

    /// <summary>The first batches that were refused for the moment, by producer id.</summary>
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
    /// The producer sends this first batch of a transaction again. A log without an earlier batch of the producer would take any sequence,
    /// so later batches must not begin the transaction meanwhile.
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
    /// Whether the log accepts a part of this transaction. INVALID_PRODUCER_EPOCH after a newer transaction of the producer,
    /// INVALID_TXN_STATE when the transaction is neither open nor verified, or ended after it was verified. OUT_OF_ORDER_SEQUENCE_NUMBER
    /// while it has to begin with an earlier batch.
    /// </summary>
    /// <param name="baseSequence">0 for a part without sequences.</param>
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
    /// Whether the log accepts the marker. Where each transaction has an epoch of its own, a late marker cannot end the next transaction,
    /// and the log recognises a marker that it has already: DUPLICATE_SEQUENCE_NUMBER.
    /// </summary>
    public ErrorCode VerifyMarker(TransactionMarker marker)
    {
        var known = log.FindProducer(marker.ProducerId);
        if (marker.ProducerEpoch < (known?.Epoch ?? -1))
            return ErrorCode.InvalidProducerEpoch;
        if (marker.End.CoordinatorEpoch < (known?.CoordinatorEpoch ?? -1))
            return ErrorCode.TransactionCoordinatorFenced;
        if (known is null || !marker.HasOwnEpoch || marker.ProducerEpoch > known.Epoch)
            return ErrorCode.None;
        return known.TransactionFirstOffset is null ? ErrorCode.DuplicateSequenceNumber : ErrorCode.InvalidProducerEpoch;
    }

    private static VerificationGuard GuardOf(ProducerState? known) => new(known?.EndedTransactionCount ?? 0);

    private static bool IsOpen(ProducerState? known, short producerEpoch) =>
        known?.TransactionFirstOffset is not null && known.Epoch == producerEpoch;
}

/// <summary>
/// Notices if a transaction of the producer ended in a log while its coordinator was asked. Without it a late batch would begin the
/// transaction again, after its end.
/// </summary>
public readonly record struct VerificationGuard(int EndedTransactionCount);

/// <summary>The end of a transaction in one partition, as the coordinator sends it (WriteTxnMarkers).</summary>
/// <param name="HasOwnEpoch">Each transaction has an epoch of its own, and the marker has the next one (KIP-890).</param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct TransactionMarker(long ProducerId, short ProducerEpoch, EndTransactionMarker End, bool HasOwnEpoch);
