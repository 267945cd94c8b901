using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Messaging.Queues;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Queues;

/// <summary>
/// ShareFetch 1-2 (KIP-932): acknowledges records and acquires new ones. Version 2 may renew locks (KIP-1222) and limit the number of
/// records strictly (KIP-1206). It responds as soon as there is a record, whatever MinBytes says.
/// </summary>
internal sealed class ShareFetchHandler(BrokerEnvironment node) : ApiHandler<ShareFetchRequest, ShareFetchResponse>
{
    private const sbyte BatchOptimized = 0;

    /// <summary>Scattered batches are copied into one buffer.</summary>
    private const int BytesMax = 4 << 20;

    protected override Verdict Authorize(ShareFetchRequest request, RequestContext context) =>
        Require(context.Access.Check(AclOperation.Read, Resource.Group(request.GroupId ?? "")), fault => new() { ErrorCode = fault.Code });

    protected override async ValueTask<ShareFetchResponse?> HandleAsync(ShareFetchRequest request, RequestContext context)
    {
        if (ShareGroupApis.CheckEnabled(node) is { } fault)
            return new() { ErrorCode = fault.Code, ErrorMessage = node.Refuse(context, fault) };
        var partitions = request
            .Topics.SelectMany(
                topic => topic.Partitions,
                (topic, partition) =>
                    (
                        Id: new TopicIdPartition(topic.TopicId, partition.PartitionIndex),
                        Acknowledgements: partition.AcknowledgementBatches.ConvertAll(batch => new Acknowledgement(
                            batch.FirstOffset,
                            batch.LastOffset,
                            batch.AcknowledgeTypes
                        ))
                    )
            )
            .ToList();
        var acknowledged = partitions.FindAll(partition => partition.Acknowledgements.Count > 0);
        if (
            (request.ShareSessionEpoch == ShareSessions.OpenEpoch && acknowledged.Count > 0)
            || (request.IsRenewAck && request.MaxRecords > 0)
        )
            return new() { ErrorCode = ErrorCode.InvalidRequest };
        var (error, session) = node.Queues.Sessions.Begin(request.GroupId, request.MemberId, request.ShareSessionEpoch, context.Connection);
        if (session is null)
            return new() { ErrorCode = error };
        context.ReleaseRequest();
        var round = new ShareRound(node, context, session);
        partitions.ForEach(partition => round.Add(partition.Id));
        acknowledged.ForEach(partition => round.Acknowledge(partition.Id, partition.Acknowledgements, request.IsRenewAck));
        session.Partitions.ExceptWith(
            request.ForgottenTopicsData.SelectMany(topic => topic.Partitions, (topic, index) => new TopicIdPartition(topic.TopicId, index))
        );
        if (request is { ShareSessionEpoch: not ShareSessions.CloseEpoch, MaxRecords: > 0 })
        {
            using var wait = BudgetedWait.Begin(
                node.WaitingBudget,
                request.MaxWaitMs,
                ShareRound.ShortWaitMax,
                session.Partitions.Count,
                context.RequestBytes
            );
            var bytes = Math.Clamp(request.MaxBytes, 0, Math.Min(BytesMax, context.Usage?.FetchBytesMax ?? BytesMax));
            await round.AcquireAsync(new(request.MaxRecords, bytes, request.ShareAcquireMode == BatchOptimized), wait.Time);
        }
        await round.CompleteAsync(request.ShareSessionEpoch == ShareSessions.CloseEpoch);
        return Respond(round, context);
    }

    private ShareFetchResponse Respond(ShareRound round, RequestContext context)
    {
        var (response, hints) = (
            new ShareFetchResponse { AcquisitionLockTimeoutMs = round.LockMs },
            new LeaderHints(node, context.Connection)
        );
        foreach (var topic in round.Outcomes)
            response.Responses.Add(
                new() { TopicId = topic.Key, Partitions = [.. topic.Select(outcome => DataOf(outcome, outcome.LeaderIn(hints)))] }
            );
        foreach (var (id, address, rack) in hints.Nodes)
            response.NodeEndpoints.Add(
                new()
                {
                    NodeId = id.Value,
                    Host = address.Host,
                    Port = address.Port,
                    Rack = rack,
                }
            );
        return response;
    }

