using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// Splits a Fetch by leader. The gateway grants no session (KIP-227) and names no preferred replica. The partitions of a broker that is
/// lost or late get NOT_LEADER_OR_FOLLOWER, so their consumer asks for the same offsets again.
/// </summary>
internal static class FetchRoute
{
    private const int NoSessionEpoch = -1;

    public static async Task<FetchResponse?> RunAsync(SplitCall<FetchRequest, FetchResponse> call)
    {
        var (request, quotas) = (call.Request, call.Node.Quotas);
        if (request.SessionEpoch is not (NoSessionEpoch or 0))
            return new() { ErrorCode = ErrorCode.FetchSessionIdNotFound };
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
        var responses = parts.ConvertAll(part => part.Response is { ErrorCode: ErrorCode.None } given ? given : Lost(part.Request));
        quotas.ChargeFetched(call.Payer, Trim(responses, bytesMax, isInDebt: quotas.HasFetchDebt(call.Payer)));
        return responses.Join(one => one.Responses, topic => (topic.Topic, topic.TopicId), topic => topic.Partitions);
    }

    /// <summary>Each broker may exceed its limit by one batch, but the whole only by its first. Returns the bytes that remain.</summary>
    private static long Trim(List<FetchResponse> responses, int bytesMax, bool isInDebt)
    {
        var bytes = 0L;
        foreach (var partition in responses.SelectMany(one => one.Responses).SelectMany(topic => topic.Partitions))
        {
            if (isInDebt || (bytes > 0 && bytes + partition.Records.Length > bytesMax))
            {
                partition.Records.Region?.Dispose();
                partition.Records = RecordData.Empty;
                partition.AbortedTransactions?.Clear();
            }

            bytes += partition.Records.Length;
        }

        return bytes;
    }

    private static FetchResponse Lost(FetchRequest part) =>
        new()
        {
            Responses = part.Topics.ConvertAll(topic => new FetchResponse.FetchableTopicResponse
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
