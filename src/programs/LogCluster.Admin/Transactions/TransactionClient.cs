using LogCluster.Admin.Connections;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Topics;
using LogCluster.Protocol;

namespace LogCluster.Admin.Transactions;

/// <summary>Lists, describes and aborts transactions.</summary>
public sealed class TransactionClient(Cluster cluster, OffsetClient offsetClient, CommitClient commitClient, GroupClient groupClient)
{
    private const short DurationFilterVersion = 1;

    /// <summary>
    /// Describes transactions in the order of their ids. Asks every broker, because each knows only its own. Omits those of brokers that do
    /// not respond, and notes the gap.
    /// </summary>
    /// <param name="isWanted">Selects transactional ids.</param>
    /// <param name="openFor">Only transactions that have been open for that long; null for all.</param>
    public async Task<IReadOnlyList<TransactionInfo>> DescribeManyAsync(Predicate<string>? isWanted = null, TimeSpan? openFor = null)
    {
        var listing = new CoordinatorListing(cluster, CoordinatorKind.Transaction) { NotesLeaderless = isWanted is null };
        var transactions = await listing.ListAsync<TransactionInfo>(
            async (connection, coordinator) =>
            {
                var (ids, partitions) = await ListAsync(connection, coordinator, openFor);
                return new([.. await DescribeAsync(connection, coordinator, isWanted is null ? ids : ids.FindAll(isWanted))], partitions);
            }
        );
        return
        [
            .. transactions
                .DistinctBy(transaction => transaction.Id, StringComparer.Ordinal)
                .Where(transaction => openFor is null || transaction.OpenSeconds >= openFor.Value.TotalSeconds)
                .OrderBy(transaction => transaction.Id, StringComparer.Ordinal),
        ];
    }

    /// <summary>
    /// Returns the state of a transactional id. Throws <see cref="AdminException"/> when the transactional id does not exist, or has no
    /// coordinator that could know it.
    /// </summary>
    public async Task<TransactionInfo> DescribeAsync(string id)
    {
        var found = await DescribeManyAsync(other => other == id);
        if (found.Count == 0 && await cluster.Coordinators.FindLostAsync(CoordinatorKind.Transaction, id) is { HasLeader: false } lost)
            throw new AdminException($"Transaction {id} has no coordinator: {lost}.");
        if (found.Count == 0)
            ErrorCode.TransactionalIdNotFound.ThrowIfError($"Transaction {id}");
        return found[0];
    }

    private async Task<BrokerListing<string>> ListAsync(BrokerConnection connection, NodeId coordinator, TimeSpan? openFor)
    {
        var request = new ListTransactionsRequest
        {
            StateFilters = openFor is null ? [] : [.. TransactionInfo.OpenStates],
            WantsPartitions = true,
        };
        if (openFor > TimeSpan.Zero && connection.Negotiate(ApiKey.ListTransactions) >= DurationFilterVersion)
            request.DurationFilter = (long)openFor.Value.TotalMilliseconds;
        var delay = new RetryDelay(cluster.Time, cluster.Timeout);
        while (true)
        {
            using var response = await connection.SendAsync(request);
            if (response.Body.ErrorCode == ErrorCode.CoordinatorLoadInProgress && !delay.IsOver)
            {
                await delay.WaitAsync();
                continue;
            }

            response.Body.ErrorCode.ThrowIfError($"Transactions of broker {coordinator}");
            return new(
                response.Body.TransactionStates.ConvertAll(transaction => transaction.TransactionalId),
                response.Body.ListedPartitions
            );
        }
    }

    private async Task<IReadOnlyList<TransactionInfo>> DescribeAsync(BrokerConnection connection, NodeId coordinator, List<string> ids)
    {
        if (ids.Count == 0)
            return [];
        using var response = await connection.SendAsync(new DescribeTransactionsRequest { TransactionalIds = ids });
        // An id may have expired since it was listed. Any other error would hide an existing transaction.
        var existing = response.Body.TransactionStates.FindAll(described => described.ErrorCode != ErrorCode.TransactionalIdNotFound);
        existing.ForEach(described => described.ErrorCode.ThrowIfError($"Transactions of broker {coordinator}"));
        return existing.ConvertAll(described => From(described, coordinator));
    }

    private TransactionInfo From(DescribeTransactionsResponse.DescribedTransaction described, NodeId coordinator) =>
        new(
            described.TransactionalId,
            described.TransactionState,
            described.ProducerId,
            described.ProducerEpoch,
            described.TransactionTimeoutMs,
            described.TransactionStartTimeMs,
            coordinator,
            [
                .. described
                    .Topics.SelectMany(topic => topic.Partitions.Select(partition => new TopicPartition(topic.Topic, partition)))
                    .Order(),
            ]
        )
        {
            OpenSeconds = TransactionInfo.OpenStates.Contains(described.TransactionState, StringComparer.Ordinal)
                ? Age.SecondsSince(described.TransactionStartTimeMs, cluster.Time)
                : null,
        };

