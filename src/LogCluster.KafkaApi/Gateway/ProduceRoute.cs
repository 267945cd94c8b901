using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>Splits a Produce by leader. Batches pass unchanged and in order, and are never sent twice.</summary>
internal static class ProduceRoute
{
    /// <summary>Retriable, and leaves the outcome open. After NOT_LEADER_OR_FOLLOWER librdkafka would take a batch for unwritten.</summary>
    private const ErrorCode Unknown = ErrorCode.NotEnoughReplicasAfterAppend;

    public static async Task<ProduceResponse?> RunAsync(SplitCall<ProduceRequest, ProduceResponse> call)
    {
        call.Node.Quotas.ChargeProduced(call.Payer, call.Context.RequestBytes);
        var topics = call.Request.TopicData.SelectMany(topic =>
            call.ByLeader(call.FindTopic(topic.Name, topic.TopicId), topic.PartitionData, one => one.Index, led => With(topic, led))
        );
        var parts = call.Split(topics, (part, own) => part.TopicData = own);
        if (call.Request.Acks == 0)
        {
            await call.SendAsync(parts);
            return null;
        }

        var early = parts.SelectMany(part => RemoveEarly(call, part)).ToList();
        var responses = await call.GatherAsync(parts, part => Failed(part.TopicData, "The gateway cannot reach the leader."));
        if (early.Count > 0)
            responses.Add(Failed(early, "The first batch of this producer has to arrive first."));
        var response = responses.Join(one => one.Responses, topic => (topic.Name, topic.TopicId), topic => topic.PartitionResponses);
        foreach (var topic in response.Responses)
        {
            var id = call.FindTopic(topic.Name, topic.TopicId)?.Id ?? Uuid.Zero;
            foreach (var partition in topic.PartitionResponses)
                call.Gateway.FirstBatches.OnResult(new(id, partition.Index), partition.ErrorCode);
        }

        return response;
    }

    /// <summary>Takes the batches out of a part that could overtake the first one of their producer.</summary>
    private static IEnumerable<ProduceRequest.TopicProduceData> RemoveEarly(
        SplitCall<ProduceRequest, ProduceResponse> call,
        Part<ProduceRequest, ProduceResponse> part
    )
    {
        foreach (var topic in part.Request.TopicData)
        {
            if (call.FindTopic(topic.Name, topic.TopicId) is not { } known)
                continue;
            var early = topic.PartitionData.FindAll(one => !call.Gateway.FirstBatches.Admit(known, one, part.Link));
            if (early.Count == 0)
                continue;
            topic.PartitionData = [.. topic.PartitionData.Except(early)];
            yield return With(topic, early);
        }
    }

    private static ProduceRequest.TopicProduceData With(
        ProduceRequest.TopicProduceData topic,
        List<ProduceRequest.PartitionProduceData> partitions
    ) =>
        new()
        {
            Name = topic.Name,
            TopicId = topic.TopicId,
            PartitionData = partitions,
        };

    private static ProduceResponse Failed(List<ProduceRequest.TopicProduceData> topics, string message) =>
        new()
        {
            Responses = topics.ConvertAll(topic => new ProduceResponse.TopicProduceResponse
            {
                Name = topic.Name,
                TopicId = topic.TopicId,
                PartitionResponses = topic.PartitionData.ConvertAll(one => new ProduceResponse.PartitionProduceResponse
                {
                    Index = one.Index,
                    ErrorCode = Unknown,
                    ErrorMessage = message,
                    BaseOffset = -1,
                }),
            }),
        };
}

/// <summary>
/// A leader takes any sequence from a producer that it does not know. Without a gateway the batches behind a lost first one are lost with
/// its connection. Here they could take a new link, and be written before it. So they must follow it on the same link. Thread-safe.
/// </summary>
internal sealed class FirstBatches
{
    /// <summary>A producer has five batches in flight (KIP-98). After more, it has sent the first one by another connection.</summary>
    private const int FollowersMax = 4;

    private readonly Lock _lock = new();
    private readonly Dictionary<TopicIdPartition, First> _open = [];

    /// <summary>Notes a first batch. False for a later one that must not be sent.</summary>
    /// <param name="link">Null for this node.</param>
    public bool Admit(TopicImage topic, ProduceRequest.PartitionProduceData batch, NodeLink? link)
    {
        if (RecordBatchHeader.TryRead(batch.Records.Memory.Span, out var header) != BatchReadStatus.Complete || !header.HasProducerId)
            return true;
        var (id, producer) = (new TopicIdPartition(topic.Id, batch.Index), (header.ProducerId, header.ProducerEpoch));
        lock (_lock)
        {
            if (header.BaseSequence == 0 && topic.Partitions.ContainsKey(batch.Index))
                _open[id] = new(producer, link);
            if (!_open.TryGetValue(id, out var first) || first.Producer != producer || first.Link == link || first.Refusals == FollowersMax)
                return true;
            _open[id] = first with { Refusals = first.Refusals + 1 };
            return false;
        }
    }

    /// <summary>After a success the leader knows the producer, and checks its sequences itself.</summary>
    public void OnResult(TopicIdPartition id, ErrorCode error)
    {
        if (error != ErrorCode.None)
            return;
        lock (_lock)
            _open.Remove(id);
    }

    private sealed record First((long Id, short Epoch) Producer, NodeLink? Link, int Refusals = 0);
}
