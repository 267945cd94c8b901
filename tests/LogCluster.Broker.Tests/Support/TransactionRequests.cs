using System.Text;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.Broker.Tests.Support;

/// <summary>The requests of transactional producers, in one line each.</summary>
internal static class TransactionRequests
{
    public const short InitVersion = 5;
    public const short AddVersion = 3;

    /// <summary>With it, each transaction has an epoch of its own (KIP-890).</summary>
    public const short EndVersion = 5;

    private const sbyte TransactionType = 1;

    public static InitProducerIdRequest Init(string id) => new() { TransactionalId = id, TransactionTimeoutMs = 60_000 };

    /// <summary>The node that coordinates a transactional id. It has loaded its transactions.</summary>
    public static async Task<int> FindTransactionsAsync(this TestConnection connection, string id)
    {
        var found = (
            await connection.CallAsync(new FindCoordinatorRequest { KeyType = TransactionType, CoordinatorKeys = [id] }, version: 6)
        ).Coordinators[0];
        Assert.Equal(ErrorCode.None, found.ErrorCode);
        return found.NodeId;
    }

    /// <summary>A producer of this transactional id, on the connection to its coordinator.</summary>
    public static async Task<TransactionalProducer> InitAsync(this TestConnection connection, string id)
    {
        await connection.FindTransactionsAsync(id);
        while (true)
        {
            var response = await connection.CallAsync(Init(id), InitVersion);
            if (response.ErrorCode is ErrorCode.CoordinatorLoadInProgress or ErrorCode.NotCoordinator)
                continue;
            Assert.Equal(ErrorCode.None, response.ErrorCode);
            return new TransactionalProducer(id, response.ProducerId, response.ProducerEpoch);
        }
    }

    public static AddPartitionsToTxnRequest Add(TransactionalProducer producer, short version, string topic, params int[] partitions) =>
        version < 4
            ? new()
            {
                V3AndBelowTransactionalId = producer.TransactionalId,
                V3AndBelowProducerId = producer.ProducerId,
                V3AndBelowProducerEpoch = producer.ProducerEpoch,
                V3AndBelowTopics = [new() { Name = topic, Partitions = [.. partitions] }],
            }
            : new()
            {
                Transactions =
                [
                    new()
                    {
                        TransactionalId = producer.TransactionalId,
                        ProducerId = producer.ProducerId,
                        ProducerEpoch = producer.ProducerEpoch,
                        Topics = [new() { Name = topic, Partitions = [.. partitions] }],
                    },
                ],
            };

    public static EndTxnRequest End(TransactionalProducer producer, bool isCommit = true) =>
        new()
        {
            TransactionalId = producer.TransactionalId,
            ProducerId = producer.ProducerId,
            ProducerEpoch = producer.ProducerEpoch,
            Committed = isCommit,
        };

    public static ProduceRequest Produce(
        short version,
        TransactionalProducer producer,
        string topic,
        Uuid topicId,
        string value,
        int sequence = 0,
        int partition = 0
    )
    {
        var request = Requests.Produce(
            version,
            topic,
            topicId,
            Batches.Transactional(producer.ProducerId, value, producer.ProducerEpoch, sequence),
            partition: partition
        );
        request.TransactionalId = producer.TransactionalId;
        return request;
    }

    public static TxnOffsetCommitRequest Commit(TransactionalProducer producer, string group, string topic, long offset) =>
        new()
        {
            TransactionalId = producer.TransactionalId,
            GroupId = group,
            ProducerId = producer.ProducerId,
            ProducerEpoch = producer.ProducerEpoch,
            Topics = [new() { Name = topic, Partitions = [new() { PartitionIndex = 0, CommittedOffset = offset }] }],
        };

    public static async Task<string> StateAsync(this TestConnection connection, string id) =>
        (await connection.CallAsync(new DescribeTransactionsRequest { TransactionalIds = [id] }, version: 0))
            .TransactionStates[0]
            .TransactionState;

    /// <summary>The values that a consumer of committed records reads from the start of a partition. Each batch has one record.</summary>
    public static async Task<string[]> ReadCommittedAsync(this TestConnection connection, string topic, int partition = 0)
    {
        var request = Requests.Fetch(Requests.LastFetchVersionByName, topic, Uuid.Zero, offset: 0, partition);
        request.IsolationLevel = 1;
        var response = (await connection.CallAsync(request, Requests.LastFetchVersionByName)).Only();
        Assert.Equal(ErrorCode.None, response.ErrorCode);
        var values = new List<string>();
        var aborted = new HashSet<long>();
        foreach (var batch in new RecordBatchEnumerator(response.Records.Memory.Span))
        {
            var (producerId, lastOffset) = (batch.Header.ProducerId, batch.Header.LastOffset);
            if (batch.Header.IsControl)
                aborted.Remove(producerId);
            else if (
                response.AbortedTransactions!.Exists(transaction =>
                    transaction.ProducerId == producerId && transaction.FirstOffset == lastOffset
                )
            )
                aborted.Add(producerId);
            using var records = new RecordReader(batch);
            while (!batch.Header.IsControl && !aborted.Contains(producerId) && records.MoveNext())
                values.Add(Encoding.UTF8.GetString(records.Current.Value.Span));
        }

        return [.. values];
    }
}
