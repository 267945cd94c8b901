using LogCluster.Comparison.Brokers;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.Comparison.Scenarios;

/// <summary>
/// Short methods for requests of transactional producers. Each broker gives a producer its own id and epoch, which later requests repeat.
/// </summary>
internal static class TransactionRequests
{
    public const string Topic = "transacted";
    public const short InitVersion = 5;
    public const short AddVersion = 3;

    /// <summary>
    /// With this version of EndTxn each transaction has an epoch of its own (KIP-890); clients then produce with
    /// <see cref="ProduceVersion"/>.
    /// </summary>
    public const short EndVersion = 5;
    public const short ProduceVersion = 12;

    /// <summary>The versions of clients that add partitions by a request.</summary>
    public const short OldEndVersion = 4;
    public const short OldProduceVersion = 11;

    private const int TimeoutMs = 600_000;
    private const short EpochMax = short.MaxValue - 1;
    private const int RequestsAtOnce = 200;

    public static InitProducerIdRequest Init(string id, int timeoutMs = TimeoutMs) =>
        new() { TransactionalId = id, TransactionTimeoutMs = timeoutMs };

    /// <summary>Adds a call that makes a producer for later calls.</summary>
    public static void AddProducer(this CallList calls, string id, int timeoutMs = TimeoutMs) =>
        calls.Add("a producer for later calls", InitVersion, _ => Init(id, timeoutMs), Known(id));

    /// <summary>Adds a call that clients repeat while the last transaction of the producer ends.</summary>
    public static void AddWithRetries(
        this CallList calls,
        string name,
        RequestMaker<InitProducerIdRequest, InitProducerIdResponse> make,
        Action<Peer, InitProducerIdResponse>? remember = null
    ) =>
        calls.Add(ApiKey.InitProducerId, InitVersion, name, peer =>
            Wait.ForAsync(
                () => peer.CallAsync(make(peer), InitVersion, isOrdered: false, remember),
                response => !response.Lines.Values.Contains(nameof(ErrorCode.ConcurrentTransactions))
            )
        );

    /// <summary>Adds a call that describes a transaction once all its partitions have their markers.</summary>
    public static void AddEnd(this CallList calls, string id, string name = "the transaction has ended") =>
        calls.Add(ApiKey.DescribeTransactions, 0, name, peer =>
            Wait.ForAsync(
                () => peer.CallAsync(Describe(id), version: 0, isOrdered: false, remember: null),
                response => !response.Lines.Values.Any(value => value.StartsWith("\"Prepare", StringComparison.Ordinal))
            )
        );

    /// <summary>Adds a call that makes a producer with the last epoch that clients get.</summary>
    public static void AddLastEpoch(this CallList calls, string id) =>
        calls.Add(ApiKey.InitProducerId, InitVersion, "a producer with the last epoch", async peer =>
        {
            for (var epoch = 0; epoch < EpochMax; epoch += RequestsAtOnce)
                await Task.WhenAll(
                    Enumerable.Range(epoch, Math.Min(RequestsAtOnce, EpochMax - epoch)).Select(_ => peer.SendAsync(Init(id), InitVersion))
                );
            return await peer.CallAsync(Init(id), InitVersion, isOrdered: false, Known(id));
        });

    /// <summary>Asks for the next epoch with an epoch that the producer has, or claims to have.</summary>
    public static InitProducerIdRequest InitAgain(Peer peer, string id, int epochsLater = 0, long? producerId = null) =>
        new()
        {
            TransactionalId = id,
            TransactionTimeoutMs = TimeoutMs,
            ProducerId = producerId ?? IdOf(peer, id),
            ProducerEpoch = EpochOf(peer, id, epochsLater),
        };

    public static Action<Peer, InitProducerIdResponse> Known(string id) =>
        (peer, response) => Remember(peer, id, response.ProducerId, response.ProducerEpoch);

    public static Action<Peer, EndTxnResponse> Ended(string id) =>
        (peer, response) => Remember(peer, id, response.ProducerId, response.ProducerEpoch);

    private static void Remember(Peer peer, string id, long producerId, short epoch)
    {
        if (producerId < 0)
            return;
        peer.Remembered[$"producer of {id}"] = producerId;
        peer.Remembered[$"epoch of {id}"] = epoch;
    }

    public static long IdOf(Peer peer, string id) => peer.Remembered.GetValueOrDefault($"producer of {id}", 777_777);

    public static short EpochOf(Peer peer, string id, int epochsLater = 0) =>
        (short)(peer.Remembered.GetValueOrDefault($"epoch of {id}") + epochsLater);

