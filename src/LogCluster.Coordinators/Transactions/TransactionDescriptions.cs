using System.Text.RegularExpressions;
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
            Topics = [.. partitions.GroupBy(partition => partition.Topic, StringComparer.Ordinal)
                .Select(topic => new DescribeTransactionsResponse.TopicData { Topic = topic.Key, Partitions = [.. topic.Select(partition => partition.Partition)] })],
        };
    }

    public static DescribeTransactionsResponse.DescribedTransaction Rejected(string id, ErrorCode error) => new() { TransactionalId = id, ErrorCode = error };

    public static ListTransactionsResponse.ListedTransaction Listed(Transaction transaction) =>
        new() { TransactionalId = transaction.Id, ProducerId = transaction.ProducerId, TransactionState = transaction.State.ToString() };
}

/// <summary>Transactional ids by the state of their transaction, and how long the oldest open transaction has been open.</summary>
public sealed record TransactionFigures(IReadOnlyDictionary<string, long> States, TimeSpan OldestDuration)
{
    internal static TransactionFigures Of(IEnumerable<Transaction> transactions, long nowMs)
    {
        var states = Enum.GetNames<TransactionState>().ToDictionary(name => name, _ => 0L, StringComparer.Ordinal);
        var oldestMs = nowMs;
        foreach (var transaction in transactions)
        {
            states[transaction.State.ToString()]++;
            if (transaction.State == TransactionState.Ongoing || transaction.IsEnding)
                oldestMs = Math.Min(oldestMs, transaction.StartedMs);
        }

        return new TransactionFigures(states, TimeSpan.FromMilliseconds(nowMs - oldestMs));
    }

    internal TransactionFigures With(TransactionFigures other) => new(
        States.ToDictionary(state => state.Key, state => state.Value + other.States[state.Key], StringComparer.Ordinal),
        OldestDuration > other.OldestDuration ? OldestDuration : other.OldestDuration);
}

/// <summary>The filters of a ListTransactions request. Immutable.</summary>
internal sealed class TransactionFilter
{
    /// <summary>As in Kafka, without what needs backtracking.</summary>
    private const RegexOptions PatternOptions = RegexOptions.NonBacktracking | RegexOptions.CultureInvariant;

    /// <summary>A long expression with deep nesting needs hundreds of megabytes.</summary>
    private const int PatternLengthMax = 1_000;

    /// <summary>For all ids together. A short expression can take a millisecond for each character.</summary>
    private static readonly TimeSpan PatternTimeout = TimeSpan.FromSeconds(1);

    /// <summary>Kafka's states that no record has.</summary>
    private static readonly string[] PassingStates = ["Dead", "PrepareEpochFence"];

    private readonly HashSet<TransactionState> _states = [];
    private readonly HashSet<long> _producerIds;
    private readonly long _durationMs;
    private readonly Regex? _pattern;
    private readonly bool _hasStates;

    /// <summary>Throws <see cref="ArgumentException"/> when the pattern is too long or no regular expression.</summary>
    public TransactionFilter(ListTransactionsRequest request)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(request.TransactionalIdPattern?.Length ?? 0, PatternLengthMax, nameof(request));
        foreach (var name in request.StateFilters.Distinct(StringComparer.Ordinal))
        {
            if (Enum.GetNames<TransactionState>().Contains(name, StringComparer.Ordinal))
                _states.Add(Enum.Parse<TransactionState>(name));
            else if (!PassingStates.Contains(name, StringComparer.Ordinal))
                UnknownStates.Add(name);
        }

        _hasStates = request.StateFilters.Count > 0;
        _producerIds = [.. request.ProducerIdFilters];
        _durationMs = request.DurationFilter;
        _pattern = string.IsNullOrEmpty(request.TransactionalIdPattern) ? null : new Regex($@"\A(?:{request.TransactionalIdPattern})\z", PatternOptions, PatternTimeout);
    }

    /// <summary>Names in the request that are no states.</summary>
    public List<string> UnknownStates { get; } = [];

    /// <summary>All filters but the pattern, which is too slow for the loop of a shard.</summary>
    public bool Matches(Transaction transaction, long nowMs) =>
        (!_hasStates || _states.Contains(transaction.State))
        && (_producerIds.Count == 0 || _producerIds.Contains(transaction.ProducerId))
        && (_durationMs < 0 || (transaction.StartedMs >= 0 && nowMs - transaction.StartedMs > _durationMs));

    /// <summary>Removes the transactions whose ids do not match the pattern. False if that takes too long.</summary>
    public bool TryApplyPattern(List<ListTransactionsResponse.ListedTransaction> transactions, TimeProvider time)
    {
        if (_pattern is null)
            return true;
        var startedAt = time.GetTimestamp();
        try
        {
            transactions.RemoveAll(listed => time.GetElapsedTime(startedAt) > PatternTimeout ? throw new RegexMatchTimeoutException() : !_pattern.IsMatch(listed.TransactionalId));
            return true;
        }
        catch (RegexMatchTimeoutException)
        {
            return false;
        }
    }
}
