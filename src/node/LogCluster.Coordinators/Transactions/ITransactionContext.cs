using LogCluster.Coordinators.Shards;

namespace LogCluster.Coordinators.Transactions;

/// <summary>The node services that the transaction coordinator uses. Thread-safe.</summary>
public interface ITransactionContext : ICoordinatorContext
{
    /// <summary>The level of the feature <c>transaction.version</c> in the cluster.</summary>
    short TransactionVersion { get; }

    /// <summary>Returns whether a topic may be durable, or may route its messages to a durable topic.</summary>
    bool IsDurable(string topic) => true;

    /// <summary>Like <see cref="IsDurable"/>, but only for explicit settings, which release 0.12 also honors.</summary>
    bool IsExplicitlyDurable(string topic) => true;

    /// <summary>Called when a commit is turned into an abort, because its unflushed offsets may be lost.</summary>
    void OnOffsetsUnconfirmed(string transactionalId) { }

    /// <summary>Allocates an unused producer id; null if no controller can provide one now.</summary>
    ValueTask<long?> NextProducerIdAsync();

    /// <summary>Called on the shard's thread when a transaction's outcome has been committed to the log.</summary>
    /// <param name="duration">From its first partition until its outcome was decided.</param>
    void OnEnded(string transactionalId, TransactionResult result, TimeSpan duration, int partitionCount) { }
}

public enum TransactionResult
{
    Committed,
    Aborted,

    /// <summary>The coordinator aborted the transaction because it exceeded its timeout.</summary>
    TimedOut,
}
