using LogCluster.Admin.Connections;
using LogCluster.Protocol;

namespace LogCluster.Admin.Transactions;

/// <summary>Finds and aborts hanging transactions, which are open in a partition but will never be completed by a coordinator.</summary>
public sealed class HangingTransactions(Cluster cluster, TransactionClient transactionClient)
{
    /// <summary>
    /// The delay before a transaction is confirmed as hanging. A transaction that moves to another coordinator is unknown for a moment.
    /// </summary>
    private static readonly TimeSpan Confirmation = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Finds open transactions that are unknown to their coordinator or older than <paramref name="longestTimeout"/>. Throws
    /// <see cref="AdminException"/> if an unavailable coordinator might know them. Leaderless partitions are recorded as gaps.
    /// </summary>
    public async Task<IReadOnlyList<OpenTransaction>> FindHangingAsync(
        IReadOnlyCollection<TopicPartition> partitions,
        TimeSpan longestTimeout
    )
    {
        var topics = (await cluster.DescribeAsync(partitions.Select(id => id.Topic).Distinct(StringComparer.Ordinal))).Topics.Values;
        var led = partitions
            .Except(topics.SelectMany(topic => topic.Places).Where(place => place.Info.Leader == NodeId.None).Select(place => place.Id))
            .ToList();
        cluster.Gaps.HasLeaderless |= led.Count < partitions.Count;
        var suspects = await FindSuspectsAsync(led, longestTimeout);
        if (suspects.Count == 0)
            return [];
        // A coordinator forgets a partition only after its marker was written. So what is open and unknown twice has no end.
        await Task.Delay(Confirmation, cluster.Time);
        var again = await FindSuspectsAsync(suspects.Select(suspect => suspect.Partition).ToHashSet(), longestTimeout);
        return again.FindAll(transaction => suspects.Exists(suspect => suspect.IsSame(transaction)));
    }

    /// <summary>
    /// Finds the hanging transactions to abort, by start offset or producer id. Throws if a coordinator knows a matching transaction,
    /// because it could still commit in other partitions.
    /// </summary>
    public async Task<List<OpenTransaction>> PlanAbortAsync(
        IReadOnlyCollection<TopicPartition> partitions,
        long? startOffset,
        long? producerId
    )
    {
        await RequireUnknownAsync();
        await Task.Delay(Confirmation, cluster.Time);
        return await RequireUnknownAsync();

        async Task<List<OpenTransaction>> RequireUnknownAsync()
        {
            var named = (await FindForCertainAsync(partitions)).FindAll(open =>
                (startOffset ?? open.StartOffset) == open.StartOffset && (producerId ?? open.ProducerId) == open.ProducerId
            );
            if (named.Count == 0)
                throw new AdminException($"No such transaction is open in {string.Join(", ", partitions)}.");
            return named.Find(open => open.Known is not null) is { Known: { } known }
                ? throw new KnownTransactionException(known.Id)
                : named;
        }
    }

    private async Task<List<OpenTransaction>> FindSuspectsAsync(IReadOnlyCollection<TopicPartition> partitions, TimeSpan longestTimeout)
    {
        var open = await FindForCertainAsync(partitions);
        // The timestamps of records do not tell the age of a transaction: a copy of an old record keeps its timestamp.
        return open.FindAll(transaction => transaction.Known is not { } known || known.OpenSeconds > longestTimeout.TotalSeconds);
    }

    /// <summary>
    /// Finds the open transactions. If one is unknown to the coordinators, requires all coordinators to be available and checks again.
    /// </summary>
    private async Task<List<OpenTransaction>> FindForCertainAsync(IReadOnlyCollection<TopicPartition> partitions)
    {
        var open = await FindAsync(partitions);
        if (open.TrueForAll(transaction => transaction.Known is not null))
            return open;
        await RequireCoordinatorsAsync();
        return await FindAsync(partitions);
    }

    /// <summary>
    /// Lists the open transactions that the partition leaders report, and looks up their transactional ids on the coordinators.
    /// </summary>
    public async Task<List<OpenTransaction>> FindAsync(IReadOnlyCollection<TopicPartition> partitions)
    {
        var open = new List<OpenTransaction>();
        await cluster.Leaders.ForEachAsync(partitions, (leader, led) => DescribeAsync(leader, led, open));
        if (open.Count == 0)
            return open;
        var known = await transactionClient.DescribeManyAsync(openFor: TimeSpan.Zero);
        return
        [
            .. open.OrderBy(transaction => transaction.Partition)
                .ThenBy(transaction => transaction.StartOffset)
                .Select(transaction =>
                    transaction with
                    {
                        Known = known.FirstOrDefault(candidate =>
                            candidate.ProducerId == transaction.ProducerId && candidate.Partitions.Contains(transaction.Partition)
                        ),
                    }
                ),
        ];
    }

