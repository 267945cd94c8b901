using LogCluster.Backup.Runtime;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Coordination;

namespace LogCluster.Backup.Steps;

/// <summary>
/// Sends the backup coordinator's internal RPC requests (steps) to brokers. Throws <see cref="RetryLaterException"/> or
/// <see cref="PermanentFailureException"/>. Each running step has its own connection, because responses are ordered. Thread-safe.
/// </summary>
/// <param name="purpose">The prefix of the client id.</param>
internal sealed class StepSender(BackupContext node, string purpose)
{
    /// <summary>The number of concurrent steps per broker, which hides object store latency.</summary>
    public const int StepsAtOnce = 4;

    private readonly List<(NodeId Broker, LeaderRouter Router)> _idle = [];

    /// <summary>Whether steps fail on any broker but the coordinator. Any broker may take a standby's sync point.</summary>
    public bool RequiresCoordinator { get; init; } = true;

    /// <summary>Sends a step to the group or share coordinator of a key.</summary>
    public Task SendAsync<TRequest>(SystemTopic coordinators, string key, RpcCall<TRequest, EmptyMessage> call, TRequest request)
        where TRequest : class, IMessage<TRequest>
    {
        var topic = node.Image.FindTopic(coordinators.Name) ?? throw new RetryLaterException($"{coordinators.Name} cannot be created");
        return SendAsync(LeaderOf(topic, LeaderRouter.ShardOf(topic, key).Partition), call, request);
    }

    /// <summary>Sends a step to the leader of each partition of an internal topic, and returns the responses in partition order.</summary>
    public async Task<TResponse[]> SendToShardsAsync<TResponse>(
        SystemTopic coordinators,
        MetadataImage image,
        RpcCall<ShardRequest, TResponse> call
    )
        where TResponse : class, IMessage<TResponse>
    {
        if (image.FindTopic(coordinators.Name) is not { } topic)
            return [];
        var results = new TResponse[topic.Partitions.Count];
        await topic.Partitions.Keys.ForEachAsync(StepsAtOnce, async shard =>
            results[shard] = await SendAsync(LeaderOf(topic, shard), call, new() { Shard = shard })
        );
        return results;
    }

    /// <summary>Sends one step to each leader of an internal topic, all concurrently.</summary>
    /// <param name="requestOf">Creates the request for the partitions that one broker leads.</param>
    public async Task<TResponse[]> SendToLeadersAsync<TRequest, TResponse>(
        TopicImage? topic,
        RpcCall<TRequest, TResponse> call,
        Func<List<int>, TRequest> requestOf
    )
        where TRequest : class, IMessage<TRequest>
        where TResponse : class, IMessage<TResponse>
    {
        var leaders = topic?.Partitions.Keys.GroupBy(shard => LeaderOf(topic, shard)).ToList() ?? [];
        var results = new TResponse[leaders.Count];
        var running = leaders.Select(led => SendAsync(led.Key, call, requestOf([.. led]))).ToList();
        await running.Index().ForEachAsync(int.MaxValue, async one => results[one.Index] = await one.Item);
        return results;
    }

    /// <summary>Reads the committed offsets of all groups.</summary>
    public async Task<List<RestorePoint.SavedPosition>> ReadGroupOffsetsAsync(MetadataImage image) =>
        (await ReadGroupOffsetsAsync(image, since: new())).Positions;

    /// <summary>Reads the committed offsets of the groups that transactions have changed.</summary>
    /// <param name="since">An earlier response from the same leaders. An empty response selects all groups.</param>
    public async Task<GroupOffsetsResponse> ReadGroupOffsetsAsync(MetadataImage image, GroupOffsetsResponse since)
    {
        var cursors = since.Shards.ToDictionary(end => end.Shard, end => end.MarkerOffset);
        var parts = await SendToLeadersAsync(image.FindTopic(SystemTopic.Offsets.Name), RpcCalls.ReadAllGroupOffsets, shards =>
            new()
            {
                Shards = shards.ConvertAll(shard => new GroupOffsetsRequest.ShardCursor
                {
                    Shard = shard,
                    MarkerOffset = cursors.GetValueOrDefault(shard, -1),
                }),
            }
        );
        return CoordinatorSteps.Combine(parts);
    }

