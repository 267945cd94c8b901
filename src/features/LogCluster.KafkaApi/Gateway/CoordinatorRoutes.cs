using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>Routes requests to their group or transaction coordinators.</summary>
internal static class CoordinatorRoutes
{
    /// <summary>The error for an unreachable coordinator. Clients rediscover the coordinator and retry.</summary>
    private const ErrorCode Lost = ErrorCode.CoordinatorNotAvailable;

    /// <summary>The first version of OffsetFetch with several groups (KIP-709).</summary>
    private const short SeveralGroupsVersion = 8;

    /// <summary>The first version of AddPartitionsToTxn with several transactions (KIP-890).</summary>
    private const short SeveralTransactionsVersion = 4;

    public static IEnumerable<Route> All =>
        [
            OfOne<JoinGroupRequest, JoinGroupResponse>(
                Groups,
                one => one.GroupId,
                one =>
                    new()
                    {
                        ErrorCode = Lost,
                        MemberId = one.MemberId,
                        ProtocolName = "",
                    }
            ),
            OfOne<SyncGroupRequest, SyncGroupResponse>(Groups, one => one.GroupId, _ => new() { ErrorCode = Lost }),
            OfOne<HeartbeatRequest, HeartbeatResponse>(Groups, one => one.GroupId, _ => new() { ErrorCode = Lost }),
            OfOne<LeaveGroupRequest, LeaveGroupResponse>(Groups, one => one.GroupId, _ => new() { ErrorCode = Lost }),
            OfOne<ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse>(
                Groups,
                one => one.GroupId,
                _ => new() { ErrorCode = Lost }
            ),
            OfOne<ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse>(Groups, one => one.GroupId, _ => new() { ErrorCode = Lost }),
            OfOne<StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse>(Groups, one => one.GroupId, _ => new() { ErrorCode = Lost }),
            OfOne<StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse>(
                Groups,
                one => one.GroupId,
                _ => new() { ErrorCode = Lost }
            ),
            OfOne<OffsetDeleteRequest, OffsetDeleteResponse>(Groups, one => one.GroupId, _ => new() { ErrorCode = Lost }),
            OfOne<AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse>(
                Groups,
                one => one.GroupId,
                _ => new() { ErrorCode = Lost }
            ),
            OfOne<DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse>(
                Groups,
                one => one.GroupId,
                _ => new() { ErrorCode = Lost }
            ),
            OfOne<OffsetCommitRequest, OffsetCommitResponse>(Groups, one => one.GroupId, Fail),
            OfOne<TxnOffsetCommitRequest, TxnOffsetCommitResponse>(Groups, one => one.GroupId, Fail),
            OfOne<InitProducerIdRequest, InitProducerIdResponse>(Transactions, one => one.TransactionalId, _ => new() { ErrorCode = Lost }),
            OfOne<AddOffsetsToTxnRequest, AddOffsetsToTxnResponse>(
                Transactions,
                one => one.TransactionalId,
                _ => new() { ErrorCode = Lost }
            ),
            OfOne<EndTxnRequest, EndTxnResponse>(Transactions, one => one.TransactionalId, _ => new() { ErrorCode = Lost }),
            Route.Of<AddPartitionsToTxnRequest, AddPartitionsToTxnResponse>(AddPartitionsAsync),
            OfMany<DescribeGroupsRequest, DescribeGroupsResponse, DescribeGroupsResponse.DescribedGroup>(
                Groups,
                one => one.Groups,
                (part, own) => part.Groups = own,
                one => one.Groups,
                id => new() { GroupId = id, ErrorCode = Lost }
            ),
            OfMany<ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, ConsumerGroupDescribeResponse.DescribedGroup>(
                Groups,
                one => one.GroupIds,
                (part, own) => part.GroupIds = own,
                one => one.Groups,
                id => new() { GroupId = id, ErrorCode = Lost }
            ),
            OfMany<ShareGroupDescribeRequest, ShareGroupDescribeResponse, ShareGroupDescribeResponse.DescribedGroup>(
                Groups,
                one => one.GroupIds,
                (part, own) => part.GroupIds = own,
                one => one.Groups,
                id => new() { GroupId = id, ErrorCode = Lost }
            ),
            OfMany<StreamsGroupDescribeRequest, StreamsGroupDescribeResponse, StreamsGroupDescribeResponse.DescribedGroup>(
                Groups,
                one => one.GroupIds,
                (part, own) => part.GroupIds = own,
                one => one.Groups,
                id => new() { GroupId = id, ErrorCode = Lost }
            ),
            OfMany<DeleteGroupsRequest, DeleteGroupsResponse, DeleteGroupsResponse.DeletableGroupResult>(
                Groups,
                one => one.GroupsNames,
                (part, own) => part.GroupsNames = own,
                one => one.Results,
                id => new() { GroupId = id, ErrorCode = Lost }
            ),
            OfMany<DescribeTransactionsRequest, DescribeTransactionsResponse, DescribeTransactionsResponse.DescribedTransaction>(
                Transactions,
                one => one.TransactionalIds,
                (part, own) => part.TransactionalIds = own,
                one => one.TransactionStates,
                id => new() { TransactionalId = id, ErrorCode = Lost }
            ),
            Route.Of<OffsetFetchRequest, OffsetFetchResponse>(FetchOffsetsAsync),
            Route.Of<DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse>(DescribeShareOffsetsAsync),
        ];

