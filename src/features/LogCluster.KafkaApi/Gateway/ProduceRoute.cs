using LogCluster.Core;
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

        var sent = new Dictionary<TopicIdPartition, RecordBatchHeader>();
        var early = parts.SelectMany(part => RemoveEarly(call, part, sent)).ToList();
        var responses = await call.GatherAsync(parts, part => Failed(part.TopicData, "The gateway cannot reach the leader."));
        if (early.Count > 0)
            responses.Add(Failed(early, "An earlier batch of this producer has to arrive first."));
        var response = responses.Join(one => one.Responses, topic => (topic.Name, topic.TopicId), topic => topic.PartitionResponses);
        foreach (var topic in response.Responses)
        {
            var id = call.FindTopic(topic.Name, topic.TopicId)?.Id ?? Uuid.Zero;
            foreach (var partition in topic.PartitionResponses)
            {
                if (partition.ErrorCode == ErrorCode.None && sent.TryGetValue(new(id, partition.Index), out var batch))
                    call.Gateway.Order.OnWritten(new(id, partition.Index), batch);
            }
        }

        return response;
    }

    /// <summary>Takes the batches out of a part that could overtake an earlier one of their producer.</summary>
    /// <param name="sent">Gets the idempotent batches that stay.</param>
    private static IEnumerable<ProduceRequest.TopicProduceData> RemoveEarly(
        SplitCall<ProduceRequest, ProduceResponse> call,
        Part<ProduceRequest, ProduceResponse> part,
        Dictionary<TopicIdPartition, RecordBatchHeader> sent
    )
    {
        foreach (var topic in part.Request.TopicData)
        {
            if (call.FindTopic(topic.Name, topic.TopicId) is not { } known)
                continue;
            var early = new List<ProduceRequest.PartitionProduceData>();
            foreach (var data in topic.PartitionData)
            {
                var isIdempotent =
                    RecordBatchHeader.TryRead(data.Records.Memory.Span, out var batch) == BatchReadStatus.Complete && batch.HasProducerId;
                if (!isIdempotent || !known.Partitions.TryGetValue(data.Index, out var placed))
                    continue;
                if (call.Gateway.Order.Admit(new(known.Id, data.Index), batch, new(part.Link, placed.LeaderEpoch)))
                    sent[new(known.Id, data.Index)] = batch;
                else
                    early.Add(data);
            }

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
