using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Wire;
using LogCluster.KafkaApi.Fetching;
using LogCluster.KafkaApi.Requests;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;

namespace LogCluster.KafkaApi.Records;

/// <summary>
/// Fetch 4-18: whole batches for consumers and followers, from memory or straight from the files. With fewer than MinBytes available it
/// waits for more. Clients may use a session (KIP-227). A follower gets the offset where its log diverges (KIP-595). Consumers may read
/// from a follower in their rack (11+, KIP-392). Errors name the current leader (12+, KIP-951).
/// </summary>
internal sealed class FetchHandler : ApiHandler<FetchRequest, FetchResponse>
{
    private const short TopicIdVersion = 13;
    private const short CurrentLeaderVersion = 12;
    private const short NodeEndpointsVersion = 16;

    /// <summary>The first version of consumers that read from followers (KIP-392).</summary>
    private const short FollowerReadVersion = 11;

    /// <summary>The first version in which a replica tells the epoch of its broker (KIP-903).</summary>
    private const short ReplicaStateVersion = 15;

    /// <summary>
    /// A longer wait needs memory from the budget. It also wakes at this interval, to see whether its client is still there.
    /// </summary>
    private static readonly TimeSpan ShortWaitMax = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Behind so many requests of its connection, a fetch ends before the next request starts. Short waits are in no budget, so only this
    /// limits their memory. A follower needs two, to add partitions to a fetch that waits.
    /// </summary>
    private const int PipelinedMax = 2;

    private readonly BrokerEnvironment _broker;
    private readonly FetchSessionCache _sessions;
    private readonly int _bytesMax;

    public FetchHandler(BrokerEnvironment broker, Random random)
    {
        _broker = broker;
        _sessions = new FetchSessionCache(broker.Config.Int("max.incremental.fetch.session.cache.slots"), broker.Time, random)
        {
            TargetsMax = broker.WaitingBudget.LimitBytes / BudgetedWait.PartitionBytes,
        };
        _bytesMax = broker.Config.Int("fetch.max.bytes");
    }

    public override bool IsPipelined => true;

