using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>
/// Decides OffsetCommit. A member commits in its generation. A non-member may commit offsets only while the group is empty, and creates the
/// group if needed. The caller has resolved both name and id of every topic.
/// </summary>
internal static class OffsetCommits
{
    /// <summary>The first version with the error codes of KIP-848.</summary>
    private const short MemberEpochVersion = 9;

    private const long NoRetention = -1;

    public static OffsetCommitResponse Decide(GroupEntry? entry, OffsetCommitRequest request, short version, GroupDecisionBuilder decision)
    {
        var commit = new CommitAttempt(
            request.MemberId,
            request.GroupInstanceId,
            request.GenerationIdOrMemberEpoch,
            IsTransactional: false,
            version >= MemberEpochVersion,
            request.Topics.SelectMany(
                topic => topic.Partitions,
                (topic, partition) => (topic.Name, new TopicIdPartition(topic.TopicId, partition.PartitionIndex))
            )
        );
        if (commit.Validate(entry?.Group, decision.Settings) is var error and not ErrorCode.None)
            return Rejected(request, error);
        entry?.Group?.OnCommitted(request.MemberId, decision);
        return new OffsetCommitResponse { Topics = [.. request.Topics.Select(topic => Commit(request, topic, decision))] };
    }

    public static OffsetCommitResponse Rejected(OffsetCommitRequest request, ErrorCode error) =>
        new()
        {
            Topics =
            [
                .. request.Topics.Select(topic =>
                    Topic(topic, topic.Partitions.Select(partition => Partition(partition.PartitionIndex, error)))
                ),
            ],
        };

    private static OffsetCommitResponse.OffsetCommitResponseTopic Commit(
        OffsetCommitRequest request,
        OffsetCommitRequest.OffsetCommitRequestTopic topic,
        GroupDecisionBuilder decision
    ) =>
        Topic(
            topic,
            topic.Partitions.Select(partition => Partition(partition.PartitionIndex, Commit(request, topic, partition, decision)))
        );

    private static ErrorCode Commit(
        OffsetCommitRequest request,
        OffsetCommitRequest.OffsetCommitRequestTopic topic,
        OffsetCommitRequest.OffsetCommitRequestPartition partition,
        GroupDecisionBuilder decision
    )
    {
        var metadata = partition.CommittedMetadata ?? "";
        if (metadata.Length > decision.Settings.OffsetMetadataLengthMax)
            return ErrorCode.OffsetMetadataTooLarge;
        // A retention without an end would overflow to a time in the past.
        var retentionMs = Math.Min(request.RetentionTimeMs, long.MaxValue - decision.NowMs);
        long? expireMs = retentionMs == NoRetention ? null : decision.NowMs + retentionMs;
        var offset = new CommittedOffset(
            partition.CommittedOffset,
            new LeaderEpoch(partition.CommittedLeaderEpoch),
            metadata,
            decision.NowMs,
            expireMs,
            topic.TopicId
        );
        decision.Write(GroupRecords.Offset(request.GroupId, topic.Name, partition.PartitionIndex, offset));
        return ErrorCode.None;
    }

    private static OffsetCommitResponse.OffsetCommitResponseTopic Topic(
        OffsetCommitRequest.OffsetCommitRequestTopic topic,
        IEnumerable<OffsetCommitResponse.OffsetCommitResponsePartition> partitions
    ) =>
        new()
        {
            Name = topic.Name,
            TopicId = topic.TopicId,
            Partitions = [.. partitions],
        };

    private static OffsetCommitResponse.OffsetCommitResponsePartition Partition(int index, ErrorCode error) =>
        new() { PartitionIndex = index, ErrorCode = error };
}
