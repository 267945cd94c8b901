using LogCluster.Coordinators.Groups.Share;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.GroupRecords;
using LogCluster.Rules;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>Decides OffsetDelete (KIP-496): deletes offsets of topics that no member subscribes to.</summary>
internal static class OffsetDeletions
{
    /// <summary>Bounds the memory of a group whose pattern matches many short-lived topics.</summary>
    private const int LostTopicsMax = 100;

    public static OffsetDeleteResponse Decide(
        GroupEntry? entry,
        PendingOffsets pending,
        OffsetDeleteRequest request,
        GroupDecisionBuilder decision
    )
    {
        if (entry?.Group is not { } group)
            return new OffsetDeleteResponse { ErrorCode = ErrorCode.GroupIdNotFound };
        if (group.ValidateOffsetDeletion() is var error and not ErrorCode.None)
            return new OffsetDeleteResponse { ErrorCode = error };
        var (response, isHoldEffective) = (new OffsetDeleteResponse(), group.IsHoldEffective(decision));
        foreach (var topic in request.Topics)
        {
            var partitions = topic.Partitions.ConvertAll(partition => new OffsetDeleteResponse.OffsetDeleteResponsePartition
            {
                PartitionIndex = partition.PartitionIndex,
                ErrorCode = decision.Rules.MayDeleteOffset(group.IsSubscribed(topic.Name) && !isHoldEffective)
                    ? Delete(entry, pending, topic.Name, partition.PartitionIndex, decision)
                    : ErrorCode.GroupSubscribedToTopic,
            });
            response.Topics.Add(new() { Name = topic.Name, Partitions = partitions });
        }

        // The operator wants the consumers to apply their reset policy again.
        foreach (var topic in response.Topics.Where(topic => entry.FirstReads.ContainsKey(topic.Name)))
        {
            if (topic.Partitions.Exists(partition => partition.ErrorCode == ErrorCode.None))
                decision.Write(FirstRead.Tombstone(entry.Id, topic.Name));
        }

        var moves =
            from topic in response.Topics
            from partition in topic.Partitions
            where partition.ErrorCode == ErrorCode.None
            select ResetHistory.MoveOf(topic.Name, partition.PartitionIndex, entry.Offsets.Find(topic.Name, partition.PartitionIndex), -1);
        decision.Table.Resets.Write(entry.Id, moves.DistinctBy(move => (move.Topic, move.Partition)), decision);
        return response;
    }

    /// <summary>
    /// Deletes all offsets of a group, including pending transactional offsets. Returns false if the tombstones do not all fit into one
    /// decision.
    /// </summary>
    public static bool DeleteAll(GroupEntry entry, PendingOffsets pending, GroupDecisionBuilder decision)
    {
        var moves = new List<OffsetChangeValue.Move>();
        foreach (var (topic, partition, offset) in entry.Offsets.All.TakeWhile(_ => !decision.IsFull))
        {
            decision.Write(GroupRecords.OffsetTombstone(entry.Id, topic, partition));
            moves.Add(ResetHistory.MoveOf(topic, partition, offset, -1));
        }

        decision.Table.Resets.Write(entry.Id, moves, decision);
        if (moves.Count < entry.Offsets.All.Count())
            return false;

        foreach (var topic in entry.FirstReads.Keys)
            decision.Write(FirstRead.Tombstone(entry.Id, topic));
        foreach (var (key, _) in pending.Of(entry.Id).Where(offset => entry.Offsets.Find(offset.Key.Topic, offset.Key.Partition) is null))
            decision.Write(GroupRecords.OffsetTombstone(entry.Id, key.Topic, key.Partition));
        return true;
    }

