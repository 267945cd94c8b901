using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups;

/// <summary>
/// Decides OffsetCommit. A member commits in its generation. A non-member may commit offsets only while the group is empty, and creates the
/// group if needed. The caller has resolved both name and id of every topic.
/// </summary>
internal static class OffsetCommits
{
    /// <summary>The first version with an error code of its own for an unknown group.</summary>
    private const short GroupNotFoundVersion = 9;

    private const long NoRetention = -1;

    public static OffsetCommitResponse Decide(GroupEntry? entry, OffsetCommitRequest request, short version, GroupDecisionBuilder decision)
    {
        if (Check(entry, request, version, decision.Rules) is var error and not ErrorCode.None)
            return Rejected(request, error);
        RestartSession(entry?.Classic, request.MemberId, decision);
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

    private static ErrorCode Check(GroupEntry? entry, OffsetCommitRequest request, short version, GroupRules rules)
    {
        if (entry?.Modern is not null)
            return ErrorCode.UnknownMemberId;
        var isMember = request.GenerationIdOrMemberEpoch >= 0;
        if (entry?.Classic is not { } group)
            return !isMember ? ErrorCode.None
                : version >= GroupNotFoundVersion ? ErrorCode.GroupIdNotFound
                : ErrorCode.IllegalGeneration;
        if (!isMember && rules.MayCommitAsNonMember(group.State))
            return ErrorCode.None;
        if (!isMember && request.MemberId.Length == 0 && request.GroupInstanceId is null)
            return ErrorCode.UnknownMemberId;
        if (group.Validate(request.MemberId, request.GroupInstanceId) is var error and not ErrorCode.None)
            return error;
        if (!rules.IsCurrent(request.GenerationIdOrMemberEpoch, group.Generation))
            return ErrorCode.IllegalGeneration;
        // The member knows its generation but has no assignment yet, so it may not own these partitions any more.
        return group.State == ClassicGroupState.CompletingRebalance ? ErrorCode.RebalanceInProgress : ErrorCode.None;
    }

    private static void RestartSession(ClassicGroup? group, string memberId, GroupDecisionBuilder decision)
    {
        if (group?.State is ClassicGroupState.Stable or ClassicGroupState.PreparingRebalance && group.Find(memberId) is { } member)
            Sessions.Restart(group, member, member.SessionTimeoutMs, decision);
    }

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
