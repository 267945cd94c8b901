using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Partitions;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Replication.InSync;
using LogCluster.Rules;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Makes the default retention time wait for unprocessed messages. Each replica applies retention itself, and only the coordinators know
/// which groups read it. So a replica whose oldest segment has expired triggers a <i>survey</i> of the coordinators, which all waiting
/// replicas share. A result is used once, and expires soon. If any coordinator is unavailable, the survey releases nothing. Thread-safe.
/// <code>
/// topic                  retains its records from
/// any                    the lowest start offset of its share groups, which include AMQP queues
/// RocketMQ retries       also the committed offset of its group
/// automatic dead letters the log start offset, until a user trims the topic
/// </code>
/// </summary>
internal sealed class RetentionHolds(ShareCoordinator shares, GroupCoordinator groups, QueueServices services) : IRetentionHolds
{
    /// <summary>How long a result is valid, in addition to the interval between the retention passes of a tiered log.</summary>
    private const long ValidMs = 30_000;

    /// <summary>The delay that lets all partitions of a retention round join one survey.</summary>
    private static readonly TimeSpan SurveyDelay = TimeSpan.FromMilliseconds(100);

    private readonly Lock _lock = new();
    private readonly Dictionary<TopicIdPartition, (long Offset, long ValidUntilMs)> _results = [];

    /// <summary>The partitions of the running or the next survey, with their topic names.</summary>
    private readonly Dictionary<TopicIdPartition, string> _wanted = [];

    public long? FindReleasedOffset(Partition partition)
    {
        var (image, topic) = (services.Image, partition.TopicPartition.Topic);
        var kind = image.RoleOf(topic).Kind;
        if (kind.IsOfDeadLetters())
            return 0;
        // Kafka neither takes part in a survey, nor spares the records on its own replicas.
        if ((kind != TopicKind.RocketMqRetry && image.FindTopic(SystemTopic.ShareState.Name) is null) || image.HasKafkaNode)
            return long.MaxValue;
        var id = new TopicIdPartition(partition.TopicId, partition.TopicPartition.Partition);
        lock (_lock)
        {
            if (_results.Remove(id, out var result) && services.Time.MonotonicMs() <= result.ValidUntilMs)
                return result.Offset;
            if (_wanted.TryAdd(id, topic) && _wanted.Count == 1)
                _ = services.Runtime.Loops.RunAsync("retention of queues", SurveyAllAsync);
            return null;
        }
    }

    /// <summary>Serves a survey from the coordinators on this node.</summary>
    public async Task<RpcResult<QueueStartList>> ListStartsAsync(QueueStartsRequest request)
    {
        var (topics, starts) = (request.TopicIds.ToHashSet(), new QueueStartList());
        foreach (var shard in request.ShareShards.Distinct())
        {
            if (await shares.ListStartOffsetsAsync(shard, topics) is not { } states)
                return new Fault(ErrorCode.CoordinatorNotAvailable, null);
            foreach (var (key, offset) in states.Where(state => state.StartOffset >= 0 || StartsInThePast(state.Key.GroupId)))
                starts.Starts.Add(StartOf(key.Partition, offset));
        }

        foreach (var topic in topics.Select(services.Image.FindTopic))
        {
            // The lookup fails on every node except the group's coordinator.
            if (
                topic is not null
                && RetryGroupOf(topic.Name) is { } group
                && (await groups.SummarizeAsync(group))?.Offsets.TryGetValue(new(topic.Name, 0), out var offset) == true
            )
                starts.Commits.Add(StartOf(new(topic.Id, 0), offset));
        }

        return starts;

        QueueStartList.QueueStart StartOf(TopicIdPartition id, long offset) =>
            new()
            {
                TopicId = id.TopicId,
                Partition = id.Partition,
                Offset = services.Rules.ReleasedOffset(offset),
            };
    }

    /// <summary>Returns whether a group that has not chosen its start offset yet will read existing records.</summary>
    private bool StartsInThePast(string groupId) =>
        services.Declarations.IsDeclared(groupId)
        || services.Image.ConfigOfGroup(groupId, services.Config).ShareAutoOffsetReset != "latest";

    private string? RetryGroupOf(string topic) =>
        services.Image.RoleOf(topic) is { Kind: TopicKind.RocketMqRetry, Owner: { } group } ? group.Name : null;

    private async Task SurveyAllAsync()
    {
        while (true)
        {
            await Task.Delay(SurveyDelay, services.Time);
            Dictionary<TopicIdPartition, string> wanted;
            lock (_lock)
                wanted = new(_wanted);
            var validUntilMs = services.Time.MonotonicMs() + ValidMs + int.CreateSaturating(services.Config.RemoteLogManagerTaskIntervalMs);
            var released = services.Router.IsStopped ? [] : await SurveyAsync(wanted);
            lock (_lock)
            {
                foreach (var (id, _) in _results.Where(result => result.Value.ValidUntilMs < services.Time.MonotonicMs()).ToList())
                    _results.Remove(id);
                foreach (var id in wanted.Keys)
                {
                    _results[id] = (released.GetValueOrDefault(id), validUntilMs);
                    _wanted.Remove(id);
                }

                if (_wanted.Count == 0)
                    return;
            }
        }
    }

    /// <summary>Returns the released offset of each partition; none if a share coordinator is unavailable.</summary>
    private async Task<Dictionary<TopicIdPartition, long>> SurveyAsync(Dictionary<TopicIdPartition, string> wanted)
    {
        var stateTopic = SystemTopic.ShareState.Name;
        var shareShards = services.Image.FindTopic(stateTopic)?.Partitions.Keys.Select(index => new TopicPartition(stateTopic, index))
            ?? [];
        var retries = wanted.Where(one => RetryGroupOf(one.Value) is not null).ToDictionary();
        var groupShards = retries.Values.Select(topic => services.Router.ShardOf(SystemTopic.Offsets, RetryGroupOf(topic) ?? ""));
        var missing = shareShards.ToHashSet();
        var responses = await services.Router.CallAsync(
            [.. missing, .. groupShards.OfType<TopicPartition>()],
            led => AskAsync(led, ListStartsAsync),
            (leader, led) => AskAsync(led, request => services.Router.RpcTo(leader).CallAsync(RpcCalls.ListQueueStarts, request))
        );
        missing.ExceptWith(responses.SelectMany(response => response.Shards));
        if (missing.Count > 0)
            return [];
        var commits = responses.SelectMany(response => response.Found.Commits).ToLookup(IdOf, commit => commit.Offset);
        var starts = responses.SelectMany(response => response.Found.Starts).ToLookup(IdOf, start => start.Offset);
        return wanted.Keys.ToDictionary(
            id => id,
            id => starts[id].Append(retries.ContainsKey(id) ? commits[id].DefaultIfEmpty().Min() : long.MaxValue).Min()
        );

        async Task<List<(List<TopicPartition> Shards, QueueStartList Found)>> AskAsync(
            List<TopicPartition> led,
            Func<QueueStartsRequest, Task<RpcResult<QueueStartList>>> call
        )
        {
            var request = new QueueStartsRequest
            {
                ShareShards = [.. led.Where(shard => shard.Topic == stateTopic).Select(shard => shard.Partition)],
                TopicIds = [.. wanted.Keys.Select(id => id.TopicId).Distinct()],
            };
            return (await call(request)).Response is { } found ? [(led, found)] : [];
        }

        static TopicIdPartition IdOf(QueueStartList.QueueStart start) => new(start.TopicId, start.Partition);
    }
}
