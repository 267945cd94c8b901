using System.Runtime.CompilerServices;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.KafkaApi.Requests;
using LogCluster.Networking;
using LogCluster.Node.Records;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;

namespace LogCluster.KafkaApi.Records;

/// <summary>
/// Handles Fetch 4-18: returns whole batches to consumers and followers, from memory or directly from segment files. Waits if fewer than
/// MinBytes are available. Supports fetch sessions (KIP-227), log divergence detection (KIP-595), rack-aware follower fetching (v11+,
/// KIP-392) and leader hints (v12+, KIP-951).
/// </summary>
public sealed class FetchHandler(FetchService service, FetchSessionCache sessions, AdvertisedListeners advertised, TimeProvider time)
    : ApiHandler<FetchRequest, FetchResponse>
{
    private const sbyte ReadCommitted = 1;
    private const short TopicIdVersion = 13;
    private const short CurrentLeaderVersion = 12;
    private const short NodeEndpointsVersion = 16;

    /// <summary>The first Fetch version in which consumers may read from followers (KIP-392).</summary>
    private const short FollowerReadVersion = 11;

    /// <summary>The first Fetch version in which a follower sends its broker epoch (KIP-903).</summary>
    private const short ReplicaStateVersion = 15;

    /// <summary>
    /// The pipelining limit: a fetch behind this many pending requests blocks its connection's next request. Nothing else bounds the memory
    /// of short waits. Followers need two, to add partitions to a waiting fetch.
    /// </summary>
    private const int PipelinedMax = 2;

    private readonly ConditionalWeakTable<Connection, FollowerResponses> _followers = [];

    public override bool IsPipelined => true;

    protected override Admission Authorize(FetchRequest request, RequestContext context) => CheckedByHandler;

    protected override ValueTask<FetchResponse?> HandleAsync(FetchRequest request, RequestContext context)
    {
        if (context.Connection.InFlight < PipelinedMax)
            return FetchAsync(request, context);
        var fetch = FetchAsync(request, context).AsTask();
        context.Ordered = fetch;
        return new(fetch);
    }

    private async ValueTask<FetchResponse?> FetchAsync(FetchRequest request, RequestContext context)
    {
        await sessions.EndPreviousFetchAsync(request, context.Connection);
        var error = sessions.Begin(request, usesTopicIds: context.Version >= TopicIdVersion, context.Connection, out var session);
        if (error != ErrorCode.None)
            return new FetchResponse { ErrorCode = error };
        using var targets = session is null ? TargetsOf(request) : null;
        using var completeNow = context.EarlyCompletion.Register(static waiting => ((FetchTargets?)waiting)?.Interrupt(), targets);
        context.ReleaseRequest();
        try
        {
            var options = OptionsOf(request, context) with { HasSession = session is not null };
            var follower = options.Replica == NodeId.None ? null : _followers.GetValue(context.Connection, static _ => new());
            options = options with { SentAfterMs = follower?.EarliestSendMs(request) };
            using var round = await service.FetchAsync(context.Client, options, session?.Targets ?? targets!);
            var response = Respond(round, session, isFull: session is null || request.SessionEpoch == 0, request.WantsMarks);
            if (context.Version >= CurrentLeaderVersion)
                HintAtLeaders(response, context);
            follower?.OnResponse(time.MonotonicMs());
            round.TakeSlices();
            return response;
        }
        finally
        {
            session?.EndFetch();
        }
    }

    private static FetchOptions OptionsOf(FetchRequest request, RequestContext context)
    {
        var replicaId = context.Version >= ReplicaStateVersion ? request.ReplicaState?.ReplicaId ?? -1 : request.ReplicaId;
        return new(request.MinBytes, request.MaxBytes, request.MaxWaitMs, context.RequestBytes)
        {
            Replica = replicaId >= 0 ? new NodeId(replicaId) : NodeId.None,
            ReplicaEpoch = request.ReplicaState?.ReplicaEpoch ?? InSyncMember.UnknownEpoch,
            IsReadCommitted = request.IsolationLevel == ReadCommitted,
            MayReadFromFollower = context.Version >= FollowerReadVersion,
            LacksBudget = !context.TryBudgetWait(),
            Rack = request.RackId,
            WantsBucketErrors = request.WantsBucketErrors,
            IsStandby = request.IsStandby,
            UsesTopicIds = context.Version >= TopicIdVersion,
        };
    }

    private FetchTargets TargetsOf(FetchRequest request)
    {
        var targets = new FetchTargets(time);
        foreach (var topic in request.Topics)
        {
            foreach (var partition in topic.Partitions)
                targets.Add(new FetchKey(topic.TopicId, topic.Topic, partition.Partition), FetchSession.PositionOf(partition));
        }

        return targets;
    }

    private static FetchResponse Respond(FetchRound round, FetchSession? session, bool isFull, bool wantsMarks)
    {
        var response = new FetchResponse { SessionId = session?.Id ?? 0 };
        FetchResponse.FetchableTopicResponse? topic = null;
        for (var i = 0; i < round.Count; i++)
        {
            var (target, isHere, read) = round[i];
            if (!isFull && !HasNews(target, read))
                continue;
            // A replica that must truncate ignores the rest, so send these offsets again later.
            (target.SentHighWatermark, target.SentLogStartOffset) = read.Diverging is null
                ? (read.HighWatermark, read.LogStartOffset)
                : (-1, -1);
            if (topic is null || topic.TopicId != target.Key.TopicId || topic.Topic != target.Key.TopicName)
            {
                topic = new() { Topic = target.Key.TopicName, TopicId = target.Key.TopicId };
                response.Responses.Add(topic);
            }

            var data = Describe(target, isHere, read, wantsMarks);
            data.MayFetchAhead = round.AllowsFetchAhead && read.MayFetchAhead;
            topic.Partitions.Add(data);
            if (read.LengthBytes > 0)
                session?.Targets.MoveToEnd(target);
        }

        return response;
    }

    private static bool HasNews(FetchTarget target, in PartitionRead read) =>
        read.LengthBytes > 0
        || read.Error != ErrorCode.None
        || read.Diverging is not null
        || read.PreferredReplica is not null
        || read.RequiresDurableStart
        || read.HighWatermark != target.SentHighWatermark
        || read.LogStartOffset != target.SentLogStartOffset;

    private static FetchResponse.PartitionData Describe(FetchTarget target, bool isHere, in PartitionRead read, bool wantsMark)
    {
        var data = new FetchResponse.PartitionData
        {
            PartitionIndex = target.Key.Partition,
            ErrorCode = read.Error,
            HighWatermark = read.HighWatermark,
            LastStableOffset = read.LastStableOffset,
            LogStartOffset = read.LogStartOffset,
            AbortedTransactions =
                read.AbortedTransactions is { } aborted
                    ?
                    [
                        .. aborted.Select(transaction => new FetchResponse.AbortedTransaction
                        {
                            ProducerId = transaction.ProducerId,
                            FirstOffset = transaction.FirstOffset,
                        }),
                    ]
                : !isHere && read.Error != ErrorCode.NotLeaderOrFollower ? []
                : null,
            PreferredReadReplica = read.PreferredReplica?.Value ?? NodeId.None.Value,
            OffsetAfterDamage = read.OffsetAfterDamage,
            RequiresDurableStart = read.RequiresDurableStart,
            Records = read.Slice is { } slice ? new RecordData(slice) : RecordData.Empty,
        };
        if (read.Diverging is { } diverging)
            data.DivergingEpoch = new() { Epoch = diverging.Epoch.Value, EndOffset = diverging.Offset };
        if (wantsMark && read.Mark is { } mark)
            (data.MarkEndOffset, data.MarkId) = mark;
        return data;
    }

    private void HintAtLeaders(FetchResponse response, RequestContext context)
    {
        LeaderHints? hints = null;
        foreach (var topic in response.Responses)
        {
            foreach (var partition in topic.Partitions)
            {
                if (partition.ErrorCode is not (ErrorCode.NotLeaderOrFollower or ErrorCode.FencedLeaderEpoch))
                    continue;
                hints ??= advertised.HintsFor(context.Connection);
                if (hints.Find(topic.TopicId, topic.Topic, partition.PartitionIndex) is var (leader, epoch))
                    partition.CurrentLeader = new() { LeaderId = leader.Value, LeaderEpoch = epoch.Value };
            }
        }

        if (hints is not null && context.Version >= NodeEndpointsVersion)
            response.NodeEndpoints = hints.Nodes;
    }
}
