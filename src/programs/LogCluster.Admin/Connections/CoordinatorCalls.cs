using LogCluster.Core.Waiting;
using LogCluster.Protocol;

namespace LogCluster.Admin.Connections;

/// <summary>Sends requests to the coordinator of a group or transaction, and retries while it moves or is being loaded.</summary>
public sealed class CoordinatorCalls(Cluster cluster)
{
    /// <summary>The interval at which a waiting client checks whether the coordinator can commit writes.</summary>
    private static readonly TimeSpan StorageTimeout = TimeSpan.FromSeconds(2);

    /// <summary>The first version that looks up several keys at once.</summary>
    private const short BatchedVersion = 4;

    /// <summary>The maximum number of groups per request, which limits a response to a few megabytes.</summary>
    private const int GroupsPerRequest = 1000;

    public Task<(ErrorCode Error, T? Result)> CallAsync<T>(string group, Func<BrokerConnection, Task<(ErrorCode Error, T? Result)>> call) =>
        CallAsync(CoordinatorKind.Group, group, call);

    /// <summary>Calls the coordinator of a group with a request whose only result is its error code.</summary>
    public async Task<ErrorCode> CallAsync(string group, Func<BrokerConnection, Task<ErrorCode>> call) =>
        (await CallAsync<object>(group, async coordinator => (await call(coordinator), null))).Error;

    /// <summary>
    /// Runs <paramref name="call"/> until it succeeds or its error is permanent. The caller handles that error. Fails with
    /// <see cref="NoCoordinatorException"/> if there is no coordinator.
    /// </summary>
    public async Task<(ErrorCode Error, T? Result)> CallAsync<T>(
        CoordinatorKind kind,
        string name,
        Func<BrokerConnection, Task<(ErrorCode Error, T? Result)>> call
    )
    {
        var delay = new RetryDelay(cluster.Time, cluster.Timeout);
        var isReplaceable = false;
        using var notice = cluster.Waits.Begin(async () =>
            await FindLostAsync(kind, name) is { } lost ? $"the coordinator of {kind.Noun} {name}: {lost}" : null
        );
        while (true)
        {
            var (error, response) = await TryAsync(kind, name, call);
            if (error == ErrorCode.NetworkException && cluster.Gaps.WrongAddress is { } wrong)
                throw new AdminException(wrong.Sentence);
            if (!isReplaceable && error is ErrorCode.NetworkException or ErrorCode.CoordinatorNotAvailable)
            {
                isReplaceable = await cluster.Quorum.HasControllerAsync();
                if (!isReplaceable)
                    throw NoCoordinator(kind, name, await FindLostAsync(kind, name), hasController: false);
            }

            if (!IsTransient(error))
                return (error, response);
            if (delay.IsOver)
                return await FindLostAsync(kind, name) is { } lost
                    ? throw NoCoordinator(kind, name, lost, hasController: true)
                    : (error, response);
            await delay.WaitAsync();
        }
    }

    private static NoCoordinatorException NoCoordinator(CoordinatorKind kind, string name, LostCoordinator? lost, bool hasController)
    {
        var hasLeader = lost is { HasLeader: true };
        var effect = hasLeader
            ? $"The coordinator of {kind.Noun} {name} cannot write to its log"
            : $"{char.ToUpperInvariant(kind.Noun[0])}{kind.Noun[1..]} {name} has no coordinator";
        var prospect = hasController
            ? ""
            : $", and the controllers have no majority to {(hasLeader ? "continue without it" : "elect another")}";
        return new($"{effect}: {(lost is null ? "the last one does not respond" : $"{lost}")}{prospect}.", lost);
    }

    private static bool IsTransient(ErrorCode error) =>
        error
            is ErrorCode.NotCoordinator
                or ErrorCode.CoordinatorNotAvailable
                or ErrorCode.CoordinatorLoadInProgress
                or ErrorCode.NetworkException
                or ErrorCode.UnstableOffsetCommit;

    private async Task<(ErrorCode Error, T? Result)> TryAsync<T>(
        CoordinatorKind kind,
        string name,
        Func<BrokerConnection, Task<(ErrorCode Error, T? Result)>> call
    )
    {
        try
        {
            var (error, node) = await FindAsync(await cluster.AnyAsync(), kind, name);
            if (error != ErrorCode.None)
                return (error, default);
            var response = call(await cluster.ConnectAsync(node));
            // What changes its state is committed by all in-sync replicas, and only a controller can remove a missing one from the ISR.
            while (!await response.CompletesWithinAsync(StorageTimeout, cluster.Time))
            {
                if (!await cluster.Quorum.HasControllerAsync() && await FindLostAsync(kind, name) is { } lost)
                    throw NoCoordinator(kind, name, lost, hasController: false);
            }

            return await response;
        }
        catch (IOException)
        {
            // The coordinator may have failed. Another broker will replace it.
            return (ErrorCode.NetworkException, default);
        }
    }

