using LogCluster.Core;

namespace LogCluster.Coordinators.Transactions;

/// <summary>
/// An EndTxn request and its state transition. From version 5, each transaction has its own epoch (KIP-890), so the coordinator recognizes
/// retries, and a late request cannot end the next transaction. Such producers may also abort before adding a partition.
/// </summary>
/// <param name="HasOwnEpoch">The producer gets another epoch for its next transaction.</param>
/// <param name="FreshProducerId">An unused producer id, supplied when the command is rerun after requesting one.</param>
internal sealed record EndTxnCommand(TransactionalProducer Producer, bool IsCommit, bool HasOwnEpoch, long? FreshProducerId)
{
    /// <summary>
    /// Validates the request against the current transaction. On success, <c>MustWrite</c> is false if the outcome is already decided.
    /// </summary>
    public (ErrorCode Error, bool MustWrite) Decide(Transaction current, TransactionRules rules)
    {
        // The producer has begun its next transaction, before each partition has the marker of the last one.
        if (HasOwnEpoch && current.IsEnding && current.NextProducer == (Producer.ProducerId, Producer.ProducerEpoch))
            return (ErrorCode.ConcurrentTransactions, false);
        var isRetry = HasOwnEpoch && IsRetry(current, Producer);
        if (current.ProducerId != Producer.ProducerId && !isRetry)
            return (ErrorCode.InvalidProducerIdMapping, false);
        if (!isRetry && !rules.IsCurrent(Producer.ProducerEpoch, current.ProducerEpoch))
            return (ErrorCode.ProducerFenced, false);
        if (current.State == TransactionState.Ongoing)
            return (ErrorCode.None, true);
        if (HasOwnEpoch && !isRetry)
            return IsCommit ? (ErrorCode.InvalidTxnState, false) : (ErrorCode.None, true);
        if (current.State != TransactionState.Empty && rules.IsSameOutcome(IsCommit, current.IsCommitting))
            return (ErrorCode.None, false);
        // This commit is no retry: the coordinator has aborted its transaction. Streams recovers only from being fenced (KAFKA-20785).
        return (isRetry && IsCommit ? ErrorCode.ProducerFenced : ErrorCode.InvalidTxnState, false);
    }

    /// <summary>
    /// Returns whether the request is a retry: the producer ended its transaction, but missed the response with its next epoch.
    /// </summary>
    private static bool IsRetry(Transaction current, TransactionalProducer producer)
    {
        // Without per-transaction epochs, the next epoch may belong to this producer's successor, so it does not indicate a retry.
        if (current.ClientVersion < Transaction.OwnEpochVersion)
            return false;
        if (
            current.State is TransactionState.Ongoing or TransactionState.Empty
            || current.NextProducer.ProducerEpoch > Transaction.EpochMax
        )
            return false;
        return current.ProducerId == producer.ProducerId
            ? current.ProducerEpoch == producer.ProducerEpoch + 1
                || (producer.ProducerEpoch >= 0 && current.ReplacedEpoch == producer.ProducerEpoch)
            : current.PreviousProducerId == producer.ProducerId
                && producer.ProducerEpoch == Transaction.EpochMax
                && current.ProducerEpoch == 0;
    }

    /// <summary>
    /// Returns the transaction in its PrepareCommit or PrepareAbort state, or already completed if no partition requires a marker.
    /// </summary>
    public Transaction Next(Transaction current, TransactionRules rules, long wallClockMs)
    {
        Invariant.Check(!HasOwnEpoch || !rules.IsExhausted(current.ProducerEpoch) || FreshProducerId is not null);
        var isOngoing = current.State == TransactionState.Ongoing;
        var next = current.To(IsCommit ? TransactionState.PrepareCommit : TransactionState.PrepareAbort, wallClockMs) with
        {
            ProducerEpoch = HasOwnEpoch ? rules.EpochAfter(current.ProducerEpoch) : current.ProducerEpoch,
            NextProducerId = HasOwnEpoch && rules.IsExhausted(current.ProducerEpoch) ? FreshProducerId!.Value : Transaction.NoProducerId,
            StartedMs = isOngoing ? current.StartedMs : wallClockMs,
            ClientVersion = HasOwnEpoch ? Transaction.OwnEpochVersion : (short)0,
            Exemption = FlushExemption.None,
        };
        return next.Partitions.IsEmpty ? next.Completed(wallClockMs) : next;
    }
}
