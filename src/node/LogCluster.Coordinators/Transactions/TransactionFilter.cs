using LogCluster.Core.Waiting;
using LogCluster.Protocol;
using LogCluster.Rules.Patterns;

namespace LogCluster.Coordinators.Transactions;

/// <summary>The filters of a ListTransactions request. All shards may call <see cref="Matches"/> at once.</summary>
internal sealed class TransactionFilter
{
    /// <summary>The step limit for all ids of one request. Reaching it takes less than a second.</summary>
    private const long PatternStepsMax = 100_000_000;

    /// <summary>Kafka's transient states, which are valid in filters but are never stored.</summary>
    private static readonly string[] PassingStates = ["Dead", "PrepareEpochFence"];

    private readonly HashSet<TransactionState> _states = [];
    private readonly HashSet<long> _producerIds;
    private readonly long _durationMs;
    private readonly PatternMatcher? _pattern;
    private readonly bool _hasStates;

    /// <summary>
    /// Parses a request's filters. Throws <see cref="FormatException"/> if the pattern is too large or is not a valid regular expression.
    /// </summary>
    public TransactionFilter(ListTransactionsRequest request)
    {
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
        _pattern = string.IsNullOrEmpty(request.TransactionalIdPattern)
            ? null
            : new PatternMatcher(request.TransactionalIdPattern, PatternStepsMax);
    }

    /// <summary>State filters in the request that name no known state.</summary>
    public List<string> UnknownStates { get; } = [];

    /// <summary>Applies all filters except the id pattern, which is too slow to run in a shard's loop.</summary>
    public bool Matches(Transaction transaction, long wallClockMs) =>
        (!_hasStates || _states.Contains(transaction.State))
        && (_producerIds.Count == 0 || _producerIds.Contains(transaction.ProducerId))
        && (_durationMs < 0 || (transaction.StartedMs >= 0 && wallClockMs - transaction.StartedMs > _durationMs));

    /// <summary>Removes the transactions whose ids do not match the pattern. False if that takes too many steps.</summary>
    /// <param name="oneAtATime">Keeps the slow patterns of many requests from occupying all threads.</param>
    public async Task<bool> TryApplyPatternAsync(List<ListTransactionsResponse.ListedTransaction> transactions, AsyncLock oneAtATime)
    {
        if (_pattern is null)
            return true;
        using var turn = await oneAtATime.AcquireAsync();
        transactions.RemoveAll(listed => !_pattern.Matches(listed.TransactionalId));
        return !_pattern.IsOutOfSteps;
    }
}
