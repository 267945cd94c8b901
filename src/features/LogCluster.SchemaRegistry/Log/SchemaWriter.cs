using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Rules;
using LogCluster.SchemaRegistry.State;
using LogCluster.StateMachines;

namespace LogCluster.SchemaRegistry.Log;

/// <summary>
/// Creates <c>_schemas</c> and appends to it when this node is its leader. A change is evaluated against the whole log and appended in the
/// same leader epoch, so two changes never get the same id. Thread-safe.
/// </summary>
internal sealed class SchemaWriter(RegistryContext node, SchemaCache cache)
{
    /// <summary>The last DescribeGroups version in which a missing group is not an error.</summary>
    private const short DescribeVersion = 5;

    private static readonly TimeSpan CommitMax = TimeSpan.FromSeconds(4);

    private readonly AsyncLock _turn = new();
    private readonly Lock _lock = new();
    private Task _creation = Task.CompletedTask;

    /// <summary>The reason why the topic's configuration is unsafe for schemas; null if it is valid or the topic does not exist.</summary>
    public string? TopicFault =>
        node.Topic is { } topic && (topic.Partitions.Count != 1 || node.TopicSettings.HasPolicy("delete"))
            ? $"The topic {topic.Name} must have one partition and cleanup.policy=compact, or it loses schemas."
            : null;

    /// <summary>
    /// Returns whether the controller confirms that the topic does not exist. Another node may just have created it and registered a
    /// schema.
    /// </summary>
    public async Task<bool> IsTopicAbsentAsync()
    {
        try
        {
            return node.Topic is null
                && await node.Services.Controller.CreateTopicsAsync(new() { Topics = [PlanTopic()], ValidateOnly = true })
                    is { Topics: [{ ErrorCode: ErrorCode.None or ErrorCode.InvalidReplicationFactor }] };
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return false;
        }
    }

    /// <summary>Tries to create the topic; check the metadata for the result. Concurrent callers share one request.</summary>
    public Task TryCreateTopicAsync()
    {
        lock (_lock)
            return _creation =
                _creation.IsCompleted && node.Topic is null ? node.Services.Topics.TryCreateAsync(PlanTopic(), owner: null) : _creation;
    }

    /// <summary>Returns whether another registry is using the topic, or null if its group coordinator cannot be queried.</summary>
    public async Task<bool?> HasRivalAsync()
    {
        var request = new DescribeGroupsRequest { Groups = [node.Config.SchemaRegistryGroupId ?? ""] };
        if (node.Reads.ShardOf(SystemTopic.Offsets, request.Groups[0]) is not { } shard)
            return false;
        return await node.Reads.CallAsync(
            shard,
            async () => HasMembers(await node.Services.Groups.DescribeGroupsAsync(request, DescribeVersion)),
            async leader =>
            {
                using var response = await node.Reads.SendAsync(leader, request, DescribeVersion);
                return HasMembers(response.Body);
            },
            unreachable: null
        );

        static bool? HasMembers(DescribeGroupsResponse response) =>
            response.Groups is [{ ErrorCode: ErrorCode.None } group] ? group.Members.Count > 0 : null;
    }

    /// <summary>
    /// Evaluates a change on the latest state and appends its records. Returns true once committed. If it returns false, the outcome is
    /// unknown.
    /// </summary>
    public async Task<bool> TryCommitAsync(Func<RegistryState, IReadOnlyList<StateRecord>> decide)
    {
        var askedAt = node.Time.GetTimestamp();
        using var turn = await _turn.AcquireAsync();
        if (
            node.Time.GetElapsedTime(askedAt) > CommitMax
            || node.Partitions.Find(RegistryCall.Topic, 0) is not { IsLeader: true } partition
        )
            return false;
        var (epoch, endOffset) = (partition.Leadership.Epoch, partition.Log.LogEndOffset);
        await partition.HighWatermark.WaitForAsync(endOffset, CommitMax);
        if (await cache.RefreshAsync() is not { } state || state.NextOffset != endOffset)
            return false;
        using var batch = new RecordBatchBuilder();
        foreach (var record in decide(state))
            batch.Append(node.Time.WallClockMs(), record.Key, record.Value);
        if (batch.IsEmpty)
            return true;
        if (partition.Log.LogEndOffset != endOffset)
            return false;
        try
        {
            if (partition.Producing.AppendAsCoordinator(batch.Build(), epoch) != endOffset)
                return false;
        }
        catch (IOException)
        {
            // Too few replicas are in sync, or the partition has reported its disk.
            return false;
        }

        if (!node.Failpoints.WaitsForCommit)
            return true;
        return await partition.Producing.WaitForReplicasAsync(
                new(ErrorCode.None, null, endOffset, endOffset + batch.RecordCount - 1, -1, -1) { LeaderEpoch = epoch },
                CommitMax
            ) == ErrorCode.None;
    }

    /// <summary>
    /// Builds the topic creation request. The controller rejects it until there are enough brokers for a configured replication factor.
    /// </summary>
    private CreateTopicsRequest.CreatableTopic PlanTopic()
    {
        var topic = TopicCreator.WithDefaults(RegistryCall.Topic);
        SystemTopic.Schemas.Complete(topic, node.Host.Node.Config, node.Image, node.Services.Settings.MakesItsOwnCluster);
        return topic;
    }
}
