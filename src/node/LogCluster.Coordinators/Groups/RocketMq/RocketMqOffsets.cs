using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol;
using LogCluster.Protocol.GroupRecords;

namespace LogCluster.Coordinators.Groups.RocketMq;

/// <summary>
/// Commits and resets the offsets of a RocketMQ group. A reset offset is <em>pending</em>: it is stored
/// with <see cref="CommittedOffset.ReplacedUnderHold"/>, and only a commit that names the reset can overwrite it. A node names the reset
/// once its consumer has moved to the new offset.
/// </summary>
internal static class RocketMqOffsets
{
    /// <summary>The time in which a tool sends one reset to all nodes.</summary>
    private const int RepeatMsMax = 5_000;

    /// <summary>The time that a commit usually needs from its node's previous report to the coordinator.</summary>
    private const int TransitMsMax = 3_000;

    /// <summary>The time in which the nodes learn of a reset. A slower node delivers some messages twice, but skips none.</summary>
    private const int AnnouncementMs = 2_000;

    /// <summary>Returns the committed offsets, without those of deleted topics.</summary>
    public static IEnumerable<RocketMqGroup.Position> PositionsOf(
        IEnumerable<(string Topic, int Partition, CommittedOffset Offset)> offsets,
        GroupDecisionBuilder decision
    ) =>
        from one in offsets
        let topic = decision.Image.FindTopic(one.Topic)
        where topic is not null && one.Offset.Offset >= 0 && !one.Offset.BelongsToOtherTopic(topic.Id)
        select new RocketMqGroup.Position
        {
            Topic = one.Topic,
            TopicId = topic.Id,
            Partition = one.Partition,
            Offset = one.Offset.Offset,
            ResetId = one.Offset.ReplacedUnderHold is null ? -1 : one.Offset.RecordOffset,
        };

    /// <summary>Stores a commit, and ignores one that precedes a reset. Only the owner of a locked queue may commit.</summary>
    /// <param name="mayGrow">False rejects the first commit for a queue.</param>
    public static ErrorCode Commit(
        string groupId,
        MemberReport.Commit commit,
        RocketMqMembership members,
        bool mayGrow,
        GroupDecisionBuilder decision
    )
    {
        var (position, old) = (commit.Position, Find(groupId, commit.Position, decision));
        if (members.HolderOf(new(position.Topic, position.Partition)) is { } holder && holder.Id != commit.ClientId)
            return ErrorCode.FencedMemberEpoch;
        if (old is null && !mayGrow)
            return ErrorCode.PolicyViolation;
        // A commit that was delayed, for example on an isolated node, must not rewind a later one.
        if (old?.Offset > position.Offset && commit.SeenTimestampMs > 0 && old.CommitTimestampMs - commit.SeenTimestampMs > TransitMsMax)
            return ErrorCode.RequestTimedOut;
        var isDue = old is { ReplacedUnderHold: not null }
            ? decision.Rules.MayOverwriteReset(hasFollowed: position.ResetId == old.RecordOffset)
            : old?.Offset != position.Offset;
        var isReplaced = decision.Image.FindTopic(position.Topic) is { } topic && topic.Id != position.TopicId;
        if (isDue && !isReplaced)
            Write(groupId, position, replaced: null, decision);
        decision.Apply();
        return ErrorCode.None;
    }

    /// <summary>Resets offsets, records the change for <c>logctl offsets undo</c>, and returns the new positions.</summary>
    public static List<RocketMqGroup.Position> Reset(ResetGroupOffsets request, RocketMqMembership members, GroupDecisionBuilder decision)
    {
        var monotonicMs = decision.Timers.ElapsedMs;
        if (
            members.LastReset is { } last
            && last.Command == request.Command
            && monotonicMs - last.AtMs < RepeatMsMax
            && last.Nodes.Add(request.Node)
        )
            return last.Positions;
        var moves = new List<OffsetChangeValue.Move>();
        foreach (var position in request.Positions)
        {
            var old = Find(request.Group, position, decision);
            if (!request.MayAdvance && old?.Offset < position.Offset)
            {
                position.Offset = old.Offset;
                continue;
            }

            moves.Add(ResetHistory.MoveOf(position.Topic, position.Partition, old, position.Offset));
            Write(request.Group, position, replaced: Math.Max(0, old?.Offset ?? 0), decision);
        }

        if (moves.Count > 0)
            decision.Table.Resets.Write(request.Group, moves, decision);
        decision.Apply();
        decision.Requester?.Audit($"reset the offsets of group/{request.Group}: {request.Command}");
        members.LastReset = new(request.Command, monotonicMs, [request.Node], request.Positions);
        return request.Positions;
    }

    /// <summary>Makes the offsets of hidden, restored topics pending, so that running consumers move there. Idempotent.</summary>
    public static void ResetToRestored(string groupId, List<string> topics, GroupDecisionBuilder decision)
    {
        foreach (var position in RestoredPositionsOf(groupId, topics, decision).Where(position => position.ResetId < 0))
            Write(groupId, position, replaced: position.Offset, decision);
        decision.Apply();
    }

    /// <summary>Returns whether the nodes have had time to learn of <see cref="ResetToRestored"/>. No client can delay this.</summary>
    public static bool HasAnnouncedRestored(string groupId, List<string> topics, GroupDecisionBuilder decision) =>
        RestoredPositionsOf(groupId, topics, decision)
            .TrueForAll(one => Math.Abs(decision.TimestampMs - Find(groupId, one, decision)!.CommitTimestampMs) >= AnnouncementMs);

    private static List<RocketMqGroup.Position> RestoredPositionsOf(string groupId, List<string> topics, GroupDecisionBuilder decision) =>
        [
            .. PositionsOf(decision.Table.Find(groupId)!.Offsets.All, decision)
                .Where(position => topics.Contains(position.Topic) && decision.Image.IsHidden(position.Topic)),
        ];

    private static CommittedOffset? Find(string groupId, RocketMqGroup.Position position, GroupDecisionBuilder decision) =>
        decision.Table.Find(groupId)?.Offsets.Find(position.Topic, position.Partition) is { } found
        && !found.BelongsToOtherTopic(position.TopicId)
            ? found
            : null;

    private static void Write(string groupId, RocketMqGroup.Position position, long? replaced, GroupDecisionBuilder decision)
    {
        Invariant.Check(position.Offset >= 0);
        var offset = new CommittedOffset(position.Offset, LeaderEpoch.None, "", decision.TimestampMs, null, position.TopicId)
        {
            ReplacedUnderHold = replaced,
        };
        decision.Write(GroupRecords.Offset(groupId, position.Topic, position.Partition, offset));
    }
}
