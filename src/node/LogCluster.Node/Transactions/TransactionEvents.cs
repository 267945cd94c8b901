using LogCluster.Core;
using LogCluster.Node.Logging;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Transactions;

/// <summary>The log messages of the transaction coordinator.</summary>
public static partial class TransactionEvents
{
    [LoggerMessage(
        EventId = EventIds.TransactionTimedOut,
        Level = LogLevel.Warning,
        Message = "Aborted transaction {Transaction}, because its producer did not complete it within its timeout. "
            + "It was open for {Duration} in {Count} partitions"
    )]
    public static partial void LogTransactionTimedOut(this ILogger logger, string transaction, Duration duration, int count);

    [LoggerMessage(
        EventId = EventIds.TransactionOffsetsUnconfirmed,
        Level = LogLevel.Warning,
        Message = "Aborted transaction {Transaction}, because it writes to a durable topic, and release 0.12 began it without "
            + "flushing its offsets. The application must reinitialize the producer and retry"
    )]
    public static partial void LogTransactionOffsetsUnconfirmed(this ILogger logger, string transaction);

    [LoggerMessage(
        EventId = EventIds.OrphanedOffsetsDiscarded,
        Level = LogLevel.Warning,
        Message = "Discarded the pending offsets of transaction {Transaction} in {Partition}, because a power failure lost the "
            + "transaction or its marker. The group resumes from its previously committed offsets"
    )]
    public static partial void LogOrphanedOffsetsDiscarded(this ILogger logger, string transaction, TopicPartition partition);

    [LoggerMessage(
        EventId = EventIds.TransactionsLoaded,
        Level = LogLevel.Information,
        Message = "This broker coordinates the transactions of {Partitions}. Loaded {Count} transactional ids in {Duration}"
    )]
    public static partial void LogTransactionsLoaded(this ILogger logger, PartitionList partitions, int count, Duration duration);

    [LoggerMessage(
        EventId = EventIds.TransactionsMoved,
        Level = LogLevel.Information,
        Message = "This broker no longer coordinates the transactions of {Partitions}"
    )]
    public static partial void LogTransactionsMoved(this ILogger logger, PartitionList partitions);

    [LoggerMessage(
        EventId = EventIds.TransactionTopicMissing,
        Level = LogLevel.Warning,
        Message = "Transactions are unavailable, because __transaction_state cannot be created yet: {Reason}"
    )]
    public static partial void LogTransactionTopicMissing(this ILogger logger, string reason);
}
