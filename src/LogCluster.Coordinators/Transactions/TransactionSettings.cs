using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Transactions;

/// <summary>What the transaction coordinator takes from its node. Immutable.</summary>
public sealed record TransactionSettings
{
    public int TimeoutMsMax { get; init; } = 900_000;

    /// <summary>How long a transactional id is kept after its last use.</summary>
    public long IdExpirationMs { get; init; } = 7L * 24 * 60 * 60 * 1_000;

    public long TimeoutCheckIntervalMs { get; init; } = 10_000;

    public long ExpiryCheckIntervalMs { get; init; } = 3_600_000;

    /// <summary>How long a response waits for its records to be committed.</summary>
    public TimeSpan CommitTimeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>
    /// How long a request waits for the end of the last transaction of its producer. Its markers usually need milliseconds.
    /// </summary>
    public TimeSpan EndTimeout { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>The epoch of the first producer of a transactional id. The simulator begins near the last one.</summary>
    internal short FirstEpoch { get; init; }

    /// <summary>The level of the feature <c>transaction.version</c> in the cluster.</summary>
    public Func<short> Version { get; init; } = () => Transaction.OwnEpochVersion;

    /// <summary>A producer id that was never used before; null while no controller hands one out.</summary>
    public required Func<ValueTask<long?>> NextProducerIdAsync { get; init; }

    /// <summary>
    /// Sends the markers of a transaction whose outcome is committed, until each partition has one. Called on the thread of the shard, and
    /// again by the next coordinator; it reports to <see cref="TransactionCoordinator.OnMarkersWrittenAsync"/>.
    /// </summary>
    public required Action<PendingMarkers> SendMarkers { get; init; }

    /// <summary>Reports how each transaction ended, once that is committed. Called on the thread of the shard.</summary>
    public Action<TransactionOutcome>? Ended { get; init; }

    internal TransactionRules Rules { get; init; } = TransactionRules.Right;

    /// <summary>The rules of the hosts that run the shards.</summary>
    internal HostRules HostRules { get; init; } = HostRules.Right;

    public static TransactionSettings From(
        NodeConfig config,
        Func<short> version,
        Func<ValueTask<long?>> nextProducerIdAsync,
        Action<PendingMarkers> sendMarkers
    ) =>
        new()
        {
            TimeoutMsMax = config.Int("transaction.max.timeout.ms"),
            IdExpirationMs = config.Int("transactional.id.expiration.ms"),
            TimeoutCheckIntervalMs = config.Int("transaction.abort.timed.out.transaction.cleanup.interval.ms"),
            ExpiryCheckIntervalMs = config.Int("transaction.remove.expired.transaction.cleanup.interval.ms"),
            Version = version,
            NextProducerIdAsync = nextProducerIdAsync,
            SendMarkers = sendMarkers,
        };
}

/// <summary>A producer as it names itself in requests about its transaction.</summary>
public readonly record struct TransactionalProducer(string TransactionalId, long ProducerId, short ProducerEpoch);

/// <summary>A transaction whose outcome is committed, and whose partitions need markers.</summary>
/// <param name="Shard">The partition of <c>__transaction_state</c> that holds it.</param>
/// <param name="CoordinatorEpoch">The leader epoch of that partition. Markers of an earlier coordinator are refused.</param>
/// <param name="HasOwnEpoch">Each transaction has an epoch of its own; <paramref name="Producer"/> has that of the markers.</param>
public sealed record PendingMarkers(
    int Shard,
    int CoordinatorEpoch,
    TransactionalProducer Producer,
    bool IsCommit,
    bool HasOwnEpoch,
    ImmutableSortedSet<TopicPartition> Partitions
)
{
    /// <summary>
    /// The offset after the record with the outcome. With older clients only this tells the transaction from the next one, which has the
    /// same epoch.
    /// </summary>
    public required long DecisionEndOffset { get; init; }
}

/// <summary>How a transaction ended.</summary>
/// <param name="Duration">From its first partition until its outcome was decided.</param>
public readonly record struct TransactionOutcome(string TransactionalId, TransactionResult Result, TimeSpan Duration, int PartitionCount);

public enum TransactionResult
{
    Committed,
    Aborted,

    /// <summary>The coordinator aborted it, because its producer did not end it in time.</summary>
    TimedOut,
}

/// <summary>
/// The rules behind the promises of the transaction coordinator, each a pure function. Production uses this class alone. The simulator
/// replaces single rules with wrong ones, to prove that its checks notice.
/// </summary>
#pragma warning disable CA1852 // The simulator's mistakes derive from it.
internal class TransactionRules
#pragma warning restore CA1852
{
    public static readonly TransactionRules Right = new();

    /// <summary>A producer with another epoch has been fenced, or belongs to an earlier transaction.</summary>
    public virtual bool IsCurrent(short epoch, short current) => epoch == current;

    /// <summary>A producer with its last epoch needs another id, because one more epoch remains only to fence it.</summary>
    public virtual bool IsExhausted(short epoch) => epoch >= Transaction.EpochMax;

    /// <summary>A new coordinator cannot know which partitions have their markers already, so it sends all of them again.</summary>
    public virtual bool MustSendAgain(Transaction transaction) => transaction.IsEnding;

    /// <summary>The next transaction of a producer begins when every partition has the marker of the last one.</summary>
    public virtual bool MayBegin(Transaction last) => !last.IsEnding;

    /// <summary>A transaction is complete when no partition waits for its marker.</summary>
    public virtual bool IsComplete(int unmarkedCount) => unmarkedCount == 0;

    /// <summary>A repeated EndTxn gets the answer to the first one only if it asks for the same outcome.</summary>
    public virtual bool IsSameOutcome(bool isCommit, bool wasCommit) => isCommit == wasCommit;

    /// <summary>The epoch of the markers, and of the next transaction: above that of every record of this one.</summary>
    public virtual short EpochAfter(short epoch) => (short)Math.Min(epoch + 1, short.MaxValue);

    /// <summary>
    /// A transaction that begins in the future did so before a clock was set back. It must not stay open until that time.
    /// </summary>
    public virtual bool HasTimedOut(Transaction transaction, long nowMs) => Math.Abs(nowMs - transaction.StartedMs) > transaction.TimeoutMs;
}
