using LogCluster.Core;
using LogCluster.Metadata.Images;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>
/// Commits offsets for a group whose members the coordinator forces to discard their positions. In a partition without a committed offset,
/// <c>auto.offset.reset=latest</c> would skip the records that arrive meanwhile.
/// </summary>
internal static class FirstCommits
{
    /// <summary>The number of offsets that fit into one batch.</summary>
    private const int RecordsMax = 1_000;

    /// <summary>
    /// Lists the partitions without a committed offset, each with the offset 0. A group that never commits gets none, because it would
    /// return to that offset in every rebalance.
    /// </summary>
    public static List<SavedPosition> FindMissing(GroupEntry entry, IEnumerable<TopicImage> topics) =>
        [
            .. from topic in topics
            where entry.CommitsEndOffset > 0
            from partition in topic.Partitions.Keys
            where entry.Offsets.Find(topic.Name, partition) is not { Offset: >= 0 } known || known.BelongsToOtherTopic(topic.Id)
            select new SavedPosition
            {
                Group = entry.Id,
                Topic = topic.Name,
                TopicId = topic.Id,
                Partition = partition,
            },
        ];

    /// <summary>Commits as many offsets as fit. An open transaction's offset is left alone, because a later commit would hide it.</summary>
    public static void Write(IEnumerable<SavedPosition> positions, GroupDecisionBuilder decision)
    {
        foreach (var one in positions.TakeWhile(_ => decision.RecordCount < RecordsMax && !decision.IsFull))
        {
            var offset = new CommittedOffset(one.Offset, LeaderEpoch.None, "", decision.TimestampMs, null, one.TopicId);
            if (!decision.Table.Pending.Has(new OffsetKey(one.Group, one.Topic, one.Partition)))
                decision.Write(GroupRecords.Offset(one.Group, one.Topic, one.Partition, offset));
        }
    }
}
