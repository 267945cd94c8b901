using LogCluster.Broker.Coordination;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Broker.Transactions;

/// <summary>
/// Has the coordinator of a transaction verify that partitions belong to it, before their leader appends the first batch (KIP-890).
/// Thread-safe.
/// </summary>
/// <param name="metadata">The newest image.</param>
internal sealed class PartitionVerifier(
    NodeId self,
    TransactionCoordinator coordinator,
    BrokerConnections brokers,
    Func<MetadataImage> metadata,
    TimeProvider time
)
{
    private const short AddPartitionsVersion = 5;

    /// <summary>Longer than the coordinator waits for its replicas, so that its response says what happened.</summary>
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(10);

    /// <summary>How long a request waits for the end of the producer's last transaction.</summary>
    private static readonly TimeSpan EndTimeout = TimeSpan.FromSeconds(1);

    /// <summary>The markers of a transaction need a millisecond or two.</summary>
    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(1);

    private static readonly TimeSpan PauseMax = TimeSpan.FromMilliseconds(50);

    /// <summary>
    /// With <paramref name="adds"/> the partitions become part of the transaction. Otherwise those that are not part of it get
    /// TRANSACTION_ABORTABLE. The result has an error for each partition.
    /// </summary>
    /// <param name="renewGuards">
    /// Takes new guards, and says whether one of them changed. While the last transaction of the producer ends, its markers arrive, and
    /// earlier guards would refuse the new one.
    /// </param>
    public async Task<IReadOnlyDictionary<TopicPartition, ErrorCode>> VerifyAsync(
        TransactionalProducer producer,
        IReadOnlyCollection<TopicPartition> partitions,
        bool adds,
        Func<bool> renewGuards
    )
    {
        var startedAt = time.GetTimestamp();
        for (var pause = FirstPause; ; pause = pause * 2 < PauseMax ? pause * 2 : PauseMax)
        {
            renewGuards();
            var results = await AskAsync(producer, partitions, adds);
            // A marker arrived after the question. It ended the last transaction, or this one.
            if (renewGuards())
                results = All(partitions, ErrorCode.ConcurrentTransactions);
            if (!results.Values.Contains(ErrorCode.ConcurrentTransactions) || time.GetElapsedTime(startedAt) > EndTimeout)
                return results;
            await Task.Delay(pause, time);
        }
    }

    private async Task<IReadOnlyDictionary<TopicPartition, ErrorCode>> AskAsync(
        TransactionalProducer producer,
        IReadOnlyCollection<TopicPartition> partitions,
        bool adds
    )
    {
        if (FindCoordinator(producer.TransactionalId) is not { } node)
            return All(partitions, ErrorCode.CoordinatorNotAvailable);
        if (node != self)
            return await AskAsync(node, producer, partitions, adds);
        if (adds)
            return All(partitions, await coordinator.AddPartitionsAsync(producer, partitions, hasOwnEpoch: true, waits: true));
        var (error, added) = await coordinator.VerifyPartitionsAsync(producer);
        return error != ErrorCode.None
            ? All(partitions, error)
            : partitions.ToDictionary(
                partition => partition,
                partition => added.Contains(partition) ? ErrorCode.None : ErrorCode.TransactionAbortable
            );
    }

    private static Dictionary<TopicPartition, ErrorCode> All(IReadOnlyCollection<TopicPartition> partitions, ErrorCode result) =>
        partitions.ToDictionary(partition => partition, _ => result);

    private NodeId? FindCoordinator(string transactionalId) =>
        metadata().FindTopic(InternalTopic.Transactions.Name) is { } topic
        && topic.Partitions[KeyPartitioner.PartitionOf(transactionalId, topic.Partitions.Count)].Leader is var leader
        && leader != NodeId.None
            ? leader
            : null;

    private async Task<IReadOnlyDictionary<TopicPartition, ErrorCode>> AskAsync(
        NodeId node,
        TransactionalProducer producer,
        IReadOnlyCollection<TopicPartition> partitions,
        bool adds
    )
    {
        var request = new AddPartitionsToTxnRequest
        {
            Transactions =
            [
                new()
                {
                    TransactionalId = producer.TransactionalId,
                    ProducerId = producer.ProducerId,
                    ProducerEpoch = producer.ProducerEpoch,
                    VerifyOnly = !adds,
                    Topics =
                    [
                        .. partitions
                            .GroupBy(partition => partition.Topic, StringComparer.Ordinal)
                            .Select(topic => new AddPartitionsToTxnRequest.AddPartitionsToTxnTopic
                            {
                                Name = topic.Key,
                                Partitions = [.. topic.Select(partition => partition.Partition)],
                            }),
                    ],
                },
            ],
        };
        var results = All(partitions, ErrorCode.CoordinatorNotAvailable);
        try
        {
            using var response = await brokers.SendAsync(node, request, AddPartitionsVersion, Timeout);
            foreach (var topic in response.Body.ResultsByTransaction.SelectMany(transaction => transaction.TopicResults))
            {
                foreach (var partition in topic.ResultsByPartition)
                    results[new TopicPartition(topic.Name, partition.PartitionIndex)] = partition.PartitionErrorCode;
            }
        }
        catch (IOException)
        {
            // The result is unknown, so the producer retries.
        }

        return results;
    }
}