    /// <summary><see cref="FetchReader"/> checks before each read: a session and a long poll outlast changes of the ACLs.</summary>
    protected override Verdict Authorize(FetchRequest request, RequestContext context) => CheckedByHandler;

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
        if (context.Usage is { FetchBytesMax: var allowed })
            (request.MinBytes, request.MaxBytes) = (Math.Min(request.MinBytes, allowed), Math.Min(request.MaxBytes, allowed));
        var usesTopicIds = context.Version >= TopicIdVersion;
        await _sessions.EndPreviousFetchAsync(request, context.Connection);
        var error = _sessions.Begin(request, usesTopicIds, context.Connection, out var session);
        if (error != ErrorCode.None)
            return new FetchResponse { ErrorCode = error };
        using var targets = session is null ? TargetsOf(request) : null;
        context.ReleaseRequest();
        using var wait = BudgetedWait.Begin(
            _broker.WaitingBudget,
            request.MaxWaitMs,
            ShortWaitMax,
            (session?.Targets ?? targets!).Count,
            context.RequestBytes
        );
        try
        {
            var reader = FetchReader.Of(
                _broker,
                context.Access,
                request,
                context.Version >= ReplicaStateVersion,
                context.Version >= FollowerReadVersion,
                usesTopicIds,
                _bytesMax
            );
            if (reader.IsReplica && context.Access.IsNode)
                context.Connection.UseBudget(_broker.InterBrokerBudget);
            using var round = await ReadEnoughAsync(request, reader, session, session?.Targets ?? targets!, wait.Time, context);
            if (_broker.Metrics is { } metrics)
            {
                foreach (var (target, partition, read) in round.Reads)
                    metrics.Fetched(partition?.TopicPartition.Topic ?? target.Key.TopicName, read.LengthBytes, read.Error);
            }

            if (!reader.IsReplica)
                _broker.Traffic.OnFetched(round.Reads.Sum(read => (long)read.Read.LengthBytes));
            context.Usage?.ChargeBytes(QuotaKeys.Consume, round.Reads.Sum(read => (long)read.Read.LengthBytes));
            var response = Respond(round, session, isFull: session is null || request.SessionEpoch == 0);
            if (context.Version >= CurrentLeaderVersion)
                HintAtLeaders(response, context);
            if (session is not null)
                reader.RestCaughtUpTargets(round);
            round.TakeSlices();
            return response;
        }
        finally
        {
            if (session is not null)
                _sessions.Release(session);
        }
    }

    private FetchTargets TargetsOf(FetchRequest request)
    {
        var targets = new FetchTargets(_broker.Time);
        foreach (var topic in request.Topics)
        {
            foreach (var partition in topic.Partitions)
                targets.Add(new FetchKey(topic.TopicId, topic.Topic, partition.Partition), partition);
        }

        return targets;
    }

    private async ValueTask<FetchRound> ReadEnoughAsync(
        FetchRequest request,
        FetchReader reader,
        FetchSession? session,
        FetchTargets targets,
        TimeSpan maxWait,
        RequestContext context
    )
    {
        var started = _broker.Time.GetTimestamp();
        for (var isFirst = true; ; isFirst = false)
        {
            // Before each read, or many connections that wait would all get the next batch.
            var isInDebt = context.Usage is { HasFetchDebt: true };
            var round = reader.Read(targets.CollectDue(), isFirst, withRecords: !isInDebt);
            var left = maxWait - _broker.Time.GetElapsedTime(started);
            if (
                round.AvailableBytes >= request.MinBytes
                || round.IsUrgent
                || isInDebt
                || targets.Count == 0
                || left <= TimeSpan.Zero
                || session is { IsOvertaken: true }
            )
            {
                return round;
            }

            try
            {
                await WaitAsync(reader, round, targets, left < ShortWaitMax ? left : ShortWaitMax);
            }
            catch
            {
                round.Dispose();
                throw;
            }

            if (maxWait > ShortWaitMax && context.Connection.IsAbandoned)
                return round;
            // A replica that is caught up fetches without end. Do not read again only to find nothing.
            var isOver = session is { IsOvertaken: true } || _broker.Time.GetElapsedTime(started) >= maxWait;
            if (isOver && round.Reads.Count == targets.Count && reader.IsUnchangedSince(round))
                return round;
            if (isOver)
                targets.MakeAllDue();
            round.Dispose();
        }
    }

    private async ValueTask WaitAsync(FetchReader reader, FetchRound round, FetchTargets targets, TimeSpan timeout)
    {
        using var deadline = _broker.Time.CreateTimer(
            static waiting => ((FetchTargets)waiting!).Wake(),
            targets,
            timeout,
            Timeout.InfiniteTimeSpan
        );
        foreach (var (target, partition, read) in round.Reads)
            reader.WakeOnNews(target, partition!, read);
        _broker.Metrics?.FetchesWaiting(1);
        await targets.WaitAsync();
        _broker.Metrics?.FetchesWaiting(-1);
    }

    private static FetchResponse Respond(FetchRound round, FetchSession? session, bool isFull)
    {
        var response = new FetchResponse { SessionId = session?.Id ?? 0 };
        FetchResponse.FetchableTopicResponse? topic = null;
        foreach (var (target, partition, read) in round.Reads)
        {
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

            topic.Partitions.Add(Describe(target, partition, read));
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
        || read.HighWatermark != target.SentHighWatermark
        || read.LogStartOffset != target.SentLogStartOffset;

    private static FetchResponse.PartitionData Describe(FetchTarget target, Partition? partition, in PartitionRead read)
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
                : partition is null && read.Error != ErrorCode.NotLeaderOrFollower ? []
                : null,
            PreferredReadReplica = read.PreferredReplica?.Value ?? NodeId.None.Value,
            OffsetAfterDamage = read.OffsetAfterDamage,
            Records = read.Slice is { } slice ? new RecordData(slice) : RecordData.Empty,
        };
        if (read.Diverging is { } diverging)
            data.DivergingEpoch = new() { Epoch = diverging.Epoch.Value, EndOffset = diverging.Offset };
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
                hints ??= new LeaderHints(_broker, context.Connection);
                if (hints.Find(topic.TopicId, topic.Topic, partition.PartitionIndex) is var (leader, epoch))
                    partition.CurrentLeader = new() { LeaderId = leader.Value, LeaderEpoch = epoch.Value };
            }
        }

        if (hints is null || context.Version < NodeEndpointsVersion)
            return;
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
    }
}
