using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.KafkaApi.Queues;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// Splits ShareFetch and ShareAcknowledge by leader. The client's limits are divided among the leaders, because acquired records cannot be
/// dropped. Acknowledgements for a lost session get NOT_LEADER_OR_FOLLOWER, and their records are redelivered.
/// </summary>
internal static class ShareRoutes
{
    private const ErrorCode Lost = ErrorCode.NotLeaderOrFollower;

    /// <summary>The wait per leader when a client requests fewer records than there are leaders, which are then polled in turn.</summary>
    private const int TurnMs = 50;

    public static async Task<ShareFetchResponse?> FetchAsync(SplitCall<ShareFetchRequest, ShareFetchResponse> call)
    {
        var request = call.Request;
        var named = request
            .Topics.SelectMany(
                topic => topic.Partitions,
                (topic, one) => new Entry(new(topic.TopicId, one.PartitionIndex), one.AcknowledgementBatches)
            )
            .ToList();
        if (request.ShareSessionEpoch == ShareSessions.OpenEpoch && named.Exists(entry => entry.Acknowledges))
            return new() { ErrorCode = ErrorCode.InvalidRequest };
        var (error, session) = SplitShareSession.Begin(call.Gateway, (request.GroupId, request.MemberId), request.ShareSessionEpoch);
        if (session is null)
            return new() { ErrorCode = error };
        session.Partitions.UnionWith(
            named.Select(entry => entry.Id).Where(id => call.Image.FindTopic(id.TopicId)?.Partitions.ContainsKey(id.Partition) == true)
        );
        session.Partitions.ExceptWith(
            request.ForgottenTopicsData.SelectMany(topic => topic.Partitions, (topic, index) => new TopicIdPartition(topic.TopicId, index))
        );

        var legs = Plan(call, session, named);
        var sent = legs.FindAll(leg => leg.WasOpen || request.ShareSessionEpoch != ShareSessions.CloseEpoch);
        var race = new FetchRace<ShareFetchRequest, ShareFetchResponse>(call);
        var waitMs = DivideLimits(call, sent, call.LimitBytes(request.MaxBytes));
        await race.RunAsync(
            sent.ConvertAll(leg => leg.Part),
            waitMs,
            (part, given) => part.MaxRecords > 0 && given.ErrorCode == ErrorCode.None,
            mayDropLate: false
        );
        legs.ForEach(leg => leg.Session.OnResponse(leg.IsServed));
        if (!legs.Exists(leg => leg.IsServed) && legs.Find(leg => IsForClient(leg.Part.Response?.ErrorCode)) is { } refused)
        {
            call.Gateway.Shares.Remove((request.GroupId, request.MemberId));
            return refused.Part.Response;
        }

        var responses = legs.ConvertAll(ResponseOf);
        var response = responses.Join(one => one.Responses, topic => topic.TopicId, topic => topic.Partitions);
        response.AcquisitionLockTimeoutMs = responses.Max(one => one.AcquisitionLockTimeoutMs);
        call.Node.Quotas.ChargeFetched(call.Payer, response.Responses.Sum(topic => topic.Partitions.Sum(one => (long)one.Records.Length)));
        return response;
    }

