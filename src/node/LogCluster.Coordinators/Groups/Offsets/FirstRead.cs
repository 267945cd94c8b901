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
/// <c>auto.offset.reset=latest</c> must then read all of them, like one with <c>earliest</c>. In any other partition, the client decides.
/// </para>
/// </summary>
/// <param name="Partitions">By partition index; null where the leader did not respond.</param>
internal sealed record FirstRead(Uuid TopicId, long TimestampMs, LogRange?[] Partitions)
{
    /// <summary>The log offset of this record in <c>__consumer_offsets</c>.</summary>
    public long RecordOffset { get; init; }

    public bool IsComplete => Array.TrueForAll(Partitions, log => log is not null);

    public bool HasEmptyPartition => Array.Exists(Partitions, log => log is { IsEmpty: true });

    public static long BytesOf(string topic, int partitionCount) => 200 + (2L * topic.Length) + (24L * partitionCount);

    public static FirstRead From(FirstReadValue value, long recordOffset) =>
        new(
            value.TopicId,
            value.Timestamp,
            [.. value.Partitions.Select(log => log.EndOffset < 0 ? (LogRange?)null : new LogRange(log.StartOffset, log.EndOffset))]
        )
        {
            RecordOffset = recordOffset,
        };

    public static StateRecord Tombstone(string groupId, string topic) =>
        GroupRecords.Of(new FirstReadKey { Group = groupId, Topic = topic }, null);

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

    /// <summary>Writes a topic's first read, or completes it. Known offsets never change.</summary>
    public static void Write(GroupEntry entry, TopicImage topic, LogRange?[] logs, GroupDecisionBuilder decision)
    {
        var known = entry.FirstReadOf(topic.Name, topic.Id);
        LogRange?[] merged = known is null ? logs : [.. known.Partitions.Select((log, index) => log ?? logs.ElementAtOrDefault(index))];
        if (known is not null && merged.SequenceEqual(known.Partitions))
            return;
        var value = new FirstReadValue
        {
            TopicId = topic.Id,
            Timestamp = known?.TimestampMs ?? decision.TimestampMs,
            Partitions = [.. merged.Select(log => new FirstReadValue.Log { StartOffset = log?.Start ?? -1, EndOffset = log?.End ?? -1 })],
        };
        decision.Write(GroupRecords.Of(new FirstReadKey { Group = entry.Id, Topic = topic.Name }, value));
    }
}
