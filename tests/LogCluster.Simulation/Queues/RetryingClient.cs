using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Queues;

/// <summary>A client that repeats each call until it succeeds, for scenarios that keep their own books.</summary>
internal abstract class RetryingClient(ClusterWorkload workload, string name) : CoordinatorClient(workload, name)
{
    private readonly Dictionary<TopicIdPartition, int> _sequences = [];
    private long _producerId = -1;

    protected SimulatedWorld World => Shared.World;

    /// <summary>How far the timestamps of produced records lie in the past.</summary>
    protected virtual long RecordAgeMs => 0;

    protected List<TopicIdPartition> PartitionsOf(string topic) =>
        [
            .. Cluster
                .Truth.Newest.Topics[topic]
                .Partitions.Keys.Select(index => new TopicIdPartition(Cluster.Truth.Newest.Topics[topic].Id, index)),
        ];

    protected int LeaderOf(TopicIdPartition id) => Cluster.LeaderOf(id.TopicId, id.Partition) is > 0 and var leader ? leader : AnyNode();

    protected Task CreateTopicAsync(string topic, int partitionCount, int replicaCount, params (string Key, string Value)[] settings)
    {
        var wanted = new CreateTopicsRequest.CreatableTopic
        {
            Name = topic,
            NumPartitions = partitionCount,
            ReplicationFactor = (short)replicaCount,
            Configs = [.. settings.Select(one => new CreateTopicsRequest.CreatableTopicConfig { Name = one.Key, Value = one.Value })],
        };
        return RepeatAsync(AnyNode, new CreateTopicsRequest { Topics = [wanted] }, version: 7, _ =>
            Cluster.Truth.Newest.FindTopic(topic) is null ? ErrorCode.UnknownTopicOrPartition : ErrorCode.None
        );
    }

    protected Task ConfigureAsync(sbyte type, string resource, params (string Key, object Value)[] settings)
    {
        var request = new IncrementalAlterConfigsRequest { Resources = [new() { ResourceType = type, ResourceName = resource }] };
        foreach (var (key, value) in settings)
            request.Resources[0].Configs.Add(new() { Name = key, Value = $"{value}" });
        return RepeatAsync(AnyNode, request, version: 1, response => response.Responses[0].ErrorCode);
    }

    /// <summary>Writes one batch once, and returns its first offset.</summary>
    protected async Task<long> ProduceAsync(
        TopicIdPartition id,
        IReadOnlyList<TextRecord> records,
        CompressionCodec codec = CompressionCodec.None
    )
    {
        if (_producerId < 0)
            _producerId = (
                await RepeatAsync(AnyNode, new InitProducerIdRequest { TransactionalId = null }, version: 4, response => response.ErrorCode)
            ).ProducerId;
        using var batch = new RecordBatchBuilder
        {
            ProducerId = _producerId,
            ProducerEpoch = 0,
            Codec = codec,
            BaseSequence = _sequences.GetValueOrDefault(id),
        };
        _sequences[id] = batch.BaseSequence + records.Count;

        var request = new ProduceRequest
        {
            Acks = -1,
            TimeoutMs = 3_000,
            TopicData =
            [
                new()
                {
                    TopicId = id.TopicId,
                    PartitionData = [new() { Index = id.Partition, Records = TextRecord.Write(batch, NowMs - RecordAgeMs, records) }],
                },
            ],
        };
        var written = await RepeatAsync(
            () => LeaderOf(id),
            request,
            version: 13,
            response => response.Responses[0].PartitionResponses[0].ErrorCode
        );
        return written.Responses[0].PartitionResponses[0].BaseOffset;
    }

    /// <summary>Continues as a new producer, as a client does after a log has lost its batches.</summary>
    protected void ForgetProducer()
    {
        _producerId = -1;
        _sequences.Clear();
    }

    protected async Task<List<TextRecord>> ReadAllAsync(string topic)
    {
        var records = new List<TextRecord>();
        foreach (var id in PartitionsOf(topic))
        {
            var wanted = new FetchRequest.FetchPartition { Partition = id.Partition, PartitionMaxBytes = 1 << 20 };
            var request = new FetchRequest { Topics = [new() { TopicId = id.TopicId, Partitions = [wanted] }] };
            for (var end = 1L; wanted.FetchOffset < end; )
            {
                await RepeatAsync(
                    () => LeaderOf(id),
                    request,
                    version: 13,
                    response =>
                    {
                        var data = FetchedData.Of(response);
                        records.AddRange(TextRecord.Read(data.Bytes, id.Partition));
                        // Compaction may leave batches without records.
                        foreach (var batch in new RecordBatchEnumerator(data.Bytes))
                            wanted.FetchOffset = batch.Header.NextOffset;
                        end = data.HighWatermark;
                        return data.ErrorCode;
                    }
                );
            }
        }

        return records;
    }

    /// <summary>Gives a partition of any topic other replicas and another leader.</summary>
    protected async Task MoveAnyAsync()
    {
        var topic = Random.GetItems<TopicImage>([.. Cluster.Truth.Newest.Topics.Values], 1)[0];
        List<int> replicas = [.. Cluster.Ids.OrderBy(_ => Random.Next()).Take(Random.Next(2, 4))];
        var move = new AlterPartitionReassignmentsRequest
        {
            Topics =
            [
                new()
                {
                    Name = topic.Name,
                    Partitions = [new() { PartitionIndex = Random.Next(topic.Partitions.Count), Replicas = replicas }],
                },
            ],
        };
        await RepeatAsync(AnyNode, move, version: 1, _ => ErrorCode.None);
        await RepeatAsync(AnyNode, new ElectLeadersRequest { TopicPartitions = null }, version: 2, _ => ErrorCode.None);
    }

    protected async Task<TResponse> RepeatAsync<TRequest, TResponse>(
        Func<int> node,
        IRequest<TRequest, TResponse> request,
        short version,
        Func<TResponse, ErrorCode> errorOf
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        while (true)
        {
            try
            {
                using var response = await CallAsync(node(), request, version, RequestTimeout);
                var error = errorOf(response.Body);
                if (error == ErrorCode.None)
                    return response.Body;
                World.Trace($"{Name}: {TRequest.Key} -> {error}");
            }
            catch (IOException)
            {
                // The call is safe to repeat.
            }

            await Delay(Random.Next(50, 400));
        }
    }
}
