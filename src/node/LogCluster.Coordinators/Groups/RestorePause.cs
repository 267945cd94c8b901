using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Coordinators.Groups.Share;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups;

/// <summary>
/// Pauses a group before a restored topic becomes visible, so that its members discard their cached positions (decision 0043). The pause
/// is a lease in memory. It ends when its topics become visible or are deleted, or when the restore stops renewing it.
/// </summary>
internal sealed class RestorePause(List<string> topics)
{
    /// <summary>Exceeds the timeout of a restore step, so that one slow broker does not resume the groups of the others.</summary>
    private const int LeaseMs = 10_000;

    public bool AppliesIn(MetadataImage image) => topics.Exists(image.IsRestoring);

    /// <summary>Lists the running subscribers of one shard, and pauses them unless the request is a preview.</summary>
    public static SubscriberList Decide(PauseSubscribersRequest request, GroupDecisionBuilder decision)
    {
        var (response, restored) = (new SubscriberList(), request.Topics.ToHashSet(StringComparer.Ordinal));
        var firstCommits = request.FirstCommits.ToLookup(one => one.Group, StringComparer.Ordinal);
        foreach (var entry in decision.Table.All)
        {
            if (entry.Group is not { IsEmpty: false } group || SubscriptionOf(entry).Where(restored.Contains).ToList() is not [_, ..] read)
                continue;
            var uncommitted = FirstCommits.FindMissing(entry, SubscriptionOf(entry).Select(decision.Image.FindTopic).OfType<TopicImage>());
            if (!request.IsPreview && read.Exists(decision.Image.IsRestoring))
            {
                FirstCommits.Write(firstCommits[entry.Id].IntersectBy(uncommitted.Select(KeyOf), KeyOf), decision);
                new RestorePause(read).Begin(group, decision);
            }

            response.Groups.Add(
                new()
                {
                    Name = entry.Id,
                    HasRevoked = group.IsHoldEffective(decision),
                    Uncommitted = uncommitted,
                }
            );
        }

        return response;

        static (string, Uuid, int) KeyOf(RestorePoint.SavedPosition one) => (one.Topic, one.TopicId, one.Partition);
    }

    /// <summary>Returns the topics for which members may cache positions. Share group members cache none.</summary>
    private static IEnumerable<string> SubscriptionOf(GroupEntry entry) =>
        entry.Group switch
        {
            ClassicGroup { IsConsumerGroup: true } classic => classic.SubscribedTopics?.AsEnumerable() ?? entry.Offsets.Topics,
            ModernGroup modern and not ShareGroup => modern.Topics,
            _ => [],
        };

    private void Begin(Group group, GroupDecisionBuilder decision)
    {
        Set(group, this);
        Invariant.Check(group.IsHeldIn(decision.Image));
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