    /// <summary>
    /// Deletes the offsets that were committed for deleted topics before the log offset <paramref name="beforeOffset"/>. The group retains
    /// a <see cref="FirstRead"/> of each topic, so that it reads a recreated topic from the start.
    /// </summary>
    public static void DeleteTopics(
        GroupEntry entry,
        PendingOffsets pending,
        DeletedTopics topics,
        long beforeOffset,
        GroupDecisionBuilder decision
    )
    {
        var read = entry.FirstReads.Where(one => topics.Contains(one.Key, one.Value.TopicId)).Select(one => one.Key).ToList();
        var committed = entry
            .Offsets.All.Where(one => IsDeleted(one.Topic, one.Offset))
            .ToLookup(one => one.Topic, one => one.Offset.CommitTimestampMs, StringComparer.Ordinal);
        var lost = committed.Select(same => same.Key).Union(read, StringComparer.Ordinal).ToList();
        if (entry.Group is { IsEmpty: false } group)
        {
            group.LostTopics =
            [
                .. lost.Where(group.IsSubscribed).Union(group.LostTopics ?? [], StringComparer.Ordinal).Take(LostTopicsMax),
            ];
        }

        if (lost.Count > 0 && decision.Image.IsFinalizedAt(ReleaseLevel.V013))
            RememberTopics(entry, committed, decision);
        var open = pending.Of(entry.Id);
        // A tombstone would also remove what an open transaction has committed for a new topic of the same name.
        var needed = open.Where(offset => !IsDeleted(offset.Key.Topic, offset.Value)).Select(offset => offset.Key).ToHashSet();
        foreach (var (topic, partition, offset) in entry.Offsets.All)
        {
            // Remaining offsets are harmless: their topic id prevents a new topic of that name from using them.
            if (!decision.IsFull && IsDeleted(topic, offset) && !needed.Contains(new OffsetKey(entry.Id, topic, partition)))
                decision.Write(GroupRecords.OffsetTombstone(entry.Id, topic, partition));
        }

        foreach (var (key, offset) in open)
        {
            if (IsDeleted(key.Topic, offset) && entry.Offsets.Find(key.Topic, key.Partition) is null)
                decision.Write(GroupRecords.OffsetTombstone(entry.Id, key.Topic, key.Partition));
        }

        bool IsDeleted(string topic, CommittedOffset offset) =>
            offset.RecordOffset < beforeOffset && decision.Rules.IsDeleted(topic, offset.TopicId, topics);
    }

    /// <summary>Stores that a group had commits in deleted topics, and forgets the oldest deleted topics beyond the limit.</summary>
    /// <param name="commitTimes">The timestamps of the deleted commits, by topic.</param>
    private static void RememberTopics(GroupEntry entry, ILookup<string, long> commitTimes, GroupDecisionBuilder decision)
    {
        var deleted = entry
            .FirstReads.Where(one => decision.Image.FindTopic(one.Value.TopicId) is null)
            .ToDictionary(StringComparer.Ordinal);
        // The group may already read the successor.
        foreach (var times in commitTimes.Where(same => deleted.ContainsKey(same.Key) || !entry.FirstReads.ContainsKey(same.Key)))
            deleted[times.Key] = new(Uuid.Zero, times.Max(), []);
        foreach (var (index, (topic, read)) in deleted.OrderByDescending(one => one.Value.TimestampMs).Index())
        {
            if (index < LostTopicsMax && commitTimes.Contains(topic))
                decision.Write(read.ToRecord(entry.Id, topic));
            else if (index >= LostTopicsMax && entry.FirstReads.ContainsKey(topic))
                decision.Write(FirstRead.Tombstone(entry.Id, topic));
        }
    }

    private static ErrorCode Delete(GroupEntry entry, PendingOffsets pending, string topic, int partition, GroupDecisionBuilder decision)
    {
        entry.Group!.LostTopics?.Remove(topic);
        if (entry.Offsets.Find(topic, partition) is not null || pending.Has(new OffsetKey(entry.Id, topic, partition)))
            decision.Write(GroupRecords.OffsetTombstone(entry.Id, topic, partition));
        return ErrorCode.None;
    }
}

/// <summary>Decides DeleteGroups: deletes an empty group together with its offsets.</summary>
internal static class GroupDeletions
{
    public static DeleteGroupsResponse.DeletableGroupResult Decide(
        string groupId,
        GroupEntry? entry,
        PendingOffsets pending,
        GroupDecisionBuilder decision
    )
    {
        var error = entry?.Group switch
        {
            null => ErrorCode.GroupIdNotFound,
            // Its states have to be deleted first, so the client retries.
            ShareGroup { IsEmpty: true } share when share.Partitions.TopicIds.Any() => ErrorCode.CoordinatorNotAvailable,
            { } group => decision.Rules.MayDeleteGroup(group.IsEmpty) ? ErrorCode.None : ErrorCode.NonEmptyGroup,
        };
        if (error == ErrorCode.None)
        {
            // Some of the offsets are deleted; the client retries for the rest.
            if (OffsetDeletions.DeleteAll(entry!, pending, decision))
                decision.Apply(entry!.Group!.Tombstones());
            else
                error = ErrorCode.CoordinatorNotAvailable;
        }

        return new DeleteGroupsResponse.DeletableGroupResult { GroupId = groupId, ErrorCode = error };
    }
}

/// <summary>A set of deleted topics, identified by id, because a new topic may already have the same name. Immutable.</summary>
/// <param name="NameById">The name of each topic by its id.</param>
public sealed record DeletedTopics(IReadOnlyDictionary<Uuid, string> NameById)
{
    private readonly HashSet<string> _names = new(NameById.Values, StringComparer.Ordinal);

    /// <summary>Returns whether a topic is among the deleted topics.</summary>
    /// <param name="topicId">Zero when it is unknown, as for offsets that old clients committed. The name then decides.</param>
    public bool Contains(string topic, Uuid topicId) => topicId.IsZero ? _names.Contains(topic) : NameById.ContainsKey(topicId);
}
