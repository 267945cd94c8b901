using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>Routes the requests that are split by partition leader.</summary>
internal static class LeaderRoutes
{
    private const ErrorCode Lost = ErrorCode.NotLeaderOrFollower;

    public static IEnumerable<Route> All =>
        [
            Route.Of<ProduceRequest, ProduceResponse>(ProduceRoute.RunAsync),
            Route.Of<FetchRequest, FetchResponse>(FetchRoute.RunAsync),
            Route.Of<ShareFetchRequest, ShareFetchResponse>(ShareRoutes.FetchAsync),
            Route.Of<ShareAcknowledgeRequest, ShareAcknowledgeResponse>(ShareRoutes.AcknowledgeAsync),
            Route.Of<ListOffsetsRequest, ListOffsetsResponse>(ListOffsetsAsync),
            Route.Of<OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse>(FindEpochEndsAsync),
            Route.Of<DeleteRecordsRequest, DeleteRecordsResponse>(DeleteRecordsAsync),
            Route.Of<DescribeProducersRequest, DescribeProducersResponse>(DescribeProducersAsync),
            Route.Of<WriteTxnMarkersRequest, WriteTxnMarkersResponse>(WriteMarkersAsync),
        ];

    private static async Task<ListOffsetsResponse?> ListOffsetsAsync(SplitCall<ListOffsetsRequest, ListOffsetsResponse> call)
    {
        var topics = call.Request.Topics.SelectMany(topic =>
            call.ByLeader(
                call.Image.FindTopic(topic.Name),
                topic.Partitions,
                one => one.PartitionIndex,
                led => new ListOffsetsRequest.ListOffsetsTopic { Name = topic.Name, Partitions = led }
            )
        );
        var parts = call.Split(topics, (part, own) => part.Topics = own);
        var responses = await call.GatherAsync(parts, part => new() { Topics = part.Topics.ConvertAll(Fail) });
        return responses.Join(one => one.Topics, topic => topic.Name, topic => topic.Partitions);

        static ListOffsetsResponse.ListOffsetsTopicResponse Fail(ListOffsetsRequest.ListOffsetsTopic topic) =>
            new()
            {
                Name = topic.Name,
                Partitions = topic.Partitions.ConvertAll(one => new ListOffsetsResponse.ListOffsetsPartitionResponse
                {
                    PartitionIndex = one.PartitionIndex,
                    ErrorCode = Lost,
                }),
            };
    }

    private static async Task<OffsetForLeaderEpochResponse?> FindEpochEndsAsync(
        SplitCall<OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse> call
    )
    {
        var topics = call.Request.Topics.SelectMany(topic =>
            call.ByLeader(
                call.Image.FindTopic(topic.Topic),
                topic.Partitions,
                one => one.Partition,
                led => new OffsetForLeaderEpochRequest.OffsetForLeaderTopic { Topic = topic.Topic, Partitions = led }
            )
        );
        var parts = call.Split(topics, (part, own) => part.Topics = own);
        var responses = await call.GatherAsync(parts, part => new() { Topics = part.Topics.ConvertAll(Fail) });
        return responses.Join(one => one.Topics, topic => topic.Topic, topic => topic.Partitions);

        static OffsetForLeaderEpochResponse.OffsetForLeaderTopicResult Fail(OffsetForLeaderEpochRequest.OffsetForLeaderTopic topic) =>
            new()
            {
                Topic = topic.Topic,
                Partitions = topic.Partitions.ConvertAll(one => new OffsetForLeaderEpochResponse.EpochEndOffset
                {
                    Partition = one.Partition,
                    ErrorCode = Lost,
                }),
            };
    }

