using LogCluster.Core;

namespace LogCluster.Coordinators.Groups.Assignors;

/// <summary>
/// The <c>uniform</c> assignor (KIP-848). It retains previous assignments and gives unassigned partitions to the least loaded subscribers.
/// It then moves a partition only to a subscriber with at least two partitions fewer. Each move reduces the sum of squared loads, so it
/// always terminates, and rerunning it changes nothing.
/// </summary>
internal static class UniformAssignor
{
    public const string Name = "uniform";

    /// <summary>The maximum number of topics compared for one move, because a member may have thousands.</summary>
    private const int ComparedTopicsMax = 32;

    public static void Assign(AssignmentDraft draft)
    {
        var kept = new HashSet<TopicIdPartition>();
        foreach (var member in draft.Members)
        {
            foreach (var partition in draft.StillValid(member))
            {
                if (kept.Add(partition))
                    member.Add(partition);
            }
        }
        // Topics with few subscribers leave the least choice, so they go first.
        foreach (var topic in draft.Topics.Values.OrderBy(topic => topic.Subscribers.Count))
            Distribute([.. topic.Partitions.Where(partition => !kept.Contains(partition))], topic.Subscribers);
        while (Balance(draft.Members))
        {
            // A member that gave partitions away may now have room for those of another.
        }
    }

    private static void Distribute(List<TopicIdPartition> partitions, List<DraftMember> subscribers)
    {
        if (partitions.Count == 0)
            return;
        var byLoad = new PriorityQueue<DraftMember, long>(subscribers.Select(member => (member, member.Rank)));
        foreach (var partition in partitions)
        {
            var member = byLoad.Dequeue();
            member.Add(partition);
            byLoad.Enqueue(member, member.Rank);
        }
    }

    /// <summary>
    /// Moves partitions from the most loaded members to the least loaded eligible members. Returns false if nothing moved.
    /// </summary>
    private static bool Balance(IEnumerable<DraftMember> members)
    {
        var byLoad = new SortedSet<DraftMember>(members, Comparer<DraftMember>.Create((left, right) => left.Rank.CompareTo(right.Rank)));
        var hasMoved = false;
        while (byLoad.Max is { } giver)
        {
            byLoad.Remove(giver);
            var taker = byLoad
                .TakeWhile(member => member.Load + 1 < giver.Load)
                .FirstOrDefault(member => member.TopicIds.Overlaps(giver.AssignedTopics));
            if (taker is null)
                continue;
            // Spreads each topic too, because one topic may have most of the traffic.
            var topic = giver
                .AssignedTopics.Where(taker.TopicIds.Contains)
                .Take(ComparedTopicsMax)
                .MaxBy(id => giver.CountOf(id) - taker.CountOf(id));
            byLoad.Remove(taker);
            taker.Add(giver.RemoveNewest(topic));
            byLoad.Add(taker);
            byLoad.Add(giver);
            hasMoved = true;
        }
        return hasMoved;
    }
}
