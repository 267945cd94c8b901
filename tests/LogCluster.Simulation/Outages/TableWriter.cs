using System.Text;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;

namespace LogCluster.Simulation.Outages;

/// <summary>
/// Writes values, tombstones and transactions to a compacted topic, and acks=1 records to a topic that any outage puts below
/// min.insync.replicas. It writes its own transaction markers. Each run lasts until the workload ends, and leaves no open transaction.
/// </summary>
internal sealed class TableWriter(ClusterWorkload workload) : RetryingClient(workload, "writer")
{
    public const string Table = "table";
    public const string Backlog = "backlog";

    private const int KeyCount = 60;

    private long _producerId;

    public long AcknowledgedCount { get; private set; }

    protected override async Task RunAsync()
    {
        if (AcknowledgedCount == 0)
        {
            await CreateAsync(Table, "cleanup.policy", "compact");
            await CreateAsync(Backlog, "min.insync.replicas", "3");
        }

        while (!Shared.IsEnding)
        {
            await WriteAsync(Table, ++_producerId);
            await WriteAsync(Backlog);
            for (var count = Random.Next(1, 4); count > 0; count--)
                await WriteAsync(Table);
            await EndTransactionAsync();
        }
    }

    private async Task CreateAsync(string name, string key, string value)
    {
        var topic = new CreateTopicsRequest.CreatableTopic
        {
            Name = name,
            NumPartitions = 1,
            ReplicationFactor = 3,
            Configs = [new() { Name = key, Value = value }],
        };
        await RepeatAsync(AnyNode, new CreateTopicsRequest { Topics = [topic] }, version: 7, response => response.Topics[0].ErrorCode);
        while (Cluster.Truth.Newest.FindTopic(name) is null)
            await Delay(10);
    }

    private async Task WriteAsync(string topic, long? producerId = null)
    {
        using var batch = producerId is { } id
            ? new RecordBatchBuilder
            {
                ProducerId = id,
                ProducerEpoch = 0,
                BaseSequence = 0,
                IsTransactional = true,
            }
            : new RecordBatchBuilder();
        var value = Random.Next(3) == 0 ? null : Encoding.UTF8.GetBytes($"{AcknowledgedCount}");
        batch.Append(NowMs, Encoding.UTF8.GetBytes($"key{Random.Next(KeyCount)}"), value, []);
        var request = new ProduceRequest
        {
            Acks = (short)(topic == Backlog ? 1 : -1),
            TimeoutMs = 3_000,
            TransactionalId = producerId is null ? null : Name,
            TopicData = [new() { Name = topic, PartitionData = [new() { Records = batch.Build().ToArray() }] }],
        };
        await RepeatAsync(
            () => LeaderOf(PartitionsOf(topic)[0]),
            request,
            version: 11,
            response => response.Responses[0].PartitionResponses[0].ErrorCode
        );
        AcknowledgedCount++;
        await Delay(Random.Next(100));
    }

    private async Task EndTransactionAsync()
    {
        var marker = new WriteTxnMarkersRequest.WritableTxnMarker
        {
            ProducerId = _producerId,
            TransactionResult = Random.Next(2) == 0,
            Topics = [new() { Name = Table, PartitionIndexes = [0] }],
        };
        await RepeatAsync(
            () => LeaderOf(PartitionsOf(Table)[0]),
            new WriteTxnMarkersRequest { Markers = [marker] },
            version: 1,
            response => response.Markers[0].Topics[0].Partitions[0].ErrorCode
        );
    }
}