    private static ShareFetchResponse.PartitionData DataOf(ShareOutcome outcome, (int Id, int Epoch) leader) =>
        new()
        {
            PartitionIndex = outcome.Id.Partition,
            ErrorCode = outcome.Error,
            AcknowledgeErrorCode = outcome.AcknowledgeError,
            Records = outcome.Records,
            AcquiredRecords = outcome.Acquired,
            CurrentLeader = new() { LeaderId = leader.Id, LeaderEpoch = leader.Epoch },
        };
}

/// <summary>ShareAcknowledge 1-2 (KIP-932): the same without a fetch.</summary>
internal sealed class ShareAcknowledgeHandler(BrokerEnvironment node) : ApiHandler<ShareAcknowledgeRequest, ShareAcknowledgeResponse>
{
    protected override Verdict Authorize(ShareAcknowledgeRequest request, RequestContext context) =>
        Require(context.Access.Check(AclOperation.Read, Resource.Group(request.GroupId ?? "")), fault => new() { ErrorCode = fault.Code });

    protected override async ValueTask<ShareAcknowledgeResponse?> HandleAsync(ShareAcknowledgeRequest request, RequestContext context)
    {
        if (ShareGroupApis.CheckEnabled(node) is { } fault)
            return new() { ErrorCode = fault.Code, ErrorMessage = node.Refuse(context, fault) };
        if (request.ShareSessionEpoch == ShareSessions.OpenEpoch)
            return new() { ErrorCode = ErrorCode.InvalidShareSessionEpoch };
        var (error, session) = node.Queues.Sessions.Begin(request.GroupId, request.MemberId, request.ShareSessionEpoch, context.Connection);
        if (session is null)
            return new() { ErrorCode = error };
        context.ReleaseRequest();
        var round = new ShareRound(node, context, session);
        foreach (var topic in request.Topics)
        {
            foreach (var partition in topic.Partitions)
                round.Acknowledge(
                    new(topic.TopicId, partition.PartitionIndex),
                    partition.AcknowledgementBatches.ConvertAll(batch => new Acknowledgement(
                        batch.FirstOffset,
                        batch.LastOffset,
                        batch.AcknowledgeTypes
                    )),
                    request.IsRenewAck
                );
        }
        await round.CompleteAsync(request.ShareSessionEpoch == ShareSessions.CloseEpoch);
        return Respond(round, context);
    }

    private ShareAcknowledgeResponse Respond(ShareRound round, RequestContext context)
    {
        var (response, hints) = (
            new ShareAcknowledgeResponse { AcquisitionLockTimeoutMs = round.LockMs },
            new LeaderHints(node, context.Connection)
        );
        foreach (var topic in round.Outcomes)
            response.Responses.Add(
                new() { TopicId = topic.Key, Partitions = [.. topic.Select(outcome => DataOf(outcome, outcome.LeaderIn(hints)))] }
            );
        foreach (var (id, address, rack) in hints.Nodes)
            response.NodeEndpoints.Add(
                new()
                {
                    NodeId = id.Value,
                    Host = address.Host,
                    Port = address.Port,
                    Rack = rack,
                }
            );
        return response;
    }

    private static ShareAcknowledgeResponse.PartitionData DataOf(ShareOutcome outcome, (int Id, int Epoch) leader) =>
        new()
        {
            PartitionIndex = outcome.Id.Partition,
            ErrorCode = outcome.AcknowledgeError,
            CurrentLeader = new() { LeaderId = leader.Id, LeaderEpoch = leader.Epoch },
        };
}