    /// <summary>Reads the current start and end offsets of some partitions, in any order.</summary>
    public async Task<List<RestorePoint.SavedPartition>> ReadOffsetRangesAsync(TopicImage topic, IEnumerable<int> partitions)
    {
        var ranges = new List<RestorePoint.SavedPartition>();
        foreach (var led in partitions.GroupBy(partition => LeaderOf(topic, partition)))
        {
            var marks = new CaptureOffsetsRequest.TopicMarks
            {
                Name = topic.Name,
                Id = topic.Id,
                Partitions = [.. led.Select(index => new RestorePoint.SavedPartition { Index = index, StartOffset = -1 })],
            };
            var result = (await SendAsync(led.Key, RpcCalls.CaptureEndOffsets, new() { Topics = [marks] })).Topics[0];
            ranges.AddRange(result.Problem.Length == 0 ? result.Partitions : throw new RetryLaterException(result.Problem));
        }

        return ranges;
    }

    /// <summary>Reads the highest end offset of each deleted log that a live broker remembers.</summary>
    public async Task<List<RestorePoint.DeletedLog>> ReadDeletedLogsAsync()
    {
        var logs = new List<RestorePoint.DeletedLog>();
        foreach (var broker in node.Cluster.LiveBrokers)
            logs.AddRange((await SendAsync(broker, RpcCalls.DescribeDeletedLogs, new())).Logs);
        return [.. logs.OrderByDescending(log => log.EndOffset).DistinctBy(log => (log.TopicId, log.Partition))];
    }

    /// <summary>Sends a step to a broker, which may be this one.</summary>
    public async Task<TResponse> SendAsync<TRequest, TResponse>(NodeId broker, RpcCall<TRequest, TResponse> call, TRequest request)
        where TRequest : class, IMessage<TRequest>
        where TResponse : class, IMessage<TResponse>
    {
        if (RequiresCoordinator && !node.IsCoordinator)
            throw new RetryLaterException($"broker {node.Self} is no longer the backup coordinator");
        var result = await (
            broker == node.Self ? node.Services.BrokerCalls.CallLocalAsync(call, request) : CallRemoteAsync(broker, call, request)
        );
        if (result.IsSuccess)
            return result.Response;
        throw result.Code switch
        {
            ErrorCode.InvalidRequest or ErrorCode.MessageTooLarge => new PermanentFailureException(result.Error.Message),
            ErrorCode.UnsupportedVersion => new RetryLaterException($"broker {broker} runs Apache Kafka; migrate it to LogCluster"),
            _ => (Exception)new RetryLaterException(result.Error.Message),
        };
    }

    /// <summary>Returns the leader of a partition. Throws <see cref="RetryLaterException"/> during an election.</summary>
    public NodeId LeaderOf(TopicImage topic, int partition) =>
        node.Cluster.LeaderOf(topic, partition) is var leader && leader != NodeId.None
            ? leader
            : throw new RetryLaterException($"{topic.Name}-{partition} has no leader");

    private async Task<RpcResult<TResponse>> CallRemoteAsync<TRequest, TResponse>(
        NodeId broker,
        RpcCall<TRequest, TResponse> call,
        TRequest request
    )
        where TRequest : class, IMessage<TRequest>
        where TResponse : class, IMessage<TResponse>
    {
        var router = TakeRouter(broker);
        try
        {
            return await router.RpcTo(broker).CallAsync(call, request);
        }
        catch (IOException e)
        {
            throw new RetryLaterException($"broker {broker} does not respond", e);
        }
        finally
        {
            lock (_idle)
                _idle.Add((broker, router));
        }
    }

    private LeaderRouter TakeRouter(NodeId broker)
    {
        lock (_idle)
        {
            var idle = _idle.FindLast(one => one.Broker == broker);
            return _idle.Remove(idle) ? idle.Router : node.Host.OpenRouter(purpose);
        }
    }
}
