using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Enforces <c>share.max.records.per.second</c> on this node with a token bucket. The rate is proportional to the fraction of the group's
/// partitions that this node leads. Thread-safe.
/// </summary>
public sealed class GroupRate(string groupId, QueueServices services)
{
    /// <summary>The retry interval of a fetch that is waiting for tokens.</summary>
    public static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(50);

    private static readonly TimeSpan RefreshInterval = TimeSpan.FromSeconds(2);

    /// <summary>The bucket capacity, in seconds of throughput. A worker that polls once in this time still gets the whole rate.</summary>
    private const double BurstSeconds = 1;

    private readonly Lock _lock = new();
    private double _tokens;
    private double _fraction;
    private long _filledAt = services.Time.GetTimestamp();
    private long? _refreshedAt;

    /// <summary>Acquires records from a queue of the group, within the group's rate limit.</summary>
    /// <param name="lacksTokens">Whether the rate limit has prevented the attempt.</param>
    public (ErrorCode Error, Acquisition? Taken) Acquire(SharePartition queue, string memberId, AcquireLimits limits, out bool lacksTokens)
    {
        lacksTokens = false;
        var rate = queue.Group.Settings.RecordsPerSecond;
        if (rate == 0)
            return queue.Acquire(memberId, limits);
        var tokens = Take(limits.Records, rate);
        lacksTokens = tokens == 0;
        var result = lacksTokens ? default : queue.Acquire(memberId, limits with { Records = tokens, CompletesBatch = false });
        Return(tokens - (result.Taken?.Records.Count ?? 0));
        return result;
    }

    /// <summary>
    /// Takes up to <c>wanted</c> tokens, and returns the number taken. Returns 0 until the group coordinator has reported the group's
    /// partitions.
    /// </summary>
    public int Take(int wanted, int recordsPerSecond)
    {
        lock (_lock)
        {
            var now = services.Time.GetTimestamp();
            var rate = recordsPerSecond * _fraction;
            _tokens = Math.Min(_tokens + (rate * services.Time.GetElapsedTime(_filledAt, now).TotalSeconds), 1 + (rate * BurstSeconds));
            _filledAt = now;
            if (_refreshedAt is not { } at || services.Time.GetElapsedTime(at, now) > RefreshInterval)
            {
                _refreshedAt = now;
                RefreshAsync()
                    .OnFailure(failure =>
                        services.Runtime.Failures.Report(FailureDomain.Coordinator, "the rate of a share group", failure)
                    );
            }
            var taken = (int)Math.Min(wanted, _tokens);
            _tokens -= taken;
            return taken;
        }
    }

    public void Return(int unused)
    {
        lock (_lock)
            _tokens += unused;
    }

    private async Task RefreshAsync()
    {
        var request = new ShareGroupDescribeRequest { GroupIds = [groupId] };
        var described = await services.Router.CallAsync(
            services.Router.ShardOf(SystemTopic.Offsets, groupId),
            () => services.Groups.DescribeAsync(request),
            async leader =>
            {
                using var response = await services.Router.SendAsync(leader, request, version: 1);
                return response.Body;
            },
            unreachable: new()
        );
        var topics = described
            .Groups.SelectMany(group => group.Members)
            .SelectMany(member => member.SubscribedTopicNames)
            .Distinct(StringComparer.Ordinal);
        var partitions = topics.SelectMany(name => services.Image.FindTopic(name)?.Partitions.Values ?? []).ToList();
        if (partitions.Count == 0)
            return;
        lock (_lock)
            _fraction = (double)partitions.Count(partition => partition.Leader == services.Self) / partitions.Count;
    }
}
