using LogCluster.Coordinators.Groups.Share;
using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Core.Waiting;

namespace LogCluster.Broker.Queues;

/// <summary>The parts of a node that serve share groups, for its handlers and reports. Thread-safe.</summary>
/// <param name="Coordinator">The states that this node stores.</param>
internal sealed record Queueing(
    QueueServices Services,
    ShareCoordinator Coordinator,
    SharePartitionTable Partitions,
    ShareSessions Sessions
)
{
    public ShareGroupService Groups => Services.Groups;

    /// <summary>The states of a group that this node coordinates. Unknown partitions have <see cref="ShareState.None"/>.</summary>
    /// <param name="asked">Null for all partitions that have a state.</param>
    public async Task<(ErrorCode Error, List<(TopicPartition Id, ShareState State)> States)> StatesOfAsync(
        string groupId,
        IEnumerable<TopicPartition>? asked
    )
    {
        var (error, initialized) = await Groups.PartitionsOfAsync(groupId);
        var names = Services.Image.TopicNamesById;
        var known = initialized
            .Where(id => names.ContainsKey(id.TopicId))
            .ToDictionary(id => new TopicPartition(names[id.TopicId], id.Partition));
        var wanted = (asked?.Distinct() ?? known.Keys).Order().ToList();
        var results = await wanted
            .Select(id =>
                known.TryGetValue(id, out var stored)
                    ? Services.States.SummarizeAsync(new(groupId, stored))
                    : Task.FromResult((Error: ErrorCode.None, State: ShareState.None))
            )
            .InOrderAsync();
        if (error == ErrorCode.None && results.Exists(result => result.Error != ErrorCode.None))
            error = ErrorCode.CoordinatorLoadInProgress;
        return (error, error == ErrorCode.None ? [.. wanted.Zip(results.Select(result => result.State))] : []);
    }
}
