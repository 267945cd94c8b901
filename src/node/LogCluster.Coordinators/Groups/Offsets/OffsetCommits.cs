using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.GroupRecords;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>
/// Decides OffsetCommit. A member commits in its generation. A non-member may commit offsets while the group is empty or its pause has
/// taken effect, and creates the group if needed. The caller has resolved both name and id of every topic.
/// </summary>
internal static class OffsetCommits
{
    /// <summary>The first version with the error codes of KIP-848.</summary>
    private const short MemberEpochVersion = 9;

    private const long NoRetention = -1;

    public static Decision<OffsetCommitResponse> Decide(
        GroupEntry? entry,
        OffsetCommitRequest request,
        short version,
        GroupDecisionBuilder decision
    )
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
        var error = commit.Validate(entry?.Group, decision);
        if (error != ErrorCode.None && !(error == ErrorCode.UnknownMemberId && commit.IsAnonymous && request.FillsGapsOnly))
            return decision.Reply(Rejected(request, error));
        entry?.Group?.OnCommitted(request.MemberId, decision);
        if (entry?.Group is not { } group)
            decision.Requester?.Audit($"created group/{request.GroupId}");
        else if (commit.IsAnonymous && !request.FillsGapsOnly)
            RecordIfReset(group, entry.Offsets, request, decision);
        var fence = new HoldFence(entry, request.MemberId, decision);
        var response = Respond(request, (topic, partition) =>
        {
            var id = new TopicPartition(topic.Name, partition.PartitionIndex);
            if (request.FillsGapsOnly && entry?.Offsets.Find(id.Topic, id.Partition) is { Offset: >= 0 })
                return ErrorCode.None;
            // Ignore a stale commit without an error, because an error would terminate most applications.
            if (!commit.IsAnonymous && fence.IsStale(id, partition.CommittedOffset))
                return ErrorCode.None;
            return Commit(request, topic, partition, fence.OnCommit(id, partition.CommittedOffset), decision);
        });
        if (!fence.MustDelayResponse)
            return decision.Reply(response);
        var delayed = new DeferredReply<OffsetCommitResponse>();
        decision.Schedule(HoldFence.ResponseDelayMs, () => entry!.CommitsEndOffset, later => later.Resolve(delayed, response));
        return decision.Defer(delayed);
    }

    /// <summary>
    /// Records a non-member's commit as an offset reset if it is flagged as one, moves backwards, or the group has had members since the
    /// last commit. Consumers with manual assignment send the same request, but only move forwards, in a group without members.
    /// </summary>
    private static void RecordIfReset(Group group, OffsetTable offsets, OffsetCommitRequest request, GroupDecisionBuilder decision)
    {
        var moves = (
            from topic in request.Topics
            from partition in topic.Partitions
            where !(partition.CommittedMetadata?.Length > decision.Settings.OffsetMetadataLengthMax)
            let move = ResetHistory.MoveOf(
                topic.Name,
                partition.PartitionIndex,
                offsets.Find(topic.Name, partition.PartitionIndex),
                partition.CommittedOffset
            )
            where move.From != move.To
            select move
        ).ToList();
        if (
            moves.Count == 0
            || decision.Requester is not { } requester
            || !(request.IsReset || !group.IsEmpty || moves.Exists(move => move.To < move.From || HadMembersSince(move)))
        )
            return;
        decision.Table.Resets.Write(group.Id, moves, decision);
        requester.Audit(
            $"reset the offsets of group/{group.Id}: "
                + $"{Excerpt.OfNames(moves.ConvertAll(move => $"{move.Topic}-{move.Partition} from {move.From} to {move.To}"))}"
        );

        bool HadMembersSince(OffsetChangeValue.Move move) =>
            group.GroupEndOffset > (offsets.Find(move.Topic, move.Partition)?.RecordOffset ?? 0);
    }

    public static OffsetCommitResponse Rejected(OffsetCommitRequest request, ErrorCode error) => Respond(request, (_, _) => error);

    private static ErrorCode Commit(
        OffsetCommitRequest request,
        OffsetCommitRequest.OffsetCommitRequestTopic topic,
        OffsetCommitRequest.OffsetCommitRequestPartition partition,
        long? replacedUnderHold,
        GroupDecisionBuilder decision
    )
    {
        var metadata = partition.CommittedMetadata ?? "";
        if (metadata.Length > decision.Settings.OffsetMetadataLengthMax)
            return ErrorCode.OffsetMetadataTooLarge;
        // An unlimited retention would overflow to a time in the past.
        var timestampMs = decision.TimestampMs;
        var retentionMs = Math.Min(request.RetentionTimeMs, long.MaxValue - timestampMs);
        long? expireMs = retentionMs == NoRetention ? null : timestampMs + retentionMs;
        var offset = new CommittedOffset(
            partition.CommittedOffset,
            new LeaderEpoch(partition.CommittedLeaderEpoch),
            metadata,
            timestampMs,
            expireMs,
            topic.TopicId
        )
        {
            ReplacedUnderHold = replacedUnderHold,
        };
        decision.Write(GroupRecords.Offset(request.GroupId, topic.Name, partition.PartitionIndex, offset));
        return ErrorCode.None;
    }

    private static OffsetCommitResponse Respond(
        OffsetCommitRequest request,
        Func<OffsetCommitRequest.OffsetCommitRequestTopic, OffsetCommitRequest.OffsetCommitRequestPartition, ErrorCode> errorOf
    ) =>
        new()
        {
            Topics = request.Topics.ConvertAll(topic => new OffsetCommitResponse.OffsetCommitResponseTopic
            {
                Name = topic.Name,
                TopicId = topic.TopicId,
                Partitions = topic.Partitions.ConvertAll(partition => new OffsetCommitResponse.OffsetCommitResponsePartition
                {
                    PartitionIndex = partition.PartitionIndex,
                    ErrorCode = errorOf(topic, partition),
                }),
            }),
        };
}
