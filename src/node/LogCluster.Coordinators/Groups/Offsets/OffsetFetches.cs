using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>
/// Decides OffsetFetch. A group or partition without a committed offset returns -1 and no error. A client that requires stable offsets gets
/// an error where a transaction is still open (KIP-447).
/// </summary>
internal static class OffsetFetches
{
    private const long NoOffset = -1;

    /// <summary>Builds the OffsetFetch response for one group.</summary>
    /// <param name="topics">The topics with their names and known ids; null for all topics of the group.</param>
    public static OffsetFetchResponse.OffsetFetchResponseGroup Read(
        string groupId,
        GroupEntry? entry,
        PendingOffsets pending,
        IReadOnlyList<OffsetFetchRequest.OffsetFetchRequestTopics>? topics,
        bool requireStable
    )
    {
        var reading = new Reading(groupId, entry, pending, requireStable, IsByPartition: topics is not null);
        var found = topics is not null
            ? topics.Select(topic => reading.Topic(topic.Name, topic.TopicId, topic.PartitionIndexes))
            : entry?.Offsets.Topics.Select(topic =>
                reading.Topic(topic, LatestId(entry.Offsets.Of(topic)), entry.Offsets.Of(topic).Select(offset => offset.Key))
            )
                ?? [];
        return new OffsetFetchResponse.OffsetFetchResponseGroup { GroupId = groupId, Topics = [.. found] };
    }

    /// <summary>Returns the topic id of the newest commit. Older commits may belong to a deleted topic of the same name.</summary>
    private static Uuid LatestId(IEnumerable<KeyValuePair<int, CommittedOffset>> offsets) =>
        offsets.MaxBy(offset => offset.Value.RecordOffset).Value.TopicId;

    private sealed record Reading(string GroupId, GroupEntry? Entry, PendingOffsets Pending, bool RequireStable, bool IsByPartition)
    {
        public OffsetFetchResponse.OffsetFetchResponseTopics Topic(string name, Uuid id, IEnumerable<int> partitions) =>
            new()
            {
                Name = name,
                TopicId = id,
                Partitions = [.. partitions.Select(partition => Partition(name, id, partition))],
            };

        private OffsetFetchResponse.OffsetFetchResponsePartitions Partition(string topic, Uuid id, int partition)
        {
            var result = new OffsetFetchResponse.OffsetFetchResponsePartitions
            {
                PartitionIndex = partition,
                CommittedOffset = NoOffset,
                Metadata = "",
            };
            if (RequireStable && Pending.Has(new OffsetKey(GroupId, topic, partition)))
            {
                result.ErrorCode = ErrorCode.UnstableOffsetCommit;
            }
            else if (Entry?.Offsets.Find(topic, partition) is { } committed && !committed.BelongsToOtherTopic(id))
            {
                if (IsByPartition && Entry.Group?.RecentResets is { } resets && resets.ContainsKey(new(topic, partition)))
                    resets[new(topic, partition)] = ResetProgress.Fetched;
                result.CommittedOffset = committed.Offset;
                result.CommittedLeaderEpoch = committed.LeaderEpoch.Value;
                result.Metadata = committed.Metadata;
                result.CommitTimestamp = committed.CommitTimestampMs;
            }
            else if (!id.IsZero && Entry?.Group is { IsEmpty: false, LostTopics: { } lost } && lost.Contains(topic))
            {
                result.CommittedOffset = 0;
            }

            return result;
        }
    }
}
