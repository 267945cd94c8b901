using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.KafkaApi.Groups;
using LogCluster.KafkaApi.Requests;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Queues;

/// <summary>
/// ShareFetch 1-2 (KIP-932): acknowledges records and acquires new ones. Version 2 may renew locks (KIP-1222) and limit the number of
/// records strictly (KIP-1206). It responds as soon as there is a record, whatever MinBytes says.
/// </summary>
public sealed class ShareFetchHandler(ShareSessions sessions, GroupProtocol protocol, AdvertisedListeners advertised)
    : ApiHandler<ShareFetchRequest, ShareFetchResponse>
{
    private const sbyte BatchOptimized = 0;

    /// <summary>
    /// The longest that a fetch waits while holding memory that other requests need. Without any wait, its client would busy-loop.
    /// </summary>
    private const int UnbudgetedWaitMsMax = 100;

    protected override Admission Authorize(ShareFetchRequest request, RequestContext context) =>
        Require(sessions.CheckAccess(context.Client, request.GroupId), fault => new() { ErrorCode = fault.Code });

    protected override async ValueTask<ShareFetchResponse?> HandleAsync(ShareFetchRequest request, RequestContext context)
    {
        if (protocol.CheckEnabled() is { } fault)
            return new() { ErrorCode = fault.Code, ErrorMessage = protocol.Refuse(context, fault) };
        var partitions = request
            .Topics.SelectMany(
                topic => topic.Partitions,
                (topic, partition) =>
                    (
                        Id: new TopicIdPartition(topic.TopicId, partition.PartitionIndex),
                        Acknowledgements: partition.AcknowledgementBatches.ConvertAll(Acknowledgement.From)
                    )
            )
            .ToList();
        var acknowledged = partitions.FindAll(partition => partition.Acknowledgements.Count > 0);
        if (
            (request.ShareSessionEpoch == ShareSessions.OpenEpoch && acknowledged.Count > 0)
            || (request.IsRenewAck && request.MaxRecords > 0)
        )
            return new() { ErrorCode = ErrorCode.InvalidRequest };
        var (error, round) = sessions.Begin(context.Client, request.GroupId, request.MemberId, request.ShareSessionEpoch);
        if (round is null)
            return new() { ErrorCode = error };
        context.ReleaseRequest();
        partitions.ForEach(partition => round.Add(partition.Id));
        acknowledged.ForEach(partition => round.Acknowledge(partition.Id, partition.Acknowledgements, request.IsRenewAck));
        round.Forget(
            request.ForgottenTopicsData.SelectMany(topic => topic.Partitions, (topic, index) => new TopicIdPartition(topic.TopicId, index))
        );
        if (request is { ShareSessionEpoch: not ShareSessions.CloseEpoch, MaxRecords: > 0 })
            await round.AcquireAsync(
                new(request.MaxRecords, request.MaxBytes, request.ShareAcquireMode == BatchOptimized),
                context.TryBudgetWait() ? request.MaxWaitMs : Math.Min(request.MaxWaitMs, UnbudgetedWaitMsMax),
                context.RequestBytes,
                context.EarlyCompletion
            );
        await round.CompleteAsync(request.ShareSessionEpoch == ShareSessions.CloseEpoch);
        return Respond(round, context);
    }

    private ShareFetchResponse Respond(ShareRound round, RequestContext context)
    {
        var response = new ShareFetchResponse { AcquisitionLockTimeoutMs = round.LockMs };
        var hints = advertised.HintsFor(context.Connection);
        foreach (var topic in round.Outcomes)
            response.Responses.Add(
                new() { TopicId = topic.Key, Partitions = [.. topic.Select(outcome => DataOf(outcome, hints.LeaderOf(outcome)))] }
            );
        response.NodeEndpoints = hints.Nodes;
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

/// <summary>ShareAcknowledge 1-2 (KIP-932): acknowledges records without fetching new ones.</summary>
public sealed class ShareAcknowledgeHandler(ShareSessions sessions, GroupProtocol protocol, AdvertisedListeners advertised)
    : ApiHandler<ShareAcknowledgeRequest, ShareAcknowledgeResponse>
{
    /// <summary>The epoch that a gateway sends for a session that another connection opened. Clients cannot use it.</summary>
    internal const int UncheckedEpoch = int.MinValue;

    protected override Admission Authorize(ShareAcknowledgeRequest request, RequestContext context) =>
        Require(sessions.CheckAccess(context.Client, request.GroupId), fault => new() { ErrorCode = fault.Code });

    protected override async ValueTask<ShareAcknowledgeResponse?> HandleAsync(ShareAcknowledgeRequest request, RequestContext context)
    {
        if (protocol.CheckEnabled() is { } fault)
            return new() { ErrorCode = fault.Code, ErrorMessage = protocol.Refuse(context, fault) };
        if (request.ShareSessionEpoch == ShareSessions.OpenEpoch)
            return new() { ErrorCode = ErrorCode.InvalidShareSessionEpoch };
        int? epoch = context.Relay.IsSplit && request.ShareSessionEpoch == UncheckedEpoch ? null : request.ShareSessionEpoch;
        var (error, round) = sessions.Begin(context.Client, request.GroupId, request.MemberId, epoch);
        if (round is null)
            return new() { ErrorCode = error };
        context.ReleaseRequest();
        foreach (var topic in request.Topics)
        {
            foreach (var partition in topic.Partitions)
                round.Acknowledge(
                    new(topic.TopicId, partition.PartitionIndex),
                    partition.AcknowledgementBatches.ConvertAll(Acknowledgement.From),
                    request.IsRenewAck
                );
        }
        await round.CompleteAsync(request.ShareSessionEpoch == ShareSessions.CloseEpoch);
        return Respond(round, context);
    }

    private ShareAcknowledgeResponse Respond(ShareRound round, RequestContext context)
    {
        var response = new ShareAcknowledgeResponse { AcquisitionLockTimeoutMs = round.LockMs };
        var hints = advertised.HintsFor(context.Connection);
        foreach (var topic in round.Outcomes)
            response.Responses.Add(
                new() { TopicId = topic.Key, Partitions = [.. topic.Select(outcome => DataOf(outcome, hints.LeaderOf(outcome)))] }
            );
        response.NodeEndpoints = hints.Nodes;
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
