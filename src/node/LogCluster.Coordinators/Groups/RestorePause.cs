using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Consumer;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Coordinators.Groups.RocketMq;
using LogCluster.Coordinators.Groups.Share;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups;

/// <summary>
/// Withholds the partitions of restored topics from a group until they become visible, so that its members discard their cached positions
/// (docs/internals/backup.md#restore). The pause is a lease in memory. It also ends when the topics are deleted, or when the restore stops
/// renewing it. A RocketMQ group never rebalances, so it gets an offset reset instead, and retains its members and locks.
/// </summary>
/// <param name="isOfWholeGroup">Whether all topics are paused. Kafka Streams requires that, because its tasks span topics.</param>
internal sealed class RestorePause(List<string> topics, bool isOfWholeGroup)
{
    /// <summary>Exceeds the timeout of a restore step, so that one slow broker does not resume the groups of the others.</summary>
    private const int LeaseMs = 10_000;

    public bool IsOfWholeGroup => isOfWholeGroup;

    public bool AppliesIn(MetadataImage image) => topics.Exists(image.IsHidden);

    public IReadOnlyList<string> TopicsIn(MetadataImage image) => topics.FindAll(image.IsHidden);

    /// <summary>Lists the running subscribers of one shard, and pauses them unless the request is a preview.</summary>
    public static SubscriberList Decide(PauseSubscribersRequest request, GroupDecisionBuilder decision)
    {
        var (response, restored) = (new SubscriberList(), request.Topics.ToHashSet(StringComparer.Ordinal));
        foreach (var entry in decision.Table.All)
        {
            if (entry.Group is not { IsEmpty: false } group || SubscriptionOf(entry).Where(restored.Contains).ToList() is not [_, ..] read)
                continue;
            var hasCommits = entry.HasOffsetRecords || entry.HasCommitted;
            // A RocketMQ consumer without offsets, such as a broadcasting one, restarts at the first record and skips nothing.
            if (!hasCommits && group is ClassicGroup { IsRocketMq: true })
                continue;
            if (!request.IsPreview && hasCommits && read.Exists(decision.Image.IsHidden))
                Pause(group, read, decision);
            response.Groups.Add(
                new()
                {
                    Name = entry.Id,
                    Topics = read,
                    HasCommits = hasCommits,
                    HasRevoked = HasRevoked(group, read, decision),
                }
            );
        }

        return response;
    }

    private static void Pause(Group group, List<string> read, GroupDecisionBuilder decision)
    {
        var isOfWholeGroup = group is not (ConsumerGroup or ClassicGroup { Protocol: not Holds.StreamsProtocol });
        if (group is ClassicGroup { IsRocketMq: true })
            RocketMqOffsets.ResetToRestored(group.Id, read, decision);
        else
            new RestorePause(read, isOfWholeGroup).Begin(group, decision);
    }

    private static bool HasRevoked(Group group, List<string> read, GroupDecisionBuilder decision) =>
        group switch
        {
            ClassicGroup { IsRocketMq: true } => RocketMqOffsets.HasAnnouncedRestored(group.Id, read, decision),
            ClassicGroup classic when !group.IsHeldIn(decision.Image) => Holds.HasRevoked(classic, read, decision.Timers.ElapsedMs),
            // A member may still own the partitions under the id of the deleted topic.
            ConsumerGroup modern => modern
                .Members.SelectMany(member => member.Owned)
                .All(id => decision.Image.FindTopic(id.TopicId) is { } topic && !read.Contains(topic.Name)),
            _ => group.IsHoldEffective(decision),
        };

    /// <summary>Returns the topics for which members may cache positions. Share group members cache none.</summary>
    public static IEnumerable<string> SubscriptionOf(GroupEntry entry) =>
        entry.Group switch
        {
            ClassicGroup { IsConsumerGroup: true } classic => classic.SubscribedTopics?.AsEnumerable() ?? entry.Offsets.Topics,
            ModernGroup modern and not ShareGroup => modern.Topics,
            _ => [],
        };

    private void Begin(Group group, GroupDecisionBuilder decision)
    {
        Set(group, this);
        Invariant.Check(group.HasPauseIn(decision.Image));
        decision.Schedule(
            LeaseMs,
            () => 0,
            _ =>
            {
                if (group.RestorePause == this)
                    Set(group, pause: null);
            }
        );
    }

    private static void Set(Group group, RestorePause? pause)
    {
        group.RestorePause = pause;
        // The metadata has not changed, but the next heartbeat must compare the metadata hash.
        if (group is ModernGroup modern)
            modern.Activity.CheckedImageOffset = -1;
    }
}
