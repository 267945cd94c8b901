using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Rules.Diagnosis;
using PartitionResult = LogCluster.Protocol.OffsetFetchResponse.OffsetFetchResponsePartitions;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>
/// Reads the stored offsets for an OffsetFetch that names partitions. A partition without a committed offset returns -1 and no error. A
/// client that requires stable offsets gets an error where a transaction is still open (KIP-447).
/// </summary>
internal static class OffsetFetches
{
    public const long NoOffset = -1;

    /// <param name="topics">The topics with their names and known ids.</param>
    /// <param name="client">The caller, as in <see cref="MemberSample.ClientOf"/>; null if it is no Kafka client.</param>
    public static StoredOffsets Read(
        string groupId,
        GroupEntry? entry,
        IReadOnlyList<OffsetFetchRequest.OffsetFetchRequestTopics> topics,
        bool requireStable,
        string? client,
        GroupDecisionBuilder decision
    )
    {
        var stored = new StoredOffsets(new() { GroupId = groupId });
        var pending = requireStable ? decision.Table.Pending : null;
        if (topics.Count > 0)
            entry?.Group?.OnOffsetsFetched(decision.Timers.WallClockMs);
        foreach (var topic in topics)
        {
            var results = new List<PartitionResult>(topic.PartitionIndexes.Count);
            foreach (var index in topic.PartitionIndexes)
            {
                var result = new PartitionResult
                {
                    PartitionIndex = index,
                    CommittedOffset = NoOffset,
                    Metadata = "",
                };
                if (pending?.Has(new OffsetKey(groupId, topic.Name, index)) == true)
                    result.ErrorCode = ErrorCode.UnstableOffsetCommit;
                else if (entry is not null)
                    Fill(result, entry, topic.Name, topic.TopicId);
                results.Add(result);
            }

            stored.Response.Topics.Add(
                new()
                {
                    Name = topic.Name,
                    TopicId = topic.TopicId,
                    Partitions = results,
                }
            );
            if (entry?.Group is not null && decision.Image.FindTopic(topic.Name) is { } found && !decision.Image.IsHidden(topic.Name))
                NoteLookups(stored, entry, found, results, decision);
        }

        if (
            stored.Unplaced.Count > 0
            && !entry!
                .Group!.Summarize(decision.Image)
                .Any(member => MemberSample.ClientOf(member.Client.ClientId, member.Client.Host) == client)
        )
            stored.Unplaced.Clear();
        return stored;
    }

    private static void Fill(PartitionResult result, GroupEntry entry, string topic, Uuid topicId)
    {
        var id = new TopicPartition(topic, result.PartitionIndex);
        if (entry.Offsets.Find(topic, id.Partition) is { } committed && !committed.BelongsToOtherTopic(topicId))
        {
            if (entry.Group?.RecentResets is { } resets && resets.ContainsKey(id))
                resets[id] = ResetProgress.Fetched;
            result.CommittedOffset = committed.Offset;
            result.CommittedLeaderEpoch = committed.LeaderEpoch.Value;
            result.Metadata = committed.Metadata;
        }
        else if (!topicId.IsZero && entry.Group is { IsEmpty: false, LostTopics: { } lost } && lost.Contains(topic))
        {
            result.CommittedOffset = 0;
        }
    }

    /// <summary>Notes which results of a topic depend on its logs.</summary>
    private static void NoteLookups(
        StoredOffsets stored,
        GroupEntry entry,
        TopicImage topic,
        List<PartitionResult> results,
        GroupDecisionBuilder decision
    )
    {
        var (group, first) = (entry.Group!, entry.FirstReadOf(topic.Name, topic.Id));
        var isRead = !group.IsEmpty && group.IsSubscribed(topic.Name);
        if (first is not { IsComplete: true } && isRead)
            stored.Unrecorded.Add(topic);
        first ??= FirstRead.OfNewTopic(entry, topic, decision);
        // A developer may have changed the reset policy of a group that has never received a record.
        var requiresRecords = group.IsEmpty || (first is { IsInferred: true } && !entry.Offsets.Of(topic.Name).Any());
        foreach (var result in results)
        {
            var id = new TopicPartition(topic.Name, result.PartitionIndex);
            if (result.CommittedOffset >= 0)
            {
                stored.Committed.Add((id, result));
            }
            else if (result.ErrorCode == ErrorCode.None && entry.LacksCommit(topic, id.Partition))
            {
                if (isRead && first?.Of(id.Partition) is not { IsEmpty: true })
                    stored.Unplaced.Add((topic, result));
                if (first?.Of(id.Partition) is not { } then)
                    continue;
                // The first members of a new group see no offsets, as in Kafka. They need none until a partition changes its owner.
                var isFirstOwner = !group.IsEmpty && !first.IsAdded(id.Partition) && group.GroupEndOffset <= first.RecordOffset;
                if (decision.Rules.MayOfferLogStart(isFirstOwner))
                    stored.Uncommitted.Add(new(id, result, then, requiresRecords));
            }
        }
    }
}

/// <summary>The stored offsets of an OffsetFetch, and the results that <see cref="OffsetService"/> must compare with the logs.</summary>
internal sealed record StoredOffsets(OffsetFetchResponse.OffsetFetchResponseGroup Response)
{
    public List<(TopicPartition Id, PartitionResult Result)> Committed { get; } = [];

    public List<UncommittedPartition> Uncommitted { get; } = [];

    /// <summary>The subscribed topics whose <see cref="FirstRead"/> is missing or incomplete.</summary>
    public List<TopicImage> Unrecorded { get; } = [];

    /// <summary>The results in which a member may have to apply its reset policy to a partition with older records.</summary>
    public List<(TopicImage Topic, PartitionResult Result)> Unplaced { get; } = [];
}

/// <summary>A partition without a commit, in a topic that the group has read.</summary>
/// <param name="Then">Its offsets at the first read.</param>
/// <param name="RequiresRecords">Whether the result stays -1 until a record follows the position, as for a tool.</param>
internal sealed record UncommittedPartition(TopicPartition Id, PartitionResult Result, LogRange Then, bool RequiresRecords);
