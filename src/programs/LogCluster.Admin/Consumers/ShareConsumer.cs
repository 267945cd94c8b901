using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Topics;
using LogCluster.Protocol;

namespace LogCluster.Admin.Consumers;

/// <summary>
/// A member of a share group (KIP-932). It sends its heartbeats while it polls, so poll at least every few seconds. Disposing releases the
/// records that it holds, and leaves the group. One caller at a time. Throws <see cref="AdminException"/>.
/// </summary>
public sealed class ShareConsumer(AdminClient admin, string group, IReadOnlyList<string> topics) : IAsyncDisposable
{
    private const int LeaveEpoch = -1;
    private const sbyte GroupConfigSource = 8;
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);

    private readonly Cluster _cluster = admin.Cluster;
    private readonly string _memberId = Uuid.Random(Random.Shared).ToString();
    private readonly Dictionary<NodeId, ShareSessionClient> _sessions = [];
    private List<TopicIdPartition> _assigned = [];
    private long _heartbeatAtMs;
    private long _servedAt = admin.Cluster.Time.GetTimestamp();
    private int _epoch;
    private bool _wasIdle = true;

    /// <summary>Whether the group has set <c>share.auto.offset.reset</c>. False if the user may not see its settings.</summary>
    public async Task<bool> HasOwnStartAsync()
    {
        var settings = await ConfigClient
            .ReadAllAsync(await _cluster.AnyAsync(), ResourceName.Group(group), "share.auto.offset.reset")
            .IfAllowedAsync();
        return settings?.Exists(setting => setting.ConfigSource == GroupConfigSource) == true;
    }

    /// <summary>
    /// Initializes the group's start offsets for topics that it has not read before. Does nothing if the group has members.
    /// </summary>
    public async Task StartAtAsync(OffsetPosition start)
    {
        var (queues, metadata) = (new QueueClient(_cluster), await _cluster.DescribeAsync(topics));
        var known = (await queues.FetchAsync(group)).Keys.Select(partition => partition.Topic);
        var fresh = topics
            .Except(known, StringComparer.Ordinal)
            .SelectMany(topic => metadata.Require(topic).Places, (_, place) => place.Id)
            .ToList();
        if (fresh.Count == 0)
            return;
        // The first heartbeat explains the last two errors better.
        var error = await queues.TryAlterAsync(group, await admin.Records.ResolveAsync(start, fresh));
        if (error is not (ErrorCode.NonEmptyGroup or ErrorCode.GroupIdNotFound or ErrorCode.UnsupportedVersion))
            error.ThrowIfError($"Share group {group}");
    }

    /// <summary>
    /// Acquires up to <c>recordsMax</c> records. Empty if all leaders have waited and had none; null if the caller should retry.
    /// </summary>
    public async Task<List<ConsumedRecord>?> PollAsync(int recordsMax)
    {
        if (_cluster.Time.MonotonicMs() >= _heartbeatAtMs || _assigned.Count == 0)
            await HeartbeatAsync();
        var byId = (await _cluster.DescribeCachedAsync(topics)).Topics.Values.ToDictionary(topic => topic.Id);
        var byLeader = _assigned.ToLookup(id => byId.GetValueOrDefault(id.TopicId)?.Find(id.Partition)?.Leader ?? NodeId.None);
        var (records, isComplete, waits) = (new List<ConsumedRecord>(), _assigned.Count > 0, _wasIdle);
        foreach (var led in byLeader.Shuffle().TakeWhile(_ => records.Count == 0))
        {
            _sessions.TryAdd(led.Key, new(_cluster, led.Key, group, _memberId));
            isComplete &= await _sessions[led.Key].TryFetchAsync([.. led], byId, recordsMax, waits, records);
        }

        _wasIdle = records.Count == 0;
        if (isComplete || !_wasIdle)
            _servedAt = _cluster.Time.GetTimestamp();
        if (!isComplete)
            await RecoverAsync();
        return _wasIdle && !(isComplete && waits) ? null : records;
    }

    /// <summary>Acknowledges all records since the last call. Returns false if some of them may be delivered again.</summary>
    public async Task<bool> TryAcknowledgeAsync(AcknowledgeType type) =>
        !(await Task.WhenAll(_sessions.Values.Select(session => session.TryAcknowledgeAsync(type)))).Contains(false);

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_sessions.Values.Select(session => session.CloseAsync()));
        if (_epoch > 0)
            await SendHeartbeatAsync(LeaveEpoch);
    }

    private async Task RecoverAsync()
    {
        if (_cluster.Time.GetElapsedTime(_servedAt) > _cluster.Timeout)
            throw new AdminException(
                $"Share group {group}: "
                    + $"{(_assigned.Count == 0 ? "the coordinator assigns no partitions" : "the leader of a partition does not serve it")}."
            );
        await Task.Delay(Pause, _cluster.Time);
        await _cluster.DescribeAsync(topics);
    }

    private async Task HeartbeatAsync()
    {
        var (error, response) = await SendHeartbeatAsync(_epoch);
        if (error is ErrorCode.UnknownMemberId or ErrorCode.FencedMemberEpoch)
            (error, response) = await SendHeartbeatAsync(epoch: 0);
        error.ThrowIfError($"Share group {group}", response?.ErrorMessage);
        (_epoch, _heartbeatAtMs) = (response!.MemberEpoch, _cluster.Time.MonotonicMs() + response.HeartbeatIntervalMs);
        if (response.Assignment is { } assignment)
            _assigned =
            [
                .. assignment.TopicPartitions.SelectMany(
                    topic => topic.Partitions,
                    (topic, index) => new TopicIdPartition(topic.TopicId, index)
                ),
            ];
    }

    private Task<(ErrorCode Error, ShareGroupHeartbeatResponse? Response)> SendHeartbeatAsync(int epoch) =>
        _cluster.Coordinators.CallAsync<ShareGroupHeartbeatResponse>(group, async coordinator =>
        {
            using var response = await coordinator.SendAsync(
                new ShareGroupHeartbeatRequest
                {
                    GroupId = group,
                    MemberId = _memberId,
                    MemberEpoch = epoch,
                    SubscribedTopicNames = [.. topics],
                }
            );
            return (response.Body.ErrorCode, response.Body);
        });
}
