using LogCluster.Core;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Records;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Records;

/// <summary>
/// Handles DeleteRecords 0-2 (KIP-107): advances the log start offset, and waits for the live replicas. Offset -1 means the high watermark.
/// Rejects compact-only topics (POLICY_VIOLATION), internal topics and the topics of AMQP queues.
/// </summary>
public sealed class DeleteRecordsHandler(DeletionService service) : ApiHandler<DeleteRecordsRequest, DeleteRecordsResponse>
{
    protected override Admission Authorize(DeleteRecordsRequest request, RequestContext context) => CheckedByHandler;

    protected override IEnumerable<string> ChangesOf(DeleteRecordsRequest request, DeleteRecordsResponse response) =>
        from topic in request.Topics.Zip(response.Topics)
        from partition in topic.First.Partitions.Zip(topic.Second.Partitions)
        where partition.Second.ErrorCode is ErrorCode.None or ErrorCode.RequestTimedOut or ErrorCode.KafkaStorageError
        let offset = partition.First.Offset < 0 ? partition.Second.LowWatermark : partition.First.Offset
        select $"deleted records of topic/{topic.First.Name}, partition {partition.First.PartitionIndex}, "
            + $"before {(offset < 0 ? "the high watermark" : $"offset {offset}")}";

    protected override async ValueTask<DeleteRecordsResponse?> HandleAsync(DeleteRecordsRequest request, RequestContext context)
    {
        var timeout = TimeSpan.FromMilliseconds(Math.Max(request.TimeoutMs, 0));
        var outcomes = await service.DeleteAsync(
            context.Client,
            request.Topics.SelectMany(topic => topic.Partitions, (topic, wanted) => (topic.Name, wanted.PartitionIndex, wanted.Offset)),
            timeout
        );
        var (response, next) = (new DeleteRecordsResponse(), 0);
        foreach (var asked in request.Topics)
        {
            var topic = new DeleteRecordsResponse.DeleteRecordsTopicResult { Name = asked.Name };
            response.Topics.Add(topic);
            foreach (var wanted in asked.Partitions)
            {
                var (error, lowWatermark) = outcomes[next++];
                topic.Partitions.Add(
                    new()
                    {
                        PartitionIndex = wanted.PartitionIndex,
                        ErrorCode = error,
                        LowWatermark = lowWatermark,
                    }
                );
            }
        }

        return response;
    }
}
