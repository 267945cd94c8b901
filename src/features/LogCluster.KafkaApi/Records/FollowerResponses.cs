using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Records;

/// <summary>
/// Determines the earliest time at which a follower can have sent each fetch on a connection, for the leader lease. A fetch carries no
/// timestamp, but a follower sends it only after it has received an earlier response. Thread-safe.
/// </summary>
internal sealed class FollowerResponses
{
    private readonly Lock _lock = new();
    private long? _lastMs;
    private long? _secondLastMs;

    public void OnResponse(long monotonicMs)
    {
        lock (_lock)
            (_secondLastMs, _lastMs) = (_lastMs, monotonicMs);
    }

    /// <summary>Returns the time of the latest response that the follower must have received before this fetch; null if none.</summary>
    public long? EarliestSendMs(FetchRequest request)
    {
        // To add partitions to its session, a follower sends a second fetch without waiting for the first response.
        var mayBePipelined = request.SessionEpoch > 0 && request.Topics.Count + request.ForgottenTopicsData.Count > 0;
        lock (_lock)
            return mayBePipelined ? _secondLastMs : _lastMs;
    }
}
