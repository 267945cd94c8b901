using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Transactions;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Replication;

namespace LogCluster.KafkaApi.Transactions;

/// <summary>Adapts transaction coordinator errors to the request version, for all transaction handlers.</summary>
internal static class TransactionApis
{
    /// <summary>Maps PRODUCER_FENCED to the error code that old clients understand.</summary>
    public static ErrorCode ForOldClients(ErrorCode error, bool isOld) =>
        isOld && error == ErrorCode.ProducerFenced ? ErrorCode.InvalidProducerEpoch : error;
}

/// <summary>
/// Handles AddPartitionsToTxn 0-5: adds partitions to a transaction. Clients use versions 0-3. Brokers use later versions, which support
/// several transactions and verify-only requests (KIP-890). PRODUCER_FENCED requires version 2.
/// </summary>
public sealed class AddPartitionsToTxnHandler(TransactionCoordinator transactions, MetadataCache metadata, MemoryBudget interBrokerBudget)
    : ApiHandler<AddPartitionsToTxnRequest, AddPartitionsToTxnResponse>
{
    /// <summary>The first version that only brokers send.</summary>
    private const short BrokerVersion = 4;

    private const short FencedVersion = 2;

    /// <summary>
    /// Always true, because brokers send the requests of many producers over one connection. Commands are posted before the first wait.
    /// </summary>
    public override bool IsPipelined => true;

    protected override Admission Authorize(AddPartitionsToTxnRequest request, RequestContext context)
    {
        if (context.Version >= BrokerVersion)
            return RequireNode(context, fault => new() { ErrorCode = fault.Code });
        var topics = request.V3AndBelowTopics;
        var ofTransaction = context.Access.Check(AclOperation.Write, Resource.TransactionalId(request.V3AndBelowTransactionalId));
        var denials = topics
            .Select(topic => topic.Name)
            .Distinct(StringComparer.Ordinal)
            .ToDictionary(
                name => name,
                name => ofTransaction ?? context.Access.Check(AclOperation.Write, Resource.Topic(name)),
                StringComparer.Ordinal
            );
        return Require(ofTransaction ?? denials.Values.FirstOrDefault(denial => denial is not null), _ =>
            new()
            {
                ResultsByTopicV3AndBelow = Describe(topics, partition =>
                    denials[partition.Topic]?.Code ?? Check(partition, ofBroker: false)
                ),
            }
        );
    }

    protected override async ValueTask<AddPartitionsToTxnResponse?> HandleAsync(AddPartitionsToTxnRequest request, RequestContext context)
    {
        if (context.Version < BrokerVersion)
        {
            var producer = new TransactionalProducer(
                request.V3AndBelowTransactionalId,
                request.V3AndBelowProducerId,
                request.V3AndBelowProducerEpoch
            );
            var results = await RunAsync(request.V3AndBelowTopics, ofBroker: false, partitions =>
                AddAsync(producer, partitions, ofBroker: false)
            );
            return new AddPartitionsToTxnResponse
            {
                ResultsByTopicV3AndBelow = Describe(request.V3AndBelowTopics, partition =>
                    TransactionApis.ForOldClients(results[partition], context.Version < FencedVersion)
                ),
            };
        }

        // The batches that wait for this request may hold all the memory of clients, on both brokers.
        context.Connection.UseBudget(interBrokerBudget);
        // Side by side, because one transaction may have to wait.
        return new AddPartitionsToTxnResponse { ResultsByTransaction = await request.Transactions.Select(HandleAsync).InOrderAsync() };
    }

    private async Task<AddPartitionsToTxnResponse.AddPartitionsToTxnResult> HandleAsync(
        AddPartitionsToTxnRequest.AddPartitionsToTxnTransaction asked
    )
    {
        var producer = new TransactionalProducer(asked.TransactionalId, asked.ProducerId, asked.ProducerEpoch);
        var result = new AddPartitionsToTxnResponse.AddPartitionsToTxnResult { TransactionalId = asked.TransactionalId };
        var errors = await RunAsync(asked.Topics, ofBroker: true, partitions => asked.OffsetsLeaderEpoch >= 0 && partitions.Count == 1
                ? ClaimAsync(partitions.Single())
            : asked.VerifyOnly ? VerifyAsync(producer, partitions)
            : AddAsync(producer, partitions, ofBroker: true));
        result.TopicResults = Describe(asked.Topics, partition => errors[partition]);
        return result;

        async Task<IReadOnlyDictionary<TopicPartition, ErrorCode>> ClaimAsync(TopicPartition partition)
        {
            var grant = await transactions.ClaimOffsetsAsync(producer, partition, adds: !asked.VerifyOnly, waits: false);
            (_, result.StartTimeMs, result.MaySkipFlush, result.CoordinatorEpoch) = grant;
            return new Dictionary<TopicPartition, ErrorCode> { [partition] = grant.Error };
        }
    }

    private async Task<IReadOnlyDictionary<TopicPartition, ErrorCode>> AddAsync(
        TransactionalProducer producer,
        IReadOnlyCollection<TopicPartition> partitions,
        bool ofBroker
    )
    {
        var error = await transactions.AddPartitionsAsync(producer, partitions, hasOwnEpoch: ofBroker, waits: !ofBroker);
        return partitions.ToDictionary(partition => partition, _ => error);
    }

    private async Task<IReadOnlyDictionary<TopicPartition, ErrorCode>> VerifyAsync(
        TransactionalProducer producer,
        IReadOnlyCollection<TopicPartition> partitions
    )
    {
        var (error, added) = await transactions.VerifyPartitionsAsync(producer);
        return partitions.ToDictionary(
            partition => partition,
            partition =>
                error != ErrorCode.None ? error
                : added.Contains(partition) ? ErrorCode.None
                : ErrorCode.TransactionAbortable
        );
    }

    /// <summary>Adds or verifies the partitions of one transaction. If any partition does not exist, none is processed.</summary>
    private async Task<IReadOnlyDictionary<TopicPartition, ErrorCode>> RunAsync(
        List<AddPartitionsToTxnRequest.AddPartitionsToTxnTopic> topics,
        bool ofBroker,
        Func<IReadOnlyCollection<TopicPartition>, Task<IReadOnlyDictionary<TopicPartition, ErrorCode>>> run
    )
    {
        var asked = topics.SelectMany(topic => topic.Partitions.Select(partition => new TopicPartition(topic.Name, partition))).ToHashSet();

        var results = asked.ToDictionary(partition => partition, partition => Check(partition, ofBroker));
        return results.Values.All(error => error == ErrorCode.OperationNotAttempted) ? await run(asked) : results;
    }

    private ErrorCode Check(TopicPartition partition, bool ofBroker)
    {
        // Brokers may add __consumer_offsets, but never __transaction_state: a transaction there could never complete.
        if (
            ofBroker
                ? partition.Topic == SystemTopic.Transactions.Name
                : metadata.Current.RoleOf(partition.Topic).Refuses(TopicOperation.JoinTransaction) is not null
        )
            return ErrorCode.TopicAuthorizationFailed;
        return metadata.Current.FindTopic(partition.Topic)?.Partitions.ContainsKey(partition.Partition) == true
            ? ErrorCode.OperationNotAttempted
            : ErrorCode.UnknownTopicOrPartition;
    }

    private static List<AddPartitionsToTxnResponse.AddPartitionsToTxnTopicResult> Describe(
        List<AddPartitionsToTxnRequest.AddPartitionsToTxnTopic> topics,
        Func<TopicPartition, ErrorCode> errorOf
    ) =>
        topics.ConvertAll(topic => new AddPartitionsToTxnResponse.AddPartitionsToTxnTopicResult
        {
            Name = topic.Name,
            ResultsByPartition = topic.Partitions.ConvertAll(partition => new AddPartitionsToTxnResponse.AddPartitionsToTxnPartitionResult
            {
                PartitionIndex = partition,
                PartitionErrorCode = errorOf(new TopicPartition(topic.Name, partition)),
            }),
        });
}

