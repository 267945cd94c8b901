using LogCluster.Cli.Output;
using LogCluster.Protocol;

namespace LogCluster.Cli.Client;

/// <summary>What a coordinator coordinates. The leader of a partition of its topic coordinates what is stored there.</summary>
internal sealed record CoordinatorKind(sbyte KeyType, string Noun, string Topic)
{
    public const string GroupTopic = "__consumer_offsets";
    public const string TransactionTopic = "__transaction_state";

    public static CoordinatorKind Group { get; } = new(0, "group", GroupTopic);

    public static CoordinatorKind Transaction { get; } = new(1, "transaction", TransactionTopic);
}

/// <summary>Sends requests to the coordinator of a group or transaction, and retries while it moves or is being loaded.</summary>
internal static class GroupCoordinators
{
    /// <summary>While there is no response, the command looks this often whether the coordinator can store anything.</summary>
    private static readonly TimeSpan StoragePatience = TimeSpan.FromSeconds(2);

    /// <summary>The first version that looks up several keys at once.</summary>
    private const short BatchedVersion = 4;

    public static Task<(ErrorCode Error, T? Result)> OnCoordinatorAsync<T>(
        this Cluster cluster,
        string group,
        Func<BrokerConnection, Task<(ErrorCode Error, T? Result)>> call
    ) => cluster.OnCoordinatorAsync(CoordinatorKind.Group, group, call);

    /// <summary>
    /// Runs <paramref name="call"/> until it succeeds or its error is permanent. The caller handles that error. Fails with
    /// <see cref="NoCoordinatorException"/> if there is no coordinator.
    /// </summary>
    public static async Task<(ErrorCode Error, T? Result)> OnCoordinatorAsync<T>(
        this Cluster cluster,
        CoordinatorKind kind,
        string name,
        Func<BrokerConnection, Task<(ErrorCode Error, T? Result)>> call
    )
    {
        var delay = new RetryDelay(cluster.Timeout);
        var isReplaceable = false;
        using var notice = cluster.Waits.Begin(async () =>
            await cluster.FindLostCoordinatorAsync(kind, name) is { } lost ? $"the coordinator of {kind.Noun} {name}: {lost}" : null
        );
        while (true)
        {
            var (error, response) = await TryAsync(cluster, kind, name, call);
            if (error == ErrorCode.NetworkException && cluster.Gaps.WrongAddress is { } wrong)
                throw new LogctlException(wrong.Sentence);
            if (!isReplaceable && error is ErrorCode.NetworkException or ErrorCode.CoordinatorNotAvailable)
            {
                isReplaceable = await cluster.HasControllerAsync();
                if (!isReplaceable)
                    throw NoCoordinator(kind, name, await cluster.FindLostCoordinatorAsync(kind, name), hasController: false);
            }

            if (!IsTransient(error))
                return (error, response);
            if (!await delay.WaitAsync())
                return await cluster.FindLostCoordinatorAsync(kind, name) is { } lost
                    ? throw NoCoordinator(kind, name, lost, hasController: true)
                    : (error, response);
        }
    }

    private static NoCoordinatorException NoCoordinator(CoordinatorKind kind, string name, LostCoordinator? lost, bool hasController)
    {
        var hasLeader = lost is { HasLeader: true };
        var effect = hasLeader
            ? $"The coordinator of {kind.Noun} {name} cannot store anything"
            : $"{char.ToUpperInvariant(kind.Noun[0])}{kind.Noun[1..]} {name} has no coordinator";
        var prospect = hasController
            ? ""
            : $", and the controllers have no majority to {(hasLeader ? "go on without it" : "elect another")}";
        return new($"{effect}: {(lost is null ? "the last one does not respond" : $"{lost}")}{prospect}.", lost);
    }

    private static bool IsTransient(ErrorCode error) =>
        error
            is ErrorCode.NotCoordinator
                or ErrorCode.CoordinatorNotAvailable
                or ErrorCode.CoordinatorLoadInProgress
                or ErrorCode.NetworkException
                or ErrorCode.UnstableOffsetCommit;

    private static async Task<(ErrorCode Error, T? Result)> TryAsync<T>(
        Cluster cluster,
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
            while (await Task.WhenAny(response, Task.Delay(StoragePatience)) != response)
            {
                if (!await cluster.HasControllerAsync() && await cluster.FindLostCoordinatorAsync(kind, name) is { } lost)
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
}