    private static async Task<(ErrorCode Error, NodeId Node)> FindAsync(BrokerConnection broker, CoordinatorKind kind, string name)
    {
        var isBatched = broker.Negotiate(ApiKey.FindCoordinator) >= BatchedVersion;
        using var response = await broker.SendAsync(
            new FindCoordinatorRequest
            {
                KeyType = kind.KeyType,
                Key = isBatched ? "" : name,
                CoordinatorKeys = isBatched ? [name] : [],
            }
        );
        if (!isBatched)
            return (response.Body.ErrorCode, new NodeId(response.Body.NodeId));
        var found = response.Body.Coordinators[0];
        return (found.ErrorCode, new NodeId(found.NodeId));
    }

    /// <summary>
    /// Returns whether a group's coordinator partition has no leader, so that callers can skip waiting for the coordinator.
    /// </summary>
    public async Task<bool> IsOfflineAsync(string group)
    {
        var (error, _) = await cluster.CallAnyAsync(any => FindAsync(any, CoordinatorKind.Group, group));
        return error == ErrorCode.CoordinatorNotAvailable && await FindLostAsync(CoordinatorKind.Group, group) is { HasLeader: false };
    }

    /// <summary>Finds out why a group or transaction has no working coordinator; null if its partition is healthy or absent.</summary>
    public async Task<LostCoordinator?> FindLostAsync(CoordinatorKind kind, string name)
    {
        var metadata = await cluster.DescribeAsync([kind.Topic]);
        if (!metadata.Topics.TryGetValue(kind.Topic, out var topic))
            return null;
        var partition = topic.Partitions[KeyPartitioner.PartitionOf(name, topic.Partitions.Count)];
        var silent = await cluster.Probes.FindSilentAsync(
            metadata.Brokers.Values.Where(broker => partition.Replicas.Contains(broker.Id.Value))
        );
        // The metadata omits brokers that the controller has fenced.
        var responding = partition.Replicas.Where(id => metadata.Brokers.ContainsKey(id) && !silent.Contains(id)).ToList();
        var hasLeader = !partition.IsOfflineWithout(silent);
        var missing = (hasLeader ? partition.InSync : partition.Replicas).Except(responding).Order().ToList();
        return hasLeader && missing.Count == 0
            ? null
            : new LostCoordinator(new TopicPartition(topic.Name, partition.Partition), hasLeader, missing, responding);
    }

    /// <summary>
    /// Calls each coordinator once for all its groups, and returns the results by group. It does not retry. Request missing groups
    /// individually, which handles coordinator failover and explains an unavailable coordinator.
    /// </summary>
    public async Task<Dictionary<string, T>> TryForEachAsync<T>(
        IEnumerable<string> groups,
        Func<BrokerConnection, List<string>, Task<Dictionary<string, T>>> call
    )
    {
        var results = new List<KeyValuePair<string, T>>();
        foreach (var some in groups.Distinct(StringComparer.Ordinal).Chunk(GroupsPerRequest))
        {
            // For a single group a batch saves nothing.
            if (some.Length == 1 || (await cluster.AnyAsync()).Negotiate(ApiKey.FindCoordinator) < BatchedVersion)
                break;
            var request = new FindCoordinatorRequest { KeyType = CoordinatorKind.Group.KeyType, CoordinatorKeys = [.. some] };
            using var response = await cluster.CallAnyAsync(any => any.SendAsync(request));
            var calls = response
                .Body.Coordinators.Where(found => found.ErrorCode == ErrorCode.None)
                .GroupBy(found => new NodeId(found.NodeId), found => found.Key)
                .Select(own => TryBatchAsync(own.Key, coordinator => call(coordinator, [.. own])));
            results.AddRange((await Task.WhenAll(calls)).SelectMany(result => result));
        }

        return new(results, StringComparer.Ordinal);
    }

    /// <summary>Calls one coordinator once. The result is empty if it fails, or waits for a controller that is missing.</summary>
    private async Task<Dictionary<string, T>> TryBatchAsync<T>(NodeId node, Func<BrokerConnection, Task<Dictionary<string, T>>> call)
    {
        try
        {
            var response = call(await cluster.ConnectAsync(node));
            while (!await response.CompletesWithinAsync(StorageTimeout, cluster.Time))
            {
                if (!await cluster.Quorum.HasControllerAsync())
                    return [with(StringComparer.Ordinal)];
            }

            return await response;
        }
        catch (IOException)
        {
            return [with(StringComparer.Ordinal)];
        }
    }
}

/// <summary>
/// The coordinator type (group or transaction) and its internal topic. Each partition's leader coordinates the keys stored there.
/// </summary>
public sealed record CoordinatorKind(sbyte KeyType, string Noun, string Topic)
{
    public const string GroupTopic = "__consumer_offsets";
    public const string TransactionTopic = "__transaction_state";

    public static CoordinatorKind Group { get; } = new(0, "group", GroupTopic);

    public static CoordinatorKind Transaction { get; } = new(1, "transaction", TransactionTopic);
}
