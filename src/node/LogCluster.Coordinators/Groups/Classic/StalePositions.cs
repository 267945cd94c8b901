using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups.Classic;

/// <summary>
/// Keeps the members of a classic group from continuing in a recreated topic at their positions in the deleted one. Their assignments have
/// no topic ids, so they cannot tell the two apart (decision 0043).
/// <code>
/// deleted     the topic was deleted while assigned; from now on, the members' commits for its name are stale
/// recreated   the name is visible again, which pauses the group and so starts a rebalance
/// discarded   the members have rejoined without those partitions; the group resumes at the start of the new topic
/// </code>
/// </summary>
internal static class StalePositions
{
    /// <summary>Notes which of the deleted topics are assigned to members.</summary>
    public static void OnDeleted(ClassicGroup group, DeletedTopics deleted, MetadataImage image)
    {
        if (group.SubscribedTopics?.Any(topic => deleted.Contains(topic, Uuid.Zero)) != true)
            return;
        foreach (
            var id in group.Summarize(image).SelectMany(member => member.Partitions).Where(id => deleted.Contains(id.Topic, Uuid.Zero))
        )
            (group.StaleTopics ??= new(StringComparer.Ordinal)).Add(id.Topic);
    }

    /// <summary>Returns the stale topics that clients can see again.</summary>
    public static IEnumerable<TopicImage> FindRecreated(SortedSet<string> stale, MetadataImage image) =>
        stale.Where(topic => !image.IsRestoring(topic)).Select(image.FindTopic).OfType<TopicImage>();

    /// <summary>Ends the stale state in a new generation, unless a cooperative member has kept such a partition (KIP-429).</summary>
    public static void OnSync(ClassicGroup group, GroupDecisionBuilder decision)
    {
        if (group.StaleTopics is not { } stale)
            return;
        var owned = group.Members.SelectMany(member => ConsumerProtocol.ReadSubscription(member.MetadataOf(group.Protocol))?.Owned() ?? []);
        if (group.IsEmptied != true && owned.Any(id => stale.Contains(id.Topic)))
            return;
        group.StaleTopics = null;
        if (decision.Table.Find(group.Id) is { } entry)
            FirstCommits.Write(FirstCommits.FindMissing(entry, FindRecreated(stale, decision.Image)), decision);
    }
}
