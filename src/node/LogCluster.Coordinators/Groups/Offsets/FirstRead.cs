using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.GroupRecords;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>
/// The offsets of a topic's partitions when a group first read the topic. Immutable.
/// <para>
/// It gives the group a position in partitions without a commit, although the broker does not know the consumers' reset policy. If a log
/// starts at or above the end offset stored here, all its records were appended after the group joined. A consumer with
/// <c>auto.offset.reset=latest</c> must then read all of them, like one with <c>earliest</c>. In any other partition, the client decides,
/// and <see cref="StartInference"/> stores its decision as an empty range.
/// </para>
/// </summary>
/// <param name="TopicId">Zero if the topic was deleted together with the group's commits.</param>
/// <param name="Partitions">By partition index; null where the leader did not respond. Empty if the topic is newer than the group.</param>
internal sealed record FirstRead(Uuid TopicId, long TimestampMs, LogRange?[] Partitions)
{
    /// <summary>The log offset in <c>__consumer_offsets</c> at which it was first stored.</summary>
    public long RecordOffset { get; init; } = -1;

    /// <summary>Whether all its positions come from <see cref="StartInference"/>.</summary>
    public bool IsInferred { get; init; }

    /// <summary>The <see cref="DeletedHoles"/> of the topic's partitions.</summary>
    public FirstReadValue.Hole[] Holes { get; init; } = [];

    public bool IsComplete => Array.TrueForAll(Partitions, log => log is not null);

    public bool HasPosition => Partitions is [] || Array.Exists(Partitions, log => log is { IsEmpty: true });

    /// <summary>Whether it stands for the commits of a deleted topic. It is then retained as long as they would have been.</summary>
    public bool ReplacesCommits => TopicId.IsZero;

    public static long BytesOf(string topic, int partitionCount) => 200 + (2L * topic.Length) + (24L * partitionCount);

    public long SizeBytesIn(string topic) => BytesOf(topic, Partitions.Length) + (Holes.LongLength * DeletedHoles.SizeBytes);

    public static FirstRead From(FirstReadValue value, long recordOffset) =>
        new(
            value.TopicId,
            value.Timestamp,
            [.. value.Partitions.Select(log => log.EndOffset < 0 ? (LogRange?)null : new LogRange(log.StartOffset, log.EndOffset))]
        )
        {
            RecordOffset = value.FirstRecordOffset < 0 ? recordOffset : value.FirstRecordOffset,
            IsInferred = value.IsInferred,
            Holes = [.. value.Holes],
        };

    public static StateRecord Tombstone(string groupId, string topic) =>
        GroupRecords.Of(new FirstReadKey { Group = groupId, Topic = topic }, null);

    public StateRecord ToRecord(string groupId, string topic) =>
        GroupRecords.Of(
            new FirstReadKey { Group = groupId, Topic = topic },
            new FirstReadValue
            {
                TopicId = TopicId,
                Timestamp = TimestampMs,
                Partitions =
                [
                    .. Partitions.Select(log => new FirstReadValue.Log { StartOffset = log?.Start ?? -1, EndOffset = log?.End ?? -1 }),
                ],
                FirstRecordOffset = RecordOffset,
                IsInferred = IsInferred,
                Holes = [.. Holes],
            }
        );

    /// <summary>Returns a partition's offsets at the first read; null if unknown. A partition that was added later was empty.</summary>
    public LogRange? Of(int partition) => IsAdded(partition) ? new(0, 0) : Partitions[partition];

    public bool IsAdded(int partition) => partition >= Partitions.Length;

    /// <summary>Lists a group's partitions without a commit whose offsets at the first read are known.</summary>
    public static IEnumerable<(TopicPartition Id, Uuid TopicId, LogRange Then)> UncommittedOf(GroupEntry entry, MetadataImage image) =>
        from read in entry.FirstReads
        let topic = image.FindTopic(read.Key)
        where topic?.Id == read.Value.TopicId
        from index in topic!.Partitions.Keys
        where entry.LacksCommit(topic, index) && read.Value.Of(index) is not null
        select (new TopicPartition(read.Key, index), topic.Id, read.Value.Of(index)!.Value);

