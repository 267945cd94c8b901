using LogCluster.Coordinators.Shards;

namespace LogCluster.Coordinators.Transactions;

/// <summary>The node, as its transaction coordinator sees it. Thread-safe.</summary>
public interface ITransactionContext : ICoordinatorContext
{
    /// <summary>The level of the feature <c>transaction.version</c> in the cluster.</summary>
    short TransactionVersion { get; }

    /// <summary>A producer id that was never used before; null while no controller hands one out.</summary>
    ValueTask<long?> NextProducerIdAsync();

    /// <summary>The outcome of a transaction is committed. Called on the thread of the shard.</summary>
    /// <param name="duration">From its first partition until its outcome was decided.</param>
    void OnEnded(string transactionalId, TransactionResult result, TimeSpan duration, int partitionCount) { }
}

public enum TransactionResult
{
    Committed,
    Aborted,

    /// <summary>The coordinator aborted it, because its producer did not end it in time.</summary>
    TimedOut,
}