    /// <summary>
    /// Aborts an open transaction by initializing a new producer for its transactional id, which fences the current producer.
    /// </summary>
    internal async Task AbortAsync(TransactionInfo transaction)
    {
        var delay = new RetryDelay(cluster.Time, cluster.Timeout);
        while (true)
        {
            var (error, _) = await cluster.Coordinators.CallAsync<object>(CoordinatorKind.Transaction, transaction.Id, async coordinator =>
            {
                using var response = await coordinator.SendAsync(
                    new InitProducerIdRequest
                    {
                        TransactionalId = transaction.Id,
                        TransactionTimeoutMs = transaction.TimeoutMs,
                        ProducerId = -1,
                        ProducerEpoch = -1,
                    }
                );
                return (response.Body.ErrorCode, null);
            });
            // The coordinator has begun to abort it, and some partitions have no marker yet.
            if (error == ErrorCode.ConcurrentTransactions && !delay.IsOver)
            {
                await delay.WaitAsync();
                continue;
            }

            error.ThrowIfError($"Transaction {transaction.Id}");
            return;
        }
    }

    /// <summary>
    /// Returns the number of records in each partition that read_committed consumers cannot read yet: those from the last stable offset on.
    /// They include records outside of the transaction. Omits internal topics, which have no such consumers.
    /// </summary>
    public async Task<SortedDictionary<TopicPartition, WaitingRecords>> FindWaitingAsync(IEnumerable<TopicPartition> partitions)
    {
        var wanted = partitions.ToHashSet();
        var metadata = await cluster.DescribeAsync(wanted.Select(partition => partition.Topic).Distinct(StringComparer.Ordinal));
        var places = metadata
            .Topics.Values.Where(topic => !topic.IsInternal)
            .SelectMany(topic => topic.Places)
            .Where(place => wanted.Contains(place.Id))
            .ToList();
        var stable = await offsetClient.FindKnownAsync(places, OffsetClient.Latest, isCommittedOnly: true);
        var ends = await offsetClient.FindKnownAsync(places.Where(place => stable.ContainsKey(place.Id)), OffsetClient.Latest);
        return new(
            ends.ToDictionary(end => end.Key, end => new WaitingRecords(stable[end.Key].Offset, end.Value.Offset - stable[end.Key].Offset))
        );
    }

    /// <summary>Finds the groups that have read a partition up to its last stable offset, and wait there for the next records.</summary>
    public async Task<SortedDictionary<TopicPartition, List<string>>> FindWaitingGroupsAsync(
        IReadOnlyDictionary<TopicPartition, WaitingRecords> waiting
    )
    {
        var found = new SortedDictionary<TopicPartition, List<string>>();
        if (waiting.Values.All(records => records.Count == 0))
            return found;
        var names = (await groupClient.ListAsync()).Where(group => group.Type != "share").Select(group => group.Group).ToList();
        var commits = await commitClient.FetchManyAsync(names);
        foreach (var group in names)
        {
            foreach (var (partition, committed) in commits[group])
            {
                if (!waiting.TryGetValue(partition, out var records) || records.Count == 0 || committed.Offset != records.LastStableOffset)
                    continue;
                if (!found.TryGetValue(partition, out var groups))
                    found[partition] = groups = [];
                groups.Add(group);
            }
        }

        return found;
    }
}

/// <summary>A transactional id with its producer and its current or last transaction, as its coordinator describes it.</summary>
/// <param name="StartedMs">-1 before the first transaction.</param>
/// <param name="Partitions">While the transaction ends, only partitions without a marker.</param>
public sealed record TransactionInfo(
    string Id,
    string State,
    long ProducerId,
    short ProducerEpoch,
    int TimeoutMs,
    long StartedMs,
    NodeId Coordinator,
    IReadOnlyList<TopicPartition> Partitions
)
{
    public const string Ongoing = "Ongoing";

    /// <summary>States in which read_committed consumers wait for the end of the transaction.</summary>
    public static readonly string[] OpenStates = [Ongoing, "PrepareCommit", "PrepareAbort"];

    /// <summary>How long the transaction has been open; null if none is.</summary>
    public double? OpenSeconds { get; init; }
}

/// <summary>The records of a partition that read_committed consumers cannot read until a transaction ends.</summary>
public readonly record struct WaitingRecords(long LastStableOffset, long Count);

internal static class Age
{
    /// <summary>Returns the age of a timestamp, which is never negative although clocks differ; null for -1.</summary>
    public static double? SecondsSince(long timestampMs, TimeProvider time) =>
        timestampMs < 0 ? null : Math.Max(0, time.WallClockMs() - timestampMs) / 1000.0;
}
