using LogCluster.Core;
using LogCluster.Node.Records;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>Splits a Produce by leader. Batches pass unchanged and in order, and are never sent twice.</summary>
internal static class ProduceRoute
{
    /// <summary>
    /// The error returned for a failed batch, meaning retriable with an unknown outcome. NOT_LEADER_OR_FOLLOWER would make librdkafka
    /// assume that the batch was not written.
    /// </summary>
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

        var batches = new List<TrackedBatch>();
        var early = parts.SelectMany(part => RemoveEarly(call, part, batches)).ToList();
        // The connection sends the earlier responses before it closes.
        if (call.Gateway.Barrier.MustDisconnect)
            throw new IOException("The gateway discards the requests that are queued behind a failed batch.");
        var responses = await call.GatherAsync(parts, part => Failed(part.TopicData, "The gateway cannot reach the leader."));
        if (early.Count > 0)
            responses.Add(Failed(early, "An earlier batch of this producer has to arrive first."));
        var response = responses.Join(one => one.Responses, topic => (topic.Name, topic.TopicId), topic => topic.PartitionResponses);
        RecordOutcomes(call, batches, response);
        return response;
    }

    private static void RecordOutcomes(
        SplitCall<ProduceRequest, ProduceResponse> call,
        List<TrackedBatch> batches,
        ProduceResponse response
    )
    {
        var errors = new Dictionary<TopicIdPartition, ErrorCode>(batches.Count);
        foreach (var topic in response.Responses)
        {
            var topicId = call.FindTopic(topic.Name, topic.TopicId)?.Id ?? Uuid.Zero;
            foreach (var partition in topic.PartitionResponses)
                errors[new(topicId, partition.Index)] = partition.ErrorCode;
        }

        foreach (var (id, key, header, ticket) in batches)
        {
            var isKnown = errors.TryGetValue(id, out var error);
            Invariant.Check(isKnown);
            // A leader that rejects a corrupt batch accepts the next batch on a direct connection too.
            var hasFailed = error.IsRetriable() && error != ErrorCode.CorruptMessage;
            if (ticket is not null)
                call.Gateway.Barrier.CompleteAsync(ticket.Value, hasFailed).OnFailure(call.Node.Report);
            else if (error == ErrorCode.None)
                call.Gateway.Order.OnWritten((key, id.Partition), header);
        }
    }

    /// <summary>Removes from a request part any batches that could overtake an earlier batch, and returns them.</summary>
    /// <param name="batches">Receives the batches whose outcome must be recorded.</param>
    private static IEnumerable<ProduceRequest.TopicProduceData> RemoveEarly(
        SplitCall<ProduceRequest, ProduceResponse> call,
        Part<ProduceRequest, ProduceResponse> part,
        List<TrackedBatch> batches
    )
    {
        foreach (var topic in part.Request.TopicData)
        {
            var known = call.FindTopic(topic.Name, topic.TopicId);
            var key = new TopicKey(topic.TopicId, topic.Name, IsById: !topic.TopicId.IsZero);
            var early = new List<ProduceRequest.PartitionProduceData>();
            foreach (var data in topic.PartitionData)
            {
                if (RecordBatchHeader.TryRead(data.Records.Memory.Span, out var header) != BatchReadStatus.Complete)
                    continue;
                if (known is null || !known.Partitions.TryGetValue(data.Index, out var placed))
                {
                    call.Gateway.Order.OnUnknownPartition((key, data.Index), header);
                    continue;
                }

                var id = new TopicIdPartition(known.Id, data.Index);
                var destination = new BatchOrder.Destination(part.Link, placed.LeaderEpoch);
                RetryBarrier.Ticket? ticket = header.HasProducerId
                    ? null
                    : call.Gateway.Barrier.Admit(id, header.BaseTimestampMs, destination);
                var isAdmitted = ticket?.IsAdmitted ?? call.Gateway.Order.Admit((key, data.Index), header, destination);
                batches.Add(new(id, key, header, ticket));
                if (!isAdmitted && call.Node.Failpoints.RejectsQueuedBatches)
                    early.Add(data);
            }

            if (early.Count == 0)
                continue;
            call.Node.Metrics?.RejectedBatches.Add(early.Count);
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

    /// <summary>A batch that awaits its outcome. Only a non-idempotent batch has a ticket.</summary>
    private readonly record struct TrackedBatch(TopicIdPartition Id, TopicKey Topic, RecordBatchHeader Header, RetryBarrier.Ticket? Ticket);
}