    /// <summary>
    /// Lists the partitions without a commit in which a group has, or may get, a position. Unlike <see cref="UncommittedOf"/>, it includes
    /// the recreated topics that the group will read from their start when it next fetches its offsets.
    /// </summary>
    public static Dictionary<TopicPartition, LogRange> RangesOf(GroupEntry entry, Group group, MetadataImage image) =>
        (
            from read in entry.FirstReads
            let topic = image.FindTopic(read.Key)
            where topic is not null
            let isRecreated = topic.Id != read.Value.TopicId
            where !isRecreated || (topic.CreatedAtMs > 0 && (@group.IsEmpty || @group.IsSubscribed(topic.Name)))
            from index in topic.Partitions.Keys
            let then = isRecreated ? new LogRange(0, 0) : read.Value.Of(index)
            where then is not null && entry.LacksCommit(topic, index)
            select (new TopicPartition(topic.Name, index), WithoutGap(then.Value, topic, index))
        ).ToDictionary();

    /// <summary>Moves a range past the empty batches with which a recreated partition continues its predecessor.</summary>
    public static LogRange WithoutGap(LogRange then, TopicImage topic, int partition) =>
        topic.Partitions[partition].FirstOffset is var first && then.End < first ? new(first, first) : then;

    /// <summary>
    /// Returns the first read that a group is owed in a topic that is newer than the group: all partitions count as added. Null if the
    /// topic may contain records from before the group read it or its predecessor, or could have done so.
    /// </summary>
    public static FirstRead? OfNewTopic(GroupEntry entry, TopicImage topic, GroupDecisionBuilder decision)
    {
        // Only tools ask for the offsets of a group whose members have left.
        if (topic.CreatedAtMs == 0 || entry.Group is not { } group || group is { IsEmpty: true, GroupEndOffset: > 0 })
            return null;
        var isRecreated =
            (entry.FirstReads.TryGetValue(topic.Name, out var former) && former.TopicId != topic.Id)
            || entry.Offsets.Of(topic.Name).Any(one => one.Value.BelongsToOtherTopic(topic.Id));
        return isRecreated || (!group.IsEmpty && group.IsSubscribed(topic.Name) && IsDiscovered())
            ? new(topic.Id, decision.TimestampMs, [])
            : null;

        bool IsDiscovered() =>
            // After compaction, the first reads are older than the group's remaining records.
            topic.CreatedAtMs > entry.FirstReads.Select(read => read.Value.TimestampMs).Append(entry.Presence.JoinedAtMs).Min()
            && entry.Presence.HasJustDiscovered(topic.CreatedAtMs, decision.WallClockMs)
            // An operator who has deleted the offsets wants the consumers to apply their reset policy.
            && !decision
                .Table.Resets.Of(entry.Id)
                .Exists(change =>
                    change.Timestamp >= topic.CreatedAtMs && change.Moves.Exists(move => move.Topic == topic.Name && move.To < 0)
                );
    }

    /// <summary>Writes a topic's first read, or completes it. Known offsets do not change.</summary>
    public static void Write(GroupEntry entry, TopicImage topic, LogRange?[] logs, GroupDecisionBuilder decision)
    {
        if (entry.FirstReadOf(topic.Name, topic.Id) is not { } known)
        {
            decision.Write(
                (OfNewTopic(entry, topic, decision) ?? new(topic.Id, decision.TimestampMs, logs)).ToRecord(entry.Id, topic.Name)
            );
            return;
        }

        LogRange?[] merged = [.. known.Partitions.Select((log, index) => log ?? logs.ElementAtOrDefault(index))];
        if (!merged.SequenceEqual(known.Partitions))
            decision.Write((known with { Partitions = merged }).ToRecord(entry.Id, topic.Name));
    }

    /// <summary>Stores that consumers have started at the end of partitions, as the group's position where it has none.</summary>
    /// <param name="starts">The offset of the first fetch, by partition index.</param>
    public static void WriteStarts(GroupEntry entry, TopicImage topic, Dictionary<int, long> starts, GroupDecisionBuilder decision)
    {
        if (entry.FirstReadOf(topic.Name, topic.Id) is not { } known)
            return;
        var placed = known.Partitions.ToArray();
        foreach (var (index, start) in starts)
        {
            // An open transaction keeps the start of a read_committed consumer below the end offset.
            if (known.Of(index) is { IsEmpty: false } then && entry.LacksCommit(topic, index))
                placed[index] = new(Math.Min(start, then.End), Math.Min(start, then.End));
        }

        if (!placed.SequenceEqual(known.Partitions))
            decision.Write(
                (known with { Partitions = placed, IsInferred = known.IsInferred || !known.HasPosition }).ToRecord(entry.Id, topic.Name)
            );
    }
}
