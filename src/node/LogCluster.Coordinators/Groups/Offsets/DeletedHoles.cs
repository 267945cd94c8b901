using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.GroupRecords;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>
/// The number of deleted offsets above a group's position that contained no record: transaction markers, aborted records and gaps. The
/// group has not missed those. A partition leader forgets the number when it restarts, so it is stored with the <see cref="FirstRead"/>.
/// </summary>
/// <param name="CommittedOffset">The commit or, without one, the position from the first read.</param>
public sealed record DeletedHoles(long CommittedOffset, long Count)
{
    internal const int SizeBytes = 56;

    /// <summary>Lists the stored counts that belong to a group's current positions.</summary>
    internal static Dictionary<TopicPartition, long> Of(GroupEntry entry, MetadataImage image) =>
        (
            from read in entry.FirstReads
            from hole in read.Value.Holes
            where
                image.FindTopic(read.Key)?.Id == read.Value.TopicId
                && PositionOf(entry, image, new(read.Key, hole.Partition)) == hole.CommittedOffset
            select (new TopicPartition(read.Key, hole.Partition), hole.Count)
        ).ToDictionary();

    /// <summary>Writes the counts of partitions whose positions are unchanged, as far as memory allows.</summary>
    internal static void Write(GroupEntry entry, IReadOnlyDictionary<TopicPartition, DeletedHoles> holes, GroupDecisionBuilder decision)
    {
        var current = holes.Where(one => PositionOf(entry, decision.Image, one.Key) == one.Value.CommittedOffset);
        foreach (var same in current.GroupBy(one => one.Key.Topic, StringComparer.Ordinal).TakeWhile(_ => !decision.IsFull))
        {
            if (decision.Image.FindTopic(same.Key) is not { } topic)
                continue;
            var bytes = FirstRead.BytesOf(topic.Name, topic.Partitions.Count) + (same.Count() * (long)SizeBytes);
            if (decision.Table.Charges?.Admit(entry.Id, bytes, user: null) == false)
                return;
            var read = entry.FirstReadOf(topic.Name, topic.Id)
                ?? new(topic.Id, decision.TimestampMs, new LogRange?[topic.Partitions.Count]);
            var added = same.Select(one => new FirstReadValue.Hole
            {
                Partition = one.Key.Partition,
                CommittedOffset = one.Value.CommittedOffset,
                Count = one.Value.Count,
            });
            decision.Write((read with { Holes = [.. added.UnionBy(read.Holes, hole => hole.Partition)] }).ToRecord(entry.Id, topic.Name));
        }
    }

    private static long? PositionOf(GroupEntry entry, MetadataImage image, TopicPartition id) =>
        image.FindTopic(id.Topic) is not { } topic || !entry.LacksCommit(topic, id.Partition)
            ? entry.Offsets.Find(id.Topic, id.Partition)?.Offset
        : entry.FirstReadOf(topic.Name, topic.Id)?.Of(id.Partition) is { } then ? FirstRead.WithoutGap(then, topic, id.Partition).End
        : null;
}