    private static async Task<DeleteRecordsResponse?> DeleteRecordsAsync(SplitCall<DeleteRecordsRequest, DeleteRecordsResponse> call)
    {
        var topics = call.Request.Topics.SelectMany(topic =>
            call.ByLeader(
                call.Image.FindTopic(topic.Name),
                topic.Partitions,
                one => one.PartitionIndex,
                led => new DeleteRecordsRequest.DeleteRecordsTopic { Name = topic.Name, Partitions = led }
            )
        );
        var parts = call.Split(topics, (part, own) => part.Topics = own);
        var responses = await call.GatherAsync(parts, part => new() { Topics = part.Topics.ConvertAll(Fail) });
        return responses.Join(one => one.Topics, topic => topic.Name, topic => topic.Partitions);

        static DeleteRecordsResponse.DeleteRecordsTopicResult Fail(DeleteRecordsRequest.DeleteRecordsTopic topic) =>
            new()
            {
                Name = topic.Name,
                Partitions = topic.Partitions.ConvertAll(one => new DeleteRecordsResponse.DeleteRecordsPartitionResult
                {
                    LowWatermark = -1,
                    PartitionIndex = one.PartitionIndex,
                    ErrorCode = Lost,
                }),
            };
    }

    private static async Task<DescribeProducersResponse?> DescribeProducersAsync(
        SplitCall<DescribeProducersRequest, DescribeProducersResponse> call
    )
    {
        var topics = call.Request.Topics.SelectMany(topic =>
            call.ByLeader(
                call.Image.FindTopic(topic.Name),
                topic.PartitionIndexes,
                one => one,
                led => new DescribeProducersRequest.TopicRequest { Name = topic.Name, PartitionIndexes = led }
            )
        );
        var parts = call.Split(topics, (part, own) => part.Topics = own);
        var responses = await call.GatherAsync(parts, part => new() { Topics = part.Topics.ConvertAll(Fail) });
        return responses.Join(one => one.Topics, topic => topic.Name, topic => topic.Partitions);

        static DescribeProducersResponse.TopicResponse Fail(DescribeProducersRequest.TopicRequest topic) =>
            new()
            {
                Name = topic.Name,
                Partitions = topic.PartitionIndexes.ConvertAll(one => new DescribeProducersResponse.PartitionResponse
                {
                    PartitionIndex = one,
                    ErrorCode = Lost,
                }),
            };
    }

    /// <summary>Splits WriteTxnMarkers by leader. Administrators use it to abort hanging transactions (KIP-664).</summary>
    private static async Task<WriteTxnMarkersResponse?> WriteMarkersAsync(SplitCall<WriteTxnMarkersRequest, WriteTxnMarkersResponse> call)
    {
        var markers = call.Request.Markers.SelectMany(marker =>
            marker.Topics.SelectMany(topic =>
                call.ByLeader(
                    call.Image.FindTopic(topic.Name),
                    topic.PartitionIndexes,
                    index => index,
                    led => new WriteTxnMarkersRequest.WritableTxnMarker
                    {
                        ProducerId = marker.ProducerId,
                        ProducerEpoch = marker.ProducerEpoch,
                        TransactionResult = marker.TransactionResult,
                        CoordinatorEpoch = marker.CoordinatorEpoch,
                        TransactionVersion = marker.TransactionVersion,
                        Topics = [new() { Name = topic.Name, PartitionIndexes = led }],
                    }
                )
            )
        );
        var parts = call.Split(markers, (part, own) => part.Markers = own);
        var responses = await call.GatherAsync(parts, part => new() { Markers = part.Markers.ConvertAll(Fail) });
        return responses.Join(one => one.Markers, marker => marker.ProducerId, marker => marker.Topics);

        static WriteTxnMarkersResponse.WritableTxnMarkerResult Fail(WriteTxnMarkersRequest.WritableTxnMarker marker) =>
            new()
            {
                ProducerId = marker.ProducerId,
                Topics = marker.Topics.ConvertAll(topic => new WriteTxnMarkersResponse.WritableTxnMarkerTopicResult
                {
                    Name = topic.Name,
                    Partitions = topic.PartitionIndexes.ConvertAll(index => new WriteTxnMarkersResponse.WritableTxnMarkerPartitionResult
                    {
                        PartitionIndex = index,
                        ErrorCode = Lost,
                    }),
                }),
            };
    }
}