/// <summary>
/// Handles AddOffsetsToTxn 0-4: adds a group's <c>__consumer_offsets</c> partition to a transaction. PRODUCER_FENCED exists from version 2
/// on.
/// </summary>
public sealed class AddOffsetsToTxnHandler(TransactionCoordinator transactions, CoordinatorTopic offsetsTopic)
    : ApiHandler<AddOffsetsToTxnRequest, AddOffsetsToTxnResponse>
{
    private const short FencedVersion = 2;

    protected override Admission Authorize(AddOffsetsToTxnRequest request, RequestContext context) =>
        Require(
            context.Access.Check(AclOperation.Write, Resource.TransactionalId(request.TransactionalId))
                ?? context.Access.CheckGroupCommit(request.GroupId),
            fault => new() { ErrorCode = fault.Code }
        );

    protected override async ValueTask<AddOffsetsToTxnResponse?> HandleAsync(AddOffsetsToTxnRequest request, RequestContext context)
    {
        // A producer looks for the coordinator of the group only after this request, so the topic may not exist yet.
        if (await offsetsTopic.FindOrCreateAsync() is not { } topic)
            return new AddOffsetsToTxnResponse { ErrorCode = ErrorCode.CoordinatorNotAvailable };
        var partition = new TopicPartition(topic.Name, KeyPartitioner.PartitionOf(request.GroupId, topic.Partitions.Count));
        var producer = new TransactionalProducer(request.TransactionalId, request.ProducerId, request.ProducerEpoch);
        var error = await transactions.AddPartitionsAsync(producer, [partition], hasOwnEpoch: false, waits: true);
        return new AddOffsetsToTxnResponse { ErrorCode = TransactionApis.ForOldClients(error, context.Version < FencedVersion) };
    }
}

