using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Transactions;

/// <summary>Creates the responses of DescribeTransactions and ListTransactions (KIP-664).</summary>
internal static class TransactionDescriptions
{
    public static DescribeTransactionsResponse.DescribedTransaction Described(string id, TransactionEntry? entry)
    {
        if (entry is null)
            return Rejected(id, ErrorCode.TransactionalIdNotFound);
        var transaction = entry.Transaction;
        var partitions = transaction.IsEnding ? entry.Unmarked : transaction.Partitions.AsEnumerable();
        return new DescribeTransactionsResponse.DescribedTransaction
        {
            TransactionalId = id,
            TransactionState = transaction.State.ToString(),
            TransactionTimeoutMs = transaction.TimeoutMs,
            TransactionStartTimeMs = transaction.StartedMs,
            ProducerId = transaction.ProducerId,
            ProducerEpoch = transaction.ProducerEpoch,
            Topics = partitions
                .ByTopic()
                .ConvertAll(one => new DescribeTransactionsResponse.TopicData { Topic = one.Topic, Partitions = one.Indexes }),
        };
    }

    public static DescribeTransactionsResponse.DescribedTransaction Rejected(string id, ErrorCode error) =>
        new() { TransactionalId = id, ErrorCode = error };

    public static ListTransactionsResponse.ListedTransaction Listed(Transaction transaction) =>
        new()
        {
            TransactionalId = transaction.Id,
            ProducerId = transaction.ProducerId,
            TransactionState = transaction.State.ToString(),
        };
}

/// <summary>The number of transactional ids in each state, and the age of the oldest open transaction.</summary>
public sealed record TransactionStats(IReadOnlyDictionary<string, long> States, TimeSpan OldestDuration)
{
    internal static TransactionStats Of(IEnumerable<Transaction> transactions, long wallClockMs)
    {
        var states = Enum.GetNames<TransactionState>().ToDictionary(name => name, _ => 0L, StringComparer.Ordinal);
        var oldestMs = wallClockMs;
        foreach (var transaction in transactions)
        {
            states[transaction.State.ToString()]++;
            if (transaction.State == TransactionState.Ongoing || transaction.IsEnding)
                oldestMs = Math.Min(oldestMs, transaction.StartedMs);
        }

        return new TransactionStats(states, TimeSpan.FromMilliseconds(wallClockMs - oldestMs));
    }

    internal TransactionStats With(TransactionStats other) =>
        new(
            States.ToDictionary(state => state.Key, state => state.Value + other.States[state.Key], StringComparer.Ordinal),
            OldestDuration > other.OldestDuration ? OldestDuration : other.OldestDuration
        );
}