    public static async Task<ShareAcknowledgeResponse?> AcknowledgeAsync(SplitCall<ShareAcknowledgeRequest, ShareAcknowledgeResponse> call)
    {
        var (request, closes) = (call.Request, call.Request.ShareSessionEpoch == ShareSessions.CloseEpoch);
        if (request.ShareSessionEpoch is ShareSessions.OpenEpoch or < ShareSessions.CloseEpoch)
        {
            // The handler checks permissions and rejects this epoch.
            request.ShareSessionEpoch = ShareSessions.OpenEpoch;
            return await call.ServeHereAsync(request);
        }

        var topics = request
            .Topics.SelectMany(topic =>
                call.ByLeader(
                    call.Image.FindTopic(topic.TopicId),
                    topic.Partitions,
                    one => one.PartitionIndex,
                    led => new ShareAcknowledgeRequest.AcknowledgeTopic { TopicId = topic.TopicId, Partitions = led }
                )
            )
            .ToLookup(one => one.Broker, one => one.Entry);
        var (error, session) = SplitShareSession.Begin(call.Gateway, (request.GroupId, request.MemberId), request.ShareSessionEpoch);
        if (session is null && !call.Node.Failpoints.ForwardsAcknowledgementsWithoutSession)
            return new() { ErrorCode = error };

        // Another connection may have opened or reopened the session, possibly through another gateway. Only that connection knows the
        // leaders' epochs, so they stay unchanged. A final request goes to every broker, because any of them may hold a session.
        var brokers = topics
            .Select(led => led.Key)
            .Union(closes || topics.Count == 0 ? call.UnfencedBrokers() : [])
            .DefaultIfEmpty(call.Node.Self)
            .ToList();
        var parts = brokers.ConvertAll(broker =>
            PartFor(broker, closes ? ShareSessions.CloseEpoch : ShareAcknowledgeHandler.UncheckedEpoch)
        );
        await call.SendAsync(parts);
        if (session is null)
            return parts.TrueForAll(part => part.Response is { ErrorCode: not ErrorCode.None }) ? parts[0].Response : Merge(parts);
        foreach (var (index, broker) in brokers.Index())
        {
            if (parts[index].Response is not { ErrorCode: ErrorCode.None })
                session.At(broker, parts[index].Link).OnResponse(isServed: false);
        }

        return Merge(parts);

        Part<ShareAcknowledgeRequest, ShareAcknowledgeResponse> PartFor(NodeId broker, int epoch)
        {
            var part = call.PartFor(broker);
            (part.Request.Topics, part.Request.ShareSessionEpoch) = ([.. topics[broker]], epoch);
            return part;
        }
    }

    private static ShareAcknowledgeResponse Merge(List<Part<ShareAcknowledgeRequest, ShareAcknowledgeResponse>> parts)
    {
        var responses = parts.ConvertAll(ResponseOf);
        responses[0].AcquisitionLockTimeoutMs = responses.Max(one => one.AcquisitionLockTimeoutMs);
        return responses.Join(one => one.Responses, topic => topic.TopicId, topic => topic.Partitions);
    }

    /// <summary>Checks whether a top-level error must reach the client, because reopening the session would not fix it.</summary>
    private static bool IsForClient(ErrorCode? error) =>
        error is not (null or ErrorCode.ShareSessionNotFound or ErrorCode.InvalidShareSessionEpoch);

    /// <summary>Builds each broker's request, with the partitions that the client or a leader election has added or removed.</summary>
    private static List<Leg> Plan(SplitCall<ShareFetchRequest, ShareFetchResponse> call, SplitShareSession session, List<Entry> named)
    {
        var (read, entries) = (session.Partitions.ToLookup(LeaderOf), named.ToLookup(entry => LeaderOf(entry.Id)));
        var brokers = read.Select(led => led.Key).Union(entries.Select(led => led.Key)).Union(session.Brokers);
        var legs = new List<Leg>();
        foreach (var broker in brokers.DefaultIfEmpty(call.Node.Self).ToList())
        {
            var part = call.PartFor(broker);
            var leader = session.At(broker, part.Link);
            var known = leader.Partitions.Union(entries[broker].Select(entry => entry.Id)).ToList();
            var changes = entries[broker].Concat(read[broker].Except(known).Select(id => new Entry(id, [])));
            part.Request.Topics =
            [
                .. changes
                    .GroupBy(entry => entry.Id.TopicId)
                    .Select(topic => new ShareFetchRequest.FetchTopic
                    {
                        TopicId = topic.Key,
                        Partitions =
                        [
                            .. topic.Select(entry => new ShareFetchRequest.FetchPartition
                            {
                                PartitionIndex = entry.Id.Partition,
                                AcknowledgementBatches = leader.IsOpen ? entry.Batches : [],
                            }),
                        ],
                    }),
            ];
            part.Request.ForgottenTopicsData =
            [
                .. known
                    .Except(read[broker])
                    .GroupBy(id => id.TopicId, id => id.Partition)
                    .Select(topic => new ShareFetchRequest.ForgottenTopic { TopicId = topic.Key, Partitions = [.. topic] }),
            ];
            if (call.Request.ShareSessionEpoch != ShareSessions.CloseEpoch)
                part.Request.ShareSessionEpoch = leader.NextEpoch;
            part.Request.MaxRecords = 0;
            leader.Partitions = [.. read[broker]];
            legs.Add(new(part, leader, leader.IsOpen, [.. entries[broker]]));
        }

        return legs;

        NodeId LeaderOf(TopicIdPartition id) => call.LeaderOf(call.Image.FindTopic(id.TopicId), id.Partition);
    }

