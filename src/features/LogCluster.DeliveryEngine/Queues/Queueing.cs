using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Groups.Share;
using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Node.Groups;
using LogCluster.Protocol.GroupRecords;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>Provides a node's share group components to request handlers and reports. Thread-safe.</summary>
/// <param name="Coordinator">The local share coordinator, which stores share states.</param>
public sealed record Queueing(QueueServices Services, ShareCoordinator Coordinator, SharePartitionTable Partitions) : IShareProgress
{
    /// <summary>
    /// The error for deleting an AMQP queue's group. AMQP consumers are not group members, and losing the state would redeliver every
    /// message.
    /// </summary>
    private static readonly Fault OwnedByQueue = new(ErrorCode.NonEmptyGroup, "The group belongs to an AMQP queue: delete that queue.");

    private static readonly Fault Consumed = new(ErrorCode.NonEmptyGroup, "The AMQP queue has consumers: stop them, or pause the group.");

    public ShareGroupService Groups => Services.Groups;

    /// <summary>
    /// Starts loading a queue that this node leads, for the <see cref="QueueStarter"/>. Returns no result, so the requester learns nothing
    /// about the queue.
    /// </summary>
    public void Load(ShareKey key) => Partitions.Load(key);

    /// <inheritdoc cref="SharePartitionTable.Verify"/>
    public void Verify(ShareKey key) => Partitions.Verify(key);

    public Task<ShareProgress> StatesOfAsync(string groupId, IEnumerable<TopicPartition>? asked) =>
        StatesOfAsync(groupId, asked, wantsOutlines: false);

    /// <summary>
    /// Returns the state summaries of the given partitions, or of all partitions for null. See <see cref="IShareStates.SummarizeAsync"/>.
    /// </summary>
    public async Task<ShareProgress> StatesOfAsync(string groupId, IEnumerable<TopicPartition>? asked, bool wantsOutlines)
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
                    ? Services.States.SummarizeAsync(new(groupId, stored), wantsOutlines)
                    : Task.FromResult((Error: ErrorCode.None, State: ShareState.None))
            )
            .InOrderAsync();
        if (error == ErrorCode.None && results.Exists(result => result.Error != ErrorCode.None))
            error = ErrorCode.CoordinatorLoadInProgress;
        var offline = wanted.Where((_, index) => results[index].Error == ErrorCode.CoordinatorNotAvailable).ToHashSet();
        // A state that is being loaded is there in a moment, so only offline ones are worth a partial result.
        var isPartial = offline.Count > 0 && offline.Count == results.Count(result => result.Error != ErrorCode.None);
        return error == ErrorCode.None || isPartial
            ? new(error, [.. wanted.Zip(results.Select(result => result.State))]) { Offline = offline }
            : new(error, []);
    }

    /// <summary>Returns why a Kafka share consumer cannot join a group, or null. A leased group has no delivery limit for it.</summary>
    public Fault? FaultOfKafkaMember(string groupId) =>
        Services.Image.ConfigOfGroup(groupId, Services.Config).RocketmqGrpcGroup
            ? new(
                ErrorCode.GroupIdNotFound,
                $"The group belongs to RocketMQ gRPC consumers. "
                    + $"Choose another name, or delete the group and unset its {QueueSettings.LeasedKey}."
            )
            : null;

    /// <inheritdoc cref="ShareGroupService.AlterOffsetsAsync"/>
    public Task<Fault?> AlterOffsetsAsync(
        string groupId,
        IReadOnlyDictionary<TopicIdPartition, long> startOffsets,
        bool isSkip,
        Requester requester
    ) =>
        WithHistoryAsync(
            groupId,
            async before => FaultOfReset(groupId, before) ?? await Groups.AlterOffsetsAsync(groupId, startOffsets, isSkip),
            (id, from) =>
                !startOffsets.TryGetValue(id, out var offset) ? null
                : !isSkip ? offset
                : offset == from ? from + 1
                : from,
            requester
        );

    /// <inheritdoc cref="ShareGroupService.DeleteOffsetsAsync"/>
    public Task<Fault?> DeleteOffsetsAsync(string groupId, IReadOnlyList<Uuid>? topicIds, Requester requester) =>
        WithHistoryAsync(
            groupId,
            _ =>
                Services.Declarations.IsDeclared(groupId)
                    ? Task.FromResult<Fault?>(OwnedByQueue)
                    : Groups.DeleteOffsetsAsync(groupId, topicIds),
            (id, _) => topicIds?.Contains(id.TopicId) == false ? null : -1,
            requester
        );

    /// <summary>
    /// Returns why an AMQP queue cannot be reset now, or null. The coordinator checks only for members; AMQP consumers appear only in the
    /// share states.
    /// </summary>
    private Fault? FaultOfReset(string groupId, ShareProgress progress)
    {
        if (!Services.Declarations.IsDeclared(groupId) || Services.Image.IsHeld(groupId))
            return null;
        var (error, states) = progress;
        return states.Any(one => one.State.Notes is { IsConsumed: true }) ? Consumed
            : error.IsRetriable() ? new(error, "The state of the AMQP queue cannot be read, so it may have consumers.")
            : null;
    }

    /// <summary>
    /// Runs a change, and records it in the group's history. If the former states are unreadable, the change runs but is not recorded.
    /// </summary>
    /// <param name="targetOf">Maps a partition's previous start offset to its new start offset, or to null if unchanged.</param>
    private async Task<Fault?> WithHistoryAsync(
        string groupId,
        Func<ShareProgress, Task<Fault?>> change,
        Func<TopicIdPartition, long, long?> targetOf,
        Requester requester
    )
    {
        var progress = await StatesOfAsync(groupId, asked: null);
        var (_, states) = progress;
        var moves =
            from before in states
            let topicId = Services.Image.FindTopic(before.Id.Topic)?.Id ?? default
            let target = targetOf(new(topicId, before.Id.Partition), before.State.StartOffset)
            where target is not null && before.State.StartOffset >= 0
            select new OffsetChangeValue.Move
            {
                Topic = before.Id.Topic,
                TopicId = topicId,
                Partition = before.Id.Partition,
                From = before.State.StartOffset,
                To = target.Value,
            };
        var fault = await change(progress);
        if (fault is null && states.Count > 0)
            await Groups.NoteChangeAsync(groupId, [.. moves], requester);
        return fault;
    }
}
