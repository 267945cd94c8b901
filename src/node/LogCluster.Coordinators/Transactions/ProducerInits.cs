using LogCluster.Core;

namespace LogCluster.Coordinators.Transactions;

/// <summary>
/// Rules of InitProducerId for a known transactional id. A producer that names its id and epoch wants to continue after an error (KIP-360).
/// </summary>
internal static class ProducerInits
{
    /// <summary>Checks the id and the epoch that a producer names: only the newest producer may continue.</summary>
    public static ErrorCode Check(Transaction current, ProducerInit init) =>
        init.Known is not { } known || Names(current, known) || IsRetry(current, init) ? ErrorCode.None : ErrorCode.ProducerFenced;

    /// <summary>
    /// The producer asked with this epoch before, and did not get the response. Another producer would have erased that epoch.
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

    /// <summary>The next epoch, or epoch 0 of a fresh id.</summary>
    public static Transaction Next(Transaction current, ProducerInit init, long? freshProducerId, long wallClockMs) =>
        Same(current, init.TimeoutMs, wallClockMs) with
        {
            ReplacedEpoch = init.Known?.ProducerEpoch ?? Transaction.NoEpoch,
            ProducerId = freshProducerId ?? current.ProducerId,
            PreviousProducerId = current.ProducerId,
            ProducerEpoch = freshProducerId is null ? (short)(current.ProducerEpoch + 1) : (short)0,
        };

    /// <summary>The epoch that the producer did not learn yet.</summary>
    public static Transaction Same(Transaction current, int timeoutMs, long wallClockMs) =>
        current with
        {
            State = TransactionState.Empty,
            TimeoutMs = timeoutMs,
            StartedMs = -1,
            UpdatedMs = wallClockMs,
        };
}

/// <summary>A request for a producer id and epoch.</summary>
/// <param name="Known">The producer id and epoch that the client has; null for a new client.</param>
/// <param name="FreshProducerId">Set after the command has said that it needs one.</param>
internal sealed record ProducerInit(
    string TransactionalId,
    int TimeoutMs,
    (long ProducerId, short ProducerEpoch)? Known,
    long? FreshProducerId
);

/// <summary>The producer id and epoch that a client uses from now on, or why it gets none.</summary>
internal readonly record struct ProducerGrant(ErrorCode Error, long ProducerId, short ProducerEpoch)
{
    /// <summary>The command needs a producer id that was never used, and has to run again with one.</summary>
    public static ProducerGrant NeedsProducerId { get; } = new(ErrorCode.UnknownProducerId, Transaction.NoProducerId, Transaction.NoEpoch);

    public static ProducerGrant Rejected(ErrorCode error) => new(error, Transaction.NoProducerId, Transaction.NoEpoch);

    public static ProducerGrant OfNext(Transaction transaction) =>
        new(ErrorCode.None, transaction.NextProducer.ProducerId, transaction.NextProducer.ProducerEpoch);
}