/// <summary>
/// Handles EndTxn 0-5: commits or aborts a transaction. From version 5, each transaction has its own producer epoch, and the response
/// contains the next epoch (KIP-890). PRODUCER_FENCED requires version 2.
/// </summary>
public sealed class EndTxnHandler(TransactionCoordinator transactions) : ApiHandler<EndTxnRequest, EndTxnResponse>
{
    private const short FencedVersion = 2;

    private const short OwnEpochVersion = 5;

    protected override Admission Authorize(EndTxnRequest request, RequestContext context) =>
        Require(context.Access.Check(AclOperation.Write, Resource.TransactionalId(request.TransactionalId)), fault =>
            new() { ErrorCode = fault.Code }
        );

    protected override async ValueTask<EndTxnResponse?> HandleAsync(EndTxnRequest request, RequestContext context)
    {
        var (response, _) = await transactions.EndAsync(request, hasOwnEpoch: context.Version >= OwnEpochVersion);
        response.ErrorCode = TransactionApis.ForOldClients(response.ErrorCode, context.Version < FencedVersion);
        return response;
    }
}

/// <summary>
/// Handles WriteTxnMarkers 1-2: appends a coordinator's commit or abort markers to partitions that this node leads. Version 2 indicates
/// whether each transaction has its own producer epoch (KIP-1228).
/// </summary>
public sealed class WriteTxnMarkersHandler(MarkerWriter markers, MemoryBudget interBrokerBudget)
    : ApiHandler<WriteTxnMarkersRequest, WriteTxnMarkersResponse>
{
    private const sbyte OwnEpochVersion = 2;

    /// <summary>Always true: all markers are appended before the first wait, so several transactions replicate concurrently.</summary>
    public override bool IsPipelined => true;

    /// <summary>
    /// Requires CLUSTER_ACTION or ALTER on the cluster. The latter lets administrators abort hanging transactions (KIP-1037).
    /// </summary>
    protected override Admission Authorize(WriteTxnMarkersRequest request, RequestContext context) =>
        context.Access.Allows(AclOperation.Alter, Resource.Cluster)
            ? Allowed
            : RequireNode(context, fault => new() { Markers = request.Markers.ConvertAll(marker => Reject(marker, fault)) });

    private static WriteTxnMarkersResponse.WritableTxnMarkerResult Reject(WriteTxnMarkersRequest.WritableTxnMarker marker, Fault fault) =>
        new()
        {
            ProducerId = marker.ProducerId,
            Topics = marker.Topics.ConvertAll(topic => new WriteTxnMarkersResponse.WritableTxnMarkerTopicResult
            {
                Name = topic.Name,
                Partitions = topic.PartitionIndexes.ConvertAll(index => new WriteTxnMarkersResponse.WritableTxnMarkerPartitionResult
                {
                    PartitionIndex = index,
                    ErrorCode = fault.Code,
                }),
            }),
        };

    protected override async ValueTask<WriteTxnMarkersResponse?> HandleAsync(WriteTxnMarkersRequest request, RequestContext context)
    {
        // Markers must not wait for memory that clients hold.
        if (context.Access.IsNode)
            context.Connection.UseBudget(interBrokerBudget);
        var writing = request.Markers.ConvertAll(asked =>
        {
            var end = new EndTransactionMarker(asked.TransactionResult, asked.CoordinatorEpoch);
            var marker = new TransactionMarker(
                asked.ProducerId,
                asked.ProducerEpoch,
                end,
                HasOwnEpoch: asked.TransactionVersion >= OwnEpochVersion
            )
            {
                StartedMs = asked.StartTimeMs,
            };
            return (
                asked.ProducerId,
                Topics: asked.Topics.ConvertAll(topic =>
                    (
                        topic.Name,
                        Partitions: topic.PartitionIndexes.ConvertAll(index =>
                            (Index: index, Error: markers.WriteAsync(marker, new TopicPartition(topic.Name, index)))
                        )
                    )
                )
            );
        });
        var response = new WriteTxnMarkersResponse();
        foreach (var (producerId, topics) in writing)
        {
            var result = new WriteTxnMarkersResponse.WritableTxnMarkerResult { ProducerId = producerId };
            foreach (var (name, partitions) in topics)
            {
                var topic = new WriteTxnMarkersResponse.WritableTxnMarkerTopicResult { Name = name };
                foreach (var (index, error) in partitions)
                    topic.Partitions.Add(new() { PartitionIndex = index, ErrorCode = await error });
                result.Topics.Add(topic);
            }

            response.Markers.Add(result);
        }

        if (!NodeClientIds.Contains(context.ClientId))
            context.Audit(DescribeForced(request, response));
        return response;
    }

    /// <summary>Describes the markers with which an administrator has ended transactions.</summary>
    private static IEnumerable<string> DescribeForced(WriteTxnMarkersRequest request, WriteTxnMarkersResponse response) =>
        from marker in request.Markers.Zip(response.Markers)
        from topic in marker.Second.Topics
        from partition in topic.Partitions
        where partition.ErrorCode == ErrorCode.None
        select $"{(marker.First.TransactionResult ? "committed" : "aborted")} the transaction of producer {marker.First.ProducerId} "
            + $"in topic/{topic.Name}, partition {partition.PartitionIndex}";
}

