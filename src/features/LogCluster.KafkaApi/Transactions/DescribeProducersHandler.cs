using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Controllers;
using LogCluster.Node.Records;
using LogCluster.Protocol;
using LogCluster.Storage.Producers;

namespace LogCluster.KafkaApi.Transactions;

/// <summary>
/// Handles DescribeProducers 0 (KIP-664): lists a partition's producers and their open transactions. Any replica can respond.
/// </summary>
public sealed class DescribeProducersHandler(PartitionFinder finder, MetadataCache metadata, TimeProvider time)
    : ApiHandler<DescribeProducersRequest, DescribeProducersResponse>
{
    protected override Admission Authorize(DescribeProducersRequest request, RequestContext context) =>
        Split(
            request.Topics,
            topic => context.Access.Check(AclOperation.Read, Resource.Topic(topic.Name)),
            (response, topic, fault) =>
                response.Topics.Add(
                    new() { Name = topic.Name, Partitions = topic.PartitionIndexes.ConvertAll(index => Reject(index, fault)) }
                )
        );

    protected override ValueTask<DescribeProducersResponse?> HandleAsync(DescribeProducersRequest request, RequestContext context)
    {
        var response = new DescribeProducersResponse();
        // Each partition once: a small request could otherwise ask for gigabytes.
        var described = new HashSet<(string Topic, int Index)>();
        foreach (var topic in request.Topics)
        {
            var fault = FaultOf(topic.Name);
            response.Topics.Add(
                new()
                {
                    Name = topic.Name,
                    Partitions =
                    [
                        .. topic
                            .PartitionIndexes.Where(index => described.Add((topic.Name, index)))
                            .Select(index => fault is null ? Describe(topic.Name, index) : Reject(index, fault)),
                    ],
                }
            );
        }

        return new(response);
    }

    private Fault? FaultOf(string topic) =>
        TopicNames.FaultOf(topic) is { } badName ? new Fault(ErrorCode.InvalidTopicException, badName)
        : metadata.Current.FindTopic(topic) is null ? Fault.UnknownTopic
        : null;

    private static DescribeProducersResponse.PartitionResponse Reject(int index, Fault fault) =>
        new()
        {
            PartitionIndex = index,
            ErrorCode = fault.Code,
            ErrorMessage = fault.Message,
        };

    private DescribeProducersResponse.PartitionResponse Describe(string topic, int index)
    {
        var partition = finder.Find(TopicKey.Named(topic), index);
        var error = partition is null
            ? finder.WhyMissing(TopicKey.Named(topic), index)
            : partition.Reading.Check(LeaderEpoch.None, alsoFollower: true);
        if (error != ErrorCode.None)
            return new() { PartitionIndex = index, ErrorCode = error };
        var active = partition!.Log.GetActiveProducers(time.WallClockMs());
        return new() { PartitionIndex = index, ActiveProducers = [.. active.Select(Describe)] };
    }

    private static DescribeProducersResponse.ProducerState Describe(ProducerState producer) =>
        new()
        {
            ProducerId = producer.ProducerId,
            ProducerEpoch = producer.Epoch,
            LastSequence = producer.LastSequence,
            LastTimestamp = producer.LastTimestampMs,
            CoordinatorEpoch = producer.CoordinatorEpoch,
            CurrentTxnStartOffset = producer.TransactionFirstOffset ?? -1,
        };
}
