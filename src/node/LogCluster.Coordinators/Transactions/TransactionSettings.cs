using LogCluster.Metadata.Configuration;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Transactions;

/// <summary>The node's settings for its transaction coordinator. Immutable.</summary>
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
    /// How long a request waits for its producer's previous transaction to complete. Its markers usually need milliseconds.
    /// </summary>
    public TimeSpan EndTimeout { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>The initial producer epoch of a new transactional id. The simulator sets it close to the maximum epoch.</summary>
    internal short FirstEpoch { get; init; }

    internal TransactionRules Rules { get; init; } = TransactionRules.Default;

    /// <summary>The rules for the state machine hosts that run the shards.</summary>
    internal HostRules HostRules { get; init; } = HostRules.Default;

    public static TransactionSettings From(NodeConfig config) =>
        new()
        {
            TimeoutMsMax = config.TransactionMaxTimeoutMs,
            IdExpirationMs = config.TransactionalIdExpirationMs,
            TimeoutCheckIntervalMs = config.TransactionAbortTimedOutTransactionCleanupIntervalMs,
            ExpiryCheckIntervalMs = config.TransactionRemoveExpiredTransactionCleanupIntervalMs,
        };
}

/// <summary>Identifies a producer in transaction requests.</summary>
public readonly record struct TransactionalProducer(string TransactionalId, long ProducerId, short ProducerEpoch);
