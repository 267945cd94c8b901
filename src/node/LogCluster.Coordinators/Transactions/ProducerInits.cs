using LogCluster.Core;

namespace LogCluster.Coordinators.Transactions;

/// <summary>
/// The InitProducerId rules for an existing transactional id. A producer that supplies its id and epoch is resuming after an error
/// (KIP-360).
/// </summary>
internal static class ProducerInits
{
    /// <summary>Validates the producer id and epoch in the request. Only the latest producer may resume.</summary>
    public static ErrorCode Check(Transaction current, ProducerInit init) =>
        init.Known is not { } known || Names(current, known) || IsRetry(current, init) ? ErrorCode.None : ErrorCode.ProducerFenced;

    /// <summary>
    /// Returns whether the producer is retrying with its previous epoch after a lost response. A newer producer would have cleared that
    /// epoch.
    /// </summary>
    public static bool IsRetry(Transaction current, ProducerInit init)
    {
        if (
            init.Known is not { } known
            || known.ProducerEpoch != current.ReplacedEpoch
            || Names(current, known)
            || current.State == TransactionState.Ongoing
        )
            return false;
        return known.ProducerId == current.ProducerId
            || (known.ProducerId == current.PreviousProducerId && known.ProducerEpoch >= Transaction.EpochMax);
    }

    private static bool Names(Transaction current, (long ProducerId, short ProducerEpoch) known) =>
        known == (current.ProducerId, current.ProducerEpoch);

    /// <summary>Returns the Empty state with a bumped epoch, or with epoch 0 of a new producer id.</summary>
    public static Transaction Next(Transaction current, ProducerInit init, long? freshProducerId, long wallClockMs) =>
        Same(current, init.TimeoutMs, wallClockMs) with
        {
            ReplacedEpoch = init.Known?.ProducerEpoch ?? Transaction.NoEpoch,
            ProducerId = freshProducerId ?? current.ProducerId,
            PreviousProducerId = current.ProducerId,
            ProducerEpoch = freshProducerId is null ? (short)(current.ProducerEpoch + 1) : (short)0,
        };

    /// <summary>Returns the Empty state with an unchanged epoch, for a producer that has not received that epoch yet.</summary>
    public static Transaction Same(Transaction current, int timeoutMs, long wallClockMs) =>
        current with
        {
            State = TransactionState.Empty,
            TimeoutMs = timeoutMs,
            StartedMs = -1,
            Exemption = FlushExemption.None,
            UpdatedMs = wallClockMs,
        };
}

/// <summary>A request for a producer id and epoch.</summary>
/// <param name="Known">The producer id and epoch that the client has; null for a new client.</param>
/// <param name="FreshProducerId">An unused producer id, supplied when the command is rerun after requesting one.</param>
internal sealed record ProducerInit(
    string TransactionalId,
    int TimeoutMs,
    (long ProducerId, short ProducerEpoch)? Known,
    long? FreshProducerId
);

/// <summary>The producer id and epoch granted to a client, or an error code.</summary>
internal readonly record struct ProducerGrant(ErrorCode Error, long ProducerId, short ProducerEpoch)
{
    /// <summary>The result with which a command requests to be rerun with an unused producer id.</summary>
    public static ProducerGrant NeedsProducerId { get; } = new(ErrorCode.UnknownProducerId, Transaction.NoProducerId, Transaction.NoEpoch);

    public static ProducerGrant Rejected(ErrorCode error) => new(error, Transaction.NoProducerId, Transaction.NoEpoch);

    public static ProducerGrant OfNext(Transaction transaction) =>
        new(ErrorCode.None, transaction.NextProducer.ProducerId, transaction.NextProducer.ProducerEpoch);
}
