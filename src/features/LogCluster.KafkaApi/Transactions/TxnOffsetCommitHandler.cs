using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Settings;
using LogCluster.Node.Transactions;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.KafkaApi.Transactions;

/// <summary>
/// Handles TxnOffsetCommit 0-6: commits a group's offsets within a transaction. The transaction coordinator first verifies that the
/// transaction includes the group's offsets partition, or adds that partition (v5+, KIP-890). Version 6 uses topic ids (KIP-1319).
/// </summary>
public sealed class TxnOffsetCommitHandler(GroupCoordinator groups, PartitionVerifier verifier, MetadataCache metadata, LiveConfig live)
    : ApiHandler<TxnOffsetCommitRequest, TxnOffsetCommitResponse>
{
    /// <summary>The first version that implicitly adds the group's offsets partition to the transaction.</summary>
    private const short AddingVersion = 5;

    /// <summary>The first version with TRANSACTION_ABORTABLE.</summary>
    private const short AbortableVersion = 4;

    private const short TopicIdVersion = 6;

    protected override Admission Authorize(TxnOffsetCommitRequest request, RequestContext context) =>
        Require(
                context.Access.Check(AclOperation.Write, Resource.TransactionalId(request.TransactionalId))
                    ?? context.Access.CheckGroupCommit(request.GroupId),
                fault => Respond(request.Topics, _ => fault.Code)
            )
            .Then(() =>
                Split(
                    request.Topics,
                    topic => context.Access.CheckOffsetChange(topic.Name, context.Version >= TopicIdVersion, topic.TopicId),
                    (response, topic, fault) => response.Topics.AddRange(Respond([topic], _ => fault.Code).Topics)
                )
            );

    protected override async ValueTask<TxnOffsetCommitResponse?> HandleAsync(TxnOffsetCommitRequest request, RequestContext context)
    {
        if (request.GroupId.Length == 0)
            return Respond(request.Topics, _ => ErrorCode.InvalidGroupId);
        var image = metadata.Current;
        var asked = request.Topics;
        foreach (var topic in asked.Where(_ => context.Version >= TopicIdVersion))
            topic.Name = image.TopicNamesById.GetValueOrDefault(topic.TopicId, "");
        request.Topics =
        [
            .. asked
                .Select(topic => new TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic
                {
                    Name = topic.Name,
                    Partitions = topic.Partitions.FindAll(partition => Exists(new(topic.Name, partition.PartitionIndex))),
                })
                .Where(topic => topic.Partitions.Count > 0),
        ];
        if (request.Topics.Count == 0)
            return Respond(asked, Missing);
        var guard = groups.StartVerification(request);
        OffsetsClaim? claim = null;
        // A 0.12 coordinator decides which transactions it exempts from flushes, so it must learn of every request
        // (docs/internals/coordinators.md#internal-state).
        if (image.OwnLevel == (short)ReleaseLevel.V012 || groups.PendingOffsets.MayHaveUnflushed(request.GroupId))
        {
            if (groups.PendingOffsets.LeaderEpochOf(request.GroupId) is { } epoch)
                claim = new(epoch, request.Topics.ConvertAll(topic => topic.Name));
            else
                return Respond(asked, id => Exists(id) ? groups.PendingOffsets.RefusalOf(request.GroupId) : Missing(id));
        }

        var verifies = guard is not null && (live.Current.TransactionPartitionVerificationEnable || context.Version >= AddingVersion);
        OffsetsGrant? grant = verifies || claim is not null ? await VerifyAsync(request, context.Version, claim, RenewGuard) : null;
        if (grant is { Error: not ErrorCode.None and var refusal })
            return Respond(asked, id => Exists(id) ? ForClient(refusal, context.Version) : Missing(id));

        var committed = await groups.CommitOffsetsAsync(request, context.Version, guard, topic => image.FindTopic(topic)!.Id, grant);
        var errors = committed
            .Topics.SelectMany(topic =>
                topic.Partitions.Select(partition => (Id: new TopicPartition(topic.Name, partition.PartitionIndex), partition.ErrorCode))
            )
            .DistinctBy(result => result.Id)
            .ToDictionary(result => result.Id, result => result.ErrorCode);
        return Respond(asked, id => errors.GetValueOrDefault(id, Missing(id)));

        bool RenewGuard()
        {
            var former = guard;
            guard = groups.StartVerification(request);
            return guard is not null && guard != former;
        }

        ErrorCode Missing(TopicPartition id) =>
            context.Version >= TopicIdVersion && id.Topic.Length == 0 ? ErrorCode.UnknownTopicId : ErrorCode.UnknownTopicOrPartition;

        bool Exists(TopicPartition id) =>
            image.FindTopic(id.Topic)?.Partitions.ContainsKey(id.Partition) == true && !image.IsHidden(id.Topic);
    }

    private async ValueTask<OffsetsGrant> VerifyAsync(
        TxnOffsetCommitRequest request,
        short version,
        OffsetsClaim? claim,
        Func<bool> renewGuard
    )
    {
        if (metadata.Current.FindTopic(SystemTopic.Offsets.Name) is not { } topic)
            return new(ErrorCode.NotCoordinator);
        var partition = new TopicPartition(topic.Name, KeyPartitioner.PartitionOf(request.GroupId, topic.Partitions.Count));
        var producer = new TransactionalProducer(request.TransactionalId, request.ProducerId, request.ProducerEpoch);
        var adds = version >= AddingVersion;
        return claim is null
            ? new((await verifier.AddOrVerifyAsync(producer, [partition], adds, renewGuard))[partition])
            : await verifier.ClaimOffsetsAsync(producer, partition, adds, claim.Value, renewGuard);
    }

    private static ErrorCode ForClient(ErrorCode error, short version) =>
        error switch
        {
            // Clients retry this without looking for another coordinator.
            ErrorCode.ConcurrentTransactions
            or ErrorCode.CoordinatorNotAvailable
            or ErrorCode.NotCoordinator
            or ErrorCode.UnknownTopicOrPartition => ErrorCode.CoordinatorLoadInProgress,
            ErrorCode.ProducerFenced => ErrorCode.InvalidProducerEpoch,
            ErrorCode.TransactionAbortable when version < AbortableVersion => ErrorCode.InvalidTxnState,
            _ => error,
        };

    private static TxnOffsetCommitResponse Respond(
        List<TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic> topics,
        Func<TopicPartition, ErrorCode> errorOf
    ) =>
        new()
        {
            Topics = topics.ConvertAll(topic => new TxnOffsetCommitResponse.TxnOffsetCommitResponseTopic
            {
                Name = topic.Name,
                TopicId = topic.TopicId,
                Partitions = topic.Partitions.ConvertAll(partition => new TxnOffsetCommitResponse.TxnOffsetCommitResponsePartition
                {
                    PartitionIndex = partition.PartitionIndex,
                    ErrorCode = errorOf(new TopicPartition(topic.Name, partition.PartitionIndex)),
                }),
            }),
        };
}