    private static SystemTopic Groups => SystemTopic.Offsets;

    private static SystemTopic Transactions => SystemTopic.Transactions;

    /// <summary>Creates a route that forwards the whole request to its key's coordinator. Without a key it is served locally.</summary>
    private static Route OfOne<TRequest, TResponse>(SystemTopic kind, Func<TRequest, string?> keyOf, Func<TRequest, TResponse> lost)
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse> =>
        Route.Of<TRequest, TResponse>(async call =>
            (await call.GatherAsync([call.PartFor(call.CoordinatorOf(kind, keyOf(call.Request)))], lost))[0]
        );

    /// <summary>Creates a route that splits a list of keys by coordinator and merges the results.</summary>
    private static Route OfMany<TRequest, TResponse, TResult>(
        SystemTopic kind,
        Func<TRequest, List<string>> keysOf,
        Action<TRequest, List<string>> setKeys,
        Func<TResponse, List<TResult>> resultsOf,
        Func<string, TResult> lost
    )
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse>, new() =>
        Route.Of<TRequest, TResponse>(async call =>
        {
            var parts = call.Split(keysOf(call.Request).Select(key => (call.CoordinatorOf(kind, key), key)), setKeys);
            var responses = await call.GatherAsync(parts, part =>
            {
                var response = new TResponse();
                resultsOf(response).AddRange(keysOf(part).Select(lost));
                return response;
            });
            return responses.Join(resultsOf);
        });

    private static async Task<AddPartitionsToTxnResponse?> AddPartitionsAsync(
        SplitCall<AddPartitionsToTxnRequest, AddPartitionsToTxnResponse> call
    )
    {
        var transactions = call.Request.Transactions.Select(one => (call.CoordinatorOf(Transactions, one.TransactionalId), one));
        var parts =
            call.Context.Version >= SeveralTransactionsVersion
                ? call.Split(transactions, (part, own) => part.Transactions = own)
                : [call.PartFor(call.CoordinatorOf(Transactions, call.Request.V3AndBelowTransactionalId))];
        var responses = await call.GatherAsync(parts, Fail);
        return responses.Find(one => one.ErrorCode != ErrorCode.None) ?? responses.Join(one => one.ResultsByTransaction);
    }

    private static async Task<OffsetFetchResponse?> FetchOffsetsAsync(SplitCall<OffsetFetchRequest, OffsetFetchResponse> call)
    {
        var groups = call.Request.Groups.Select(group => (call.CoordinatorOf(Groups, group.GroupId), group));
        var parts =
            call.Context.Version >= SeveralGroupsVersion
                ? call.Split(groups, (part, own) => part.Groups = own)
                : [call.PartFor(call.CoordinatorOf(Groups, call.Request.GroupId))];
        return (await call.GatherAsync(parts, Fail)).Join(one => one.Groups);
    }