/// <summary>DescribeTransactions 0 (KIP-664): returns the transaction state of each requested transactional id.</summary>
public sealed class DescribeTransactionsHandler(TransactionCoordinator transactions)
    : ApiHandler<DescribeTransactionsRequest, DescribeTransactionsResponse>
{
    protected override Admission Authorize(DescribeTransactionsRequest request, RequestContext context) =>
        Split(
                request.TransactionalIds,
                id => context.Access.Check(AclOperation.Describe, Resource.TransactionalId(id)),
                (response, id, fault) => response.TransactionStates.Add(new() { TransactionalId = id, ErrorCode = fault.Code })
            )
            .Then(() =>
                Filter(response =>
                    response.TransactionStates.ForEach(state =>
                        state.Topics.RemoveAll(topic => !context.Access.Allows(AclOperation.Describe, Resource.Topic(topic.Topic)))
                    )
                )
            );

    protected override async ValueTask<DescribeTransactionsResponse?> HandleAsync(
        DescribeTransactionsRequest request,
        RequestContext context
    ) => await transactions.DescribeAsync(request);
}

/// <summary>
/// Handles ListTransactions 0-2: lists transactions, optionally filtered by state, producer id, duration (v1, KIP-994) or id pattern (v2,
/// KIP-1152).
/// </summary>
public sealed class ListTransactionsHandler(TransactionCoordinator transactions)
    : ApiHandler<ListTransactionsRequest, ListTransactionsResponse>
{
    protected override Admission Authorize(ListTransactionsRequest request, RequestContext context) =>
        Filter(response =>
            response.TransactionStates.RemoveAll(state =>
                !context.Access.Allows(AclOperation.Describe, Resource.TransactionalId(state.TransactionalId))
            )
        );

    protected override async ValueTask<ListTransactionsResponse?> HandleAsync(ListTransactionsRequest request, RequestContext context) =>
        await transactions.ListAsync(request);
}
