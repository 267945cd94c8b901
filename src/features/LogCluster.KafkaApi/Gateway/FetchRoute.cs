using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// Splits a Fetch by leader, without fetch sessions (KIP-227) or preferred replicas. Partitions of an unreachable or late broker get
/// NOT_LEADER_OR_FOLLOWER or are omitted, so the consumer retries the same offsets.
/// </summary>
internal static class FetchRoute
{
    private const int NoSessionEpoch = -1;
    private const short SessionsVersion = 7;

    public static async Task<FetchResponse?> RunAsync(SplitCall<FetchRequest, FetchResponse> call)
    {
        var (request, quotas) = (call.Request, call.Node.Quotas);
        if (request.SessionEpoch is not (NoSessionEpoch or 0))
            return new() { ErrorCode = ErrorCode.FetchSessionIdNotFound };
        // kafkajs drops a whole response if one partition has an error, and Java drops it if one is missing.
        // Of these two, only Java asks for a session.
        var mayOmit = request.SessionEpoch == NoSessionEpoch && call.Context.Version >= SessionsVersion;
        await call.Gateway.Allowance.PauseAsync();
        (request.SessionId, request.SessionEpoch, request.ForgottenTopicsData, request.RackId) = (0, NoSessionEpoch, [], "");
        var topics = request.Topics.SelectMany(topic =>
            call.ByLeader(
                call.FindTopic(topic.Topic, topic.TopicId),
                topic.Partitions,
                one => one.Partition,
                led => new FetchRequest.FetchTopic
                {
                    Topic = topic.Topic,
                    TopicId = topic.TopicId,
                    Partitions = led,
                }
            )
        );

        // Clients rotate their partitions too, and two rotations could cancel each other.
        var parts = call.Gateway.Rotate(call.Split(topics.OrderBy(one => one.Broker), (part, own) => part.Topics = own));
        var race = new FetchRace<FetchRequest, FetchResponse>(call);
        var bytesMax = call.LimitBytes(request.MaxBytes);
        foreach (var part in parts)
        {
            part.Request.MaxBytes = bytesMax / parts.Count;
            // When the brokers together have the minimum, at least one has its share of it.
            part.Request.MinBytes = request.MinBytes <= 0 ? 0 : Math.Max(1, Math.Min(request.MinBytes, bytesMax) / parts.Count);
        }

        await race.RunAsync(parts, request.MaxWaitMs, (_, _) => true, mayDropLate: true);
        var omitsLost = mayOmit && parts.Exists(part => part.Response is not null);
        var responses = parts.ConvertAll(part =>
            part.Response is { ErrorCode: ErrorCode.None } given ? given : Lost(omitsLost ? [] : part.Request.Topics)
        );
        var partitions = responses.SelectMany(one => one.Responses).SelectMany(topic => topic.Partitions).ToList();
        Trim(partitions, bytesMax, isOverQuota: quotas.IsOverFetchQuota(call.Payer));
        Invariant.Check(BytesOf(partitions) <= bytesMax || partitions.Count(one => one.Records.Length > 0) == 1);
        var inMemory = partitions.FindAll(one => one.Records.Region is null);
        if (!call.Gateway.Allowance.Admit(BytesOf(inMemory)))
            inMemory.ForEach(DropRecords);
        quotas.ChargeFetched(call.Payer, BytesOf(partitions));
        return responses.Join(one => one.Responses, topic => (topic.Topic, topic.TopicId), topic => topic.Partitions);
    }

    /// <summary>Drops the records that exceed the byte limit or the quota. Only the first partition may exceed the limit.</summary>
    private static void Trim(List<FetchResponse.PartitionData> partitions, int bytesMax, bool isOverQuota)
    {
        var bytes = 0L;
        foreach (var partition in partitions)
        {
            if (isOverQuota || (bytes > 0 && bytes + partition.Records.Length > bytesMax))
                DropRecords(partition);
            bytes += partition.Records.Length;
        }
    }

    private static long BytesOf(List<FetchResponse.PartitionData> partitions) => partitions.Sum(one => (long)one.Records.Length);

    private static void DropRecords(FetchResponse.PartitionData partition)
    {
        partition.Records.Region?.Dispose();
        partition.Records = RecordData.Empty;
        partition.AbortedTransactions?.Clear();
    }

    private static FetchResponse Lost(List<FetchRequest.FetchTopic> topics) =>
        new()
        {
            Responses = topics.ConvertAll(topic => new FetchResponse.FetchableTopicResponse
            {
                Topic = topic.Topic,
                TopicId = topic.TopicId,
                Partitions = topic.Partitions.ConvertAll(one => new FetchResponse.PartitionData
                {
                    PartitionIndex = one.Partition,
                    ErrorCode = ErrorCode.NotLeaderOrFollower,
                    HighWatermark = -1,
                    Records = RecordData.Empty,
                }),
            }),
        };
}