    private static async Task<DescribeShareGroupOffsetsResponse?> DescribeShareOffsetsAsync(
        SplitCall<DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse> call
    )
    {
        var groups = call.Request.Groups.Select(group => (call.CoordinatorOf(Groups, group.GroupId), group));
        return (await call.GatherAsync(call.Split(groups, (part, own) => part.Groups = own), Fail)).Join(one => one.Groups);
    }

    private static DescribeShareGroupOffsetsResponse Fail(DescribeShareGroupOffsetsRequest request) =>
        new()
        {
            Groups = request.Groups.ConvertAll(group => new DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseGroup
            {
                GroupId = group.GroupId,
                ErrorCode = Lost,
            }),
        };

    /// <summary>
    /// Builds the response for an unreachable coordinator. It includes partition errors, because version 1 has no top-level error and its
    /// consumer would assume that no offset is committed.
    /// </summary>
    private static OffsetFetchResponse Fail(OffsetFetchRequest request) =>
        new()
        {
            ErrorCode = Lost,
            Groups = request.Groups.ConvertAll(group => new OffsetFetchResponse.OffsetFetchResponseGroup
            {
                GroupId = group.GroupId,
                ErrorCode = Lost,
            }),
            Topics = (request.Topics ?? []).ConvertAll(topic => new OffsetFetchResponse.OffsetFetchResponseTopic
            {
                Name = topic.Name,
                Partitions = topic.PartitionIndexes.ConvertAll(index => new OffsetFetchResponse.OffsetFetchResponsePartition
                {
                    PartitionIndex = index,
                    CommittedOffset = -1,
                    ErrorCode = Lost,
                }),
            }),
        };

    private static OffsetCommitResponse Fail(OffsetCommitRequest request) =>
        new()
        {
            Topics = request.Topics.ConvertAll(topic => new OffsetCommitResponse.OffsetCommitResponseTopic
            {
                Name = topic.Name,
                TopicId = topic.TopicId,
                Partitions = topic.Partitions.ConvertAll(one => new OffsetCommitResponse.OffsetCommitResponsePartition
                {
                    PartitionIndex = one.PartitionIndex,
                    ErrorCode = Lost,
                }),
            }),
        };

    private static TxnOffsetCommitResponse Fail(TxnOffsetCommitRequest request) =>
        new()
        {
            Topics = request.Topics.ConvertAll(topic => new TxnOffsetCommitResponse.TxnOffsetCommitResponseTopic
            {
                Name = topic.Name,
                TopicId = topic.TopicId,
                Partitions = topic.Partitions.ConvertAll(one => new TxnOffsetCommitResponse.TxnOffsetCommitResponsePartition
                {
                    PartitionIndex = one.PartitionIndex,
                    ErrorCode = Lost,
                }),
            }),
        };

    private static AddPartitionsToTxnResponse Fail(AddPartitionsToTxnRequest request) =>
        new()
        {
            ResultsByTopicV3AndBelow = request.V3AndBelowTopics.ConvertAll(Fail),
            ResultsByTransaction = request.Transactions.ConvertAll(one => new AddPartitionsToTxnResponse.AddPartitionsToTxnResult
            {
                TransactionalId = one.TransactionalId,
                TopicResults = one.Topics.ConvertAll(Fail),
            }),
        };

    private static AddPartitionsToTxnResponse.AddPartitionsToTxnTopicResult Fail(AddPartitionsToTxnRequest.AddPartitionsToTxnTopic topic) =>
        new()
        {
            Name = topic.Name,
            ResultsByPartition = topic.Partitions.ConvertAll(index => new AddPartitionsToTxnResponse.AddPartitionsToTxnPartitionResult
            {
                PartitionIndex = index,
                PartitionErrorCode = Lost,
            }),
        };
}