    private async Task<IReadOnlyList<(TopicPartition Partition, ErrorCode Error)>> DescribeAsync(
        BrokerConnection leader,
        IReadOnlyList<TopicPartition> partitions,
        List<OpenTransaction> open
    )
    {
        var request = new DescribeProducersRequest();
        foreach (var (topic, indexes) in partitions.ByTopic())
            request.Topics.Add(new() { Name = topic, PartitionIndexes = indexes });
        using var response = await leader.SendAsync(request);
        var retries = new List<(TopicPartition, ErrorCode)>();
        foreach (var topic in response.Body.Topics)
        {
            foreach (var described in topic.Partitions)
            {
                var partition = new TopicPartition(topic.Name, described.PartitionIndex);
                if (described.ErrorCode.IsRetriable())
                {
                    retries.Add((partition, described.ErrorCode));
                    continue;
                }

                described.ErrorCode.ThrowIfError($"{partition}", described.ErrorMessage);
                lock (open)
                {
                    open.AddRange(
                        described
                            .ActiveProducers.Where(producer => producer.CurrentTxnStartOffset >= 0)
                            .Select(producer => new OpenTransaction(
                                partition,
                                producer.CurrentTxnStartOffset,
                                producer.ProducerId,
                                (short)producer.ProducerEpoch,
                                producer.CoordinatorEpoch,
                                Age.SecondsSince(producer.LastTimestamp, cluster.Time)
                            ))
                    );
                }
            }
        }

        return retries;
    }

    private async Task RequireCoordinatorsAsync()
    {
        var metadata = await cluster.DescribeAsync([CoordinatorKind.TransactionTopic]);
        var silent = await cluster.Probes.FindSilentAsync();
        if (
            metadata
                .Topics.GetValueOrDefault(CoordinatorKind.TransactionTopic)
                ?.Partitions.FirstOrDefault(partition => partition.IsOfflineWithout(silent)) is
            { } lost
        )
            throw new AdminException(
                $"{CoordinatorKind.TransactionTopic}-{lost.Partition} has no leader, "
                    + "and its transactions are unknown until it has one.",
                AdminFault.NoTransactionCoordinator
            );
    }

    /// <summary>Aborts a hanging transaction by writing an abort marker directly to its partition, bypassing the coordinator.</summary>
    public Task AbortAsync(OpenTransaction transaction) => cluster.Leaders.ForEachAsync([transaction.Partition], async (leader, _) =>
        {
            using var response = await leader.SendAsync(
                new WriteTxnMarkersRequest
                {
                    Markers =
                    [
                        new()
                        {
                            ProducerId = transaction.ProducerId,
                            ProducerEpoch = transaction.ProducerEpoch,
                            TransactionResult = false,
                            CoordinatorEpoch = Math.Max(0, transaction.CoordinatorEpoch),
                            Topics = [new() { Name = transaction.Partition.Topic, PartitionIndexes = [transaction.Partition.Partition] }],
                        },
                    ],
                }
            );
            var error = response.Body.Markers[0].Topics[0].Partitions[0].ErrorCode;
            if (error.IsRetriable())
                return [(transaction.Partition, error)];
            error.ThrowIfError($"{transaction.Partition}");
            return [];
        });
}

/// <summary>Thrown when a transaction is known to its coordinator, and so must be aborted by transactional id.</summary>
public sealed class KnownTransactionException(string id)
    : AdminException("The coordinator can abort this transaction in all its partitions.")
{
    public string Id => id;
}

/// <summary>A transaction that is open in a partition.</summary>
/// <param name="IdleSeconds">The age of the producer's last record in the partition; null if the record has no timestamp.</param>
public sealed record OpenTransaction(
    TopicPartition Partition,
    long StartOffset,
    long ProducerId,
    short ProducerEpoch,
    int CoordinatorEpoch,
    double? IdleSeconds
)
{
    /// <summary>The coordinator's view of the transaction; null if that does not include this partition.</summary>
    public TransactionInfo? Known { get; init; }

    public string? TransactionalId => Known?.Id;

    public bool IsSame(OpenTransaction other) =>
        (Partition, StartOffset, ProducerId) == (other.Partition, other.StartOffset, other.ProducerId);
}
