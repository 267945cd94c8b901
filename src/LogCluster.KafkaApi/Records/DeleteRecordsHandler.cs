using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;

namespace LogCluster.KafkaApi.Records;

/// <summary>
/// DeleteRecords 0-2 (KIP-107): raises the log start offset, to the high watermark for offset -1. The response waits for the live replicas.
/// Logs that are only compacted keep their records (POLICY_VIOLATION), and so do the cluster's own topics.
/// </summary>
internal sealed class DeleteRecordsHandler(BrokerEnvironment broker) : ApiHandler<DeleteRecordsRequest, DeleteRecordsResponse>
{
    private const long NoOffset = -1;

    protected override Verdict Authorize(DeleteRecordsRequest request, RequestContext context) =>
        Split(
            request.Topics,
            topic => context.Access.Check(AclOperation.Delete, Resource.Topic(topic.Name)),
            (response, topic, fault) =>
                response.Topics.Add(
                    new()
                    {
                        Name = topic.Name,
                        Partitions = topic.Partitions.ConvertAll(partition => new DeleteRecordsResponse.DeleteRecordsPartitionResult
                        {
                            PartitionIndex = partition.PartitionIndex,
                            LowWatermark = NoOffset,
                            ErrorCode = fault.Code,
                        }),
                    }
                )
        );

    protected override IEnumerable<string> ChangesOf(DeleteRecordsRequest request, DeleteRecordsResponse response) =>
        from topic in response.Topics
        from partition in topic.Partitions
        where partition.ErrorCode is ErrorCode.None or ErrorCode.RequestTimedOut
        select $"deleted records of topic/{topic.Name}, partition {partition.PartitionIndex}";

    protected override async ValueTask<DeleteRecordsResponse?> HandleAsync(DeleteRecordsRequest request, RequestContext context)
    {
        var timeout = TimeSpan.FromMilliseconds(Math.Max(request.TimeoutMs, 0));
        // Start all deletions before the first wait, so their replicas follow side by side.
        var started = request.Topics.ConvertAll(topic =>
            (
                topic.Name,
                Partitions: topic.Partitions.ConvertAll(wanted => (wanted.PartitionIndex, Outcome: Delete(topic.Name, wanted, timeout)))
            )
        );
        var response = new DeleteRecordsResponse();
        foreach (var (name, partitions) in started)
        {
            var topic = new DeleteRecordsResponse.DeleteRecordsTopicResult { Name = name };
            response.Topics.Add(topic);
            foreach (var (index, outcome) in partitions)
            {
                var (error, lowWatermark) = await outcome;
                topic.Partitions.Add(
                    new()
                    {
                        PartitionIndex = index,
                        ErrorCode = error,
                        LowWatermark = lowWatermark,
                    }
                );
            }
        }

        return response;
    }

    private Task<(ErrorCode Error, long LowWatermark)> Delete(
        string topic,
        DeleteRecordsRequest.DeleteRecordsPartition wanted,
        TimeSpan timeout
    )
    {
        var partition = broker.Partitions.Find(topic, wanted.PartitionIndex);
        if (partition is null)
            return Task.FromResult((broker.MissingPartition(byId: false, Uuid.Zero, topic, wanted.PartitionIndex), NoOffset));
        return broker.Metadata.Current.FindTopic(topic)?.IsInternal == true
            ? Task.FromResult((ErrorCode.InvalidTopicException, NoOffset))
            : RecordDeletion.DeleteAsync(partition, wanted.Offset, timeout).AsTask();
    }
}
