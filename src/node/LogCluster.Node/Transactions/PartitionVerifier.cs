using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Protocol;

namespace LogCluster.Node.Transactions;

/// <summary>
/// Asks the coordinator of a transaction to verify that partitions belong to it, before their leader appends the first batch (KIP-890).
/// Thread-safe.
/// </summary>
public sealed class PartitionVerifier(TransactionCoordinator coordinator, LeaderRouter router, TimeProvider time)
{
    private const short AddPartitionsVersion = 5;

    /// <summary>How long a request waits for the end of the producer's previous transaction.</summary>
    private static readonly TimeSpan EndTimeout = TimeSpan.FromSeconds(1);

    /// <summary>The initial retry backoff. Writing a transaction's markers takes one or two milliseconds.</summary>
    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(1);

    private static readonly TimeSpan PauseMax = TimeSpan.FromMilliseconds(50);

    /// <summary>
    /// Verifies with the coordinator that partitions belong to a transaction, or adds them if <paramref name="adds"/> is set. Returns an
    /// error code per partition, which is TRANSACTION_ABORTABLE for a partition outside the transaction.
    /// </summary>
    /// <param name="renewGuards">
    /// Takes new guards, and says whether one of them changed. While the producer's previous transaction ends, its markers arrive, and
    /// earlier guards would refuse the new transaction.
    /// </param>
    public async Task<IReadOnlyDictionary<TopicPartition, ErrorCode>> AddOrVerifyAsync(
        TransactionalProducer producer,
        IReadOnlyCollection<TopicPartition> partitions,
        bool adds,
        Func<bool> renewGuards
    )
    {
        var results = All(partitions, ErrorCode.CoordinatorNotAvailable);
        if (router.ShardOf(SystemTopic.Transactions, producer.TransactionalId) is not { } shard)
            return results;
        var isCurrent = await RetryAsync(renewGuards, async () =>
        {
            var verified = await router.CallAsync(
                [shard],
                _ => VerifyHereAsync(producer, partitions, adds),
                (leader, _) => VerifyThereAsync(leader, producer, partitions, adds)
            );
            // Without a response the result is unknown, so the producer retries.
            results = All(partitions, ErrorCode.CoordinatorNotAvailable);
            foreach (var (partition, error) in verified)
                results[partition] = error;
            return !results.ContainsValue(ErrorCode.ConcurrentTransactions);
        });
        return isCurrent ? results : All(partitions, ErrorCode.ConcurrentTransactions);
    }

    /// <summary>
    /// Adds or verifies a <c>__consumer_offsets</c> partition as <see cref="AddOrVerifyAsync"/> does, and asks whether its transaction
    /// is exempt from flushes (docs/internals/coordinators.md#transactions-of-release-012).
    /// </summary>
    public async Task<OffsetsGrant> ClaimOffsetsAsync(
        TransactionalProducer producer,
        TopicPartition partition,
        bool adds,
        OffsetsClaim claim,
        Func<bool> renewGuards
    )
    {
        var unreachable = new OffsetsGrant(ErrorCode.CoordinatorNotAvailable);
        var grant = unreachable;
        var isCurrent = await RetryAsync(renewGuards, async () =>
        {
            grant = await router.CallAsync(
                router.ShardOf(SystemTopic.Transactions, producer.TransactionalId),
                () => coordinator.ClaimOffsetsAsync(producer, partition, adds, waits: true),
                ClaimThereAsync,
                unreachable
            );
            return grant.Error != ErrorCode.ConcurrentTransactions;
        });
        return isCurrent ? grant : new(ErrorCode.ConcurrentTransactions);

        async Task<OffsetsGrant> ClaimThereAsync(NodeId leader)
        {
            var asked = RequestOf(producer, [partition], adds);
            (asked.OffsetsLeaderEpoch, asked.OffsetTopics) = claim;
            using var response = await router.SendAsync(
                leader,
                new AddPartitionsToTxnRequest { Transactions = [asked] },
                AddPartitionsVersion
            );
            return response.Body.ResultsByTransaction is [{ TopicResults: [{ ResultsByPartition: [var result] }] } transaction]
                ? new(result.PartitionErrorCode, transaction.StartTimeMs, transaction.MaySkipFlush, transaction.CoordinatorEpoch)
                : unreachable;
        }
    }

    /// <summary>
    /// Repeats an attempt while the producer's previous transaction is ending. Returns false if a marker arrived during the last attempt:
    /// it ended the previous transaction, or this one.
    /// </summary>
    /// <param name="attempt">Returns false if the coordinator responded with CONCURRENT_TRANSACTIONS.</param>
    private async Task<bool> RetryAsync(Func<bool> renewGuards, Func<Task<bool>> attempt)
    {
        var (startedAt, hasMarkerArrived) = (time.GetTimestamp(), false);
        await router.RetryAsync(FirstPause, PauseMax, async () =>
        {
            renewGuards();
            var isDone = await attempt();
            hasMarkerArrived = renewGuards();
            return (isDone && !hasMarkerArrived) || time.GetElapsedTime(startedAt) > EndTimeout;
        });
        return !hasMarkerArrived;
    }

    private async Task<List<(TopicPartition Partition, ErrorCode Error)>> VerifyHereAsync(
        TransactionalProducer producer,
        IReadOnlyCollection<TopicPartition> partitions,
        bool adds
    )
    {
        if (adds)
        {
            var result = await coordinator.AddPartitionsAsync(producer, partitions, hasOwnEpoch: true, waits: true);
            return [.. partitions.Select(partition => (partition, result))];
        }

        var (error, added) = await coordinator.VerifyPartitionsAsync(producer);
        return
        [
            .. partitions.Select(partition =>
                (partition, error != ErrorCode.None || added.Contains(partition) ? error : ErrorCode.TransactionAbortable)
            ),
        ];
    }

    private static Dictionary<TopicPartition, ErrorCode> All(IReadOnlyCollection<TopicPartition> partitions, ErrorCode result) =>
        partitions.ToDictionary(partition => partition, _ => result);

    private static AddPartitionsToTxnRequest.AddPartitionsToTxnTransaction RequestOf(
        TransactionalProducer producer,
        IReadOnlyCollection<TopicPartition> partitions,
        bool adds
    )
    {
        var asked = new AddPartitionsToTxnRequest.AddPartitionsToTxnTransaction
        {
            TransactionalId = producer.TransactionalId,
            ProducerId = producer.ProducerId,
            ProducerEpoch = producer.ProducerEpoch,
            VerifyOnly = !adds,
        };
        foreach (var (topic, indexes) in partitions.ByTopic())
            asked.Topics.Add(new() { Name = topic, Partitions = indexes });
        return asked;
    }

    private async Task<List<(TopicPartition Partition, ErrorCode Error)>> VerifyThereAsync(
        NodeId leader,
        TransactionalProducer producer,
        IReadOnlyCollection<TopicPartition> partitions,
        bool adds
    )
    {
        var asked = RequestOf(producer, partitions, adds);
        using var response = await router.SendAsync(leader, new AddPartitionsToTxnRequest { Transactions = [asked] }, AddPartitionsVersion);
        return
        [
            .. from transaction in response.Body.ResultsByTransaction
            from topic in transaction.TopicResults
            from partition in topic.ResultsByPartition
            select (new TopicPartition(topic.Name, partition.PartitionIndex), partition.PartitionErrorCode),
        ];
    }
}