    /// <summary>Divides the record and byte limits among the leaders. Returns the maximum wait in milliseconds.</summary>
    private static int DivideLimits(SplitCall<ShareFetchRequest, ShareFetchResponse> call, List<Leg> legs, int bytesMax)
    {
        var recordsMax = call.Node.Quotas.IsOverFetchQuota(call.Payer) ? 0 : Math.Max(call.Request.MaxRecords, 0);
        var readers = call.Gateway.Rotate(legs.FindAll(leg => leg.Session.Partitions.Count > 0));
        foreach (var (index, leg) in readers.Index())
        {
            leg.Part.Request.MaxRecords = (recordsMax / readers.Count) + (index < recordsMax % readers.Count ? 1 : 0);
            leg.Part.Request.MaxBytes = bytesMax / readers.Count;
        }

        Invariant.Check(legs.Sum(leg => leg.Part.Request.MaxRecords) <= recordsMax);
        return recordsMax < readers.Count ? Math.Min(call.Request.MaxWaitMs, TurnMs) : call.Request.MaxWaitMs;
    }

    private static ShareFetchResponse ResponseOf(Leg leg)
    {
        if (leg is { IsServed: true, WasOpen: true })
            return leg.Part.Response!;
        var response = leg.IsServed
            ? leg.Part.Response!
            : new()
            {
                Responses = leg.Part.Request.Topics.ConvertAll(topic => new ShareFetchResponse.ShareFetchableTopicResponse
                {
                    TopicId = topic.TopicId,
                    Partitions = topic.Partitions.ConvertAll(one => new ShareFetchResponse.PartitionData
                    {
                        PartitionIndex = one.PartitionIndex,
                        ErrorCode = Lost,
                        Records = RecordData.Empty,
                    }),
                }),
            };
        var acknowledged = leg.Named.Where(entry => entry.Acknowledges).Select(entry => entry.Id).ToHashSet();
        foreach (var topic in response.Responses)
        {
            foreach (var partition in topic.Partitions.Where(one => acknowledged.Contains(new(topic.TopicId, one.PartitionIndex))))
                partition.AcknowledgeErrorCode = Lost;
        }

        return response;
    }

    private static ShareAcknowledgeResponse ResponseOf(Part<ShareAcknowledgeRequest, ShareAcknowledgeResponse> part)
    {
        if (part.Response is { ErrorCode: ErrorCode.None } served)
            return served;
        var error = IsForClient(part.Response?.ErrorCode) ? part.Response!.ErrorCode : Lost;
        return new()
        {
            Responses = part.Request.Topics.ConvertAll(topic => new ShareAcknowledgeResponse.ShareAcknowledgeTopicResponse
            {
                TopicId = topic.TopicId,
                Partitions = topic.Partitions.ConvertAll(one => new ShareAcknowledgeResponse.PartitionData
                {
                    PartitionIndex = one.PartitionIndex,
                    ErrorCode = error,
                }),
            }),
        };
    }

    private sealed record Entry(TopicIdPartition Id, List<Shared.AcknowledgementBatch> Batches)
    {
        public bool Acknowledges => Batches.Count > 0;
    }

    /// <summary>The part of a ShareFetch for one broker, with its session there.</summary>
    /// <param name="WasOpen">Whether the session was already open. A request that opens it cannot acknowledge.</param>
    /// <param name="Named">The broker's partitions that the client has named.</param>
    private sealed record Leg(Part<ShareFetchRequest, ShareFetchResponse> Part, LeaderSession Session, bool WasOpen, List<Entry> Named)
    {
        public bool IsServed => Part.Response is { ErrorCode: ErrorCode.None };
    }
}