    public static AddPartitionsToTxnRequest AddPartitions(Peer peer, string id, params (string Topic, int[] Partitions)[] topics) =>
        new()
        {
            V3AndBelowTransactionalId = id,
            V3AndBelowProducerId = IdOf(peer, id),
            V3AndBelowProducerEpoch = EpochOf(peer, id),
            V3AndBelowTopics = Topics(topics),
        };

    /// <summary>As other brokers send it, for one transaction of several.</summary>
    public static AddPartitionsToTxnRequest.AddPartitionsToTxnTransaction Part(
        Peer peer,
        string id,
        bool verifyOnly,
        params (string Topic, int[] Partitions)[] topics
    ) =>
        new()
        {
            TransactionalId = id,
            ProducerId = IdOf(peer, id),
            ProducerEpoch = EpochOf(peer, id),
            VerifyOnly = verifyOnly,
            Topics = Topics(topics),
        };

    private static List<AddPartitionsToTxnRequest.AddPartitionsToTxnTopic> Topics((string Topic, int[] Partitions)[] topics) =>
        [
            .. topics.Select(topic => new AddPartitionsToTxnRequest.AddPartitionsToTxnTopic
            {
                Name = topic.Topic,
                Partitions = [.. topic.Partitions],
            }),
        ];

    public static EndTxnRequest End(Peer peer, string id, bool isCommit, int epochsLater = 0) =>
        new()
        {
            TransactionalId = id,
            ProducerId = IdOf(peer, id),
            ProducerEpoch = EpochOf(peer, id, epochsLater),
            Committed = isCommit,
        };

    public static AddOffsetsToTxnRequest AddOffsets(Peer peer, string id, string group) =>
        new()
        {
            TransactionalId = id,
            ProducerId = IdOf(peer, id),
            ProducerEpoch = EpochOf(peer, id),
            GroupId = group,
        };

    public static TxnOffsetCommitRequest Commit(
        Peer peer,
        string id,
        string group,
        params (string Topic, int Partition, long Offset)[] offsets
    ) =>
        new()
        {
            TransactionalId = id,
            GroupId = group,
            ProducerId = IdOf(peer, id),
            ProducerEpoch = EpochOf(peer, id),
            Topics =
            [
                .. offsets
                    .GroupBy(offset => offset.Topic, StringComparer.Ordinal)
                    .Select(topic => new TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic
                    {
                        Name = topic.Key,
                        TopicId = peer.TopicId(topic.Key),
                        Partitions =
                        [
                            .. topic.Select(offset => new TxnOffsetCommitRequest.TxnOffsetCommitRequestPartition
                            {
                                PartitionIndex = offset.Partition,
                                CommittedOffset = offset.Offset,
                                CommittedMetadata = "kept",
                            }),
                        ],
                    }),
            ],
        };

    public static ProduceRequest Produce(Peer peer, string id, string topic, int partition, int sequence = 0, int epochsLater = 0) =>
        new()
        {
            TransactionalId = id,
            Acks = -1,
            TimeoutMs = 5_000,
            TopicData =
            [
                new()
                {
                    Name = topic,
                    PartitionData =
                    [
                        new()
                        {
                            Index = partition,
                            Records = new RecordData(Batch(IdOf(peer, id), EpochOf(peer, id, epochsLater), sequence)),
                        },
                    ],
                },
            ],
        };

    public static byte[] Batch(long producerId, short epoch, int sequence, bool isTransactional = true)
    {
        using var builder = new RecordBatchBuilder
        {
            ProducerId = producerId,
            ProducerEpoch = epoch,
            BaseSequence = sequence,
            IsTransactional = isTransactional,
        };
        builder.Append(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(), NullableBytes.Null, "0123456789"u8);
        return builder.Build().ToArray();
    }

    /// <summary>The end of a partition: all of it, or what consumers of committed records may read.</summary>
    public static ListOffsetsRequest EndOf(string topic, int partition, bool isCommitted = false) =>
        new()
        {
            ReplicaId = -1,
            IsolationLevel = isCommitted ? (sbyte)1 : (sbyte)0,
            Topics = [new() { Name = topic, Partitions = [new() { PartitionIndex = partition, Timestamp = -1 }] }],
        };

    public static DescribeTransactionsRequest Describe(params string[] ids) => new() { TransactionalIds = [.. ids] };

    public static ListTransactionsRequest List(
        string[]? states = null,
        long[]? producers = null,
        long durationMs = -1,
        string? pattern = null
    ) =>
        new()
        {
            StateFilters = [.. states ?? []],
            ProducerIdFilters = [.. producers ?? []],
            DurationFilter = durationMs,
            TransactionalIdPattern = pattern,
        };
}
