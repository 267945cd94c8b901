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
