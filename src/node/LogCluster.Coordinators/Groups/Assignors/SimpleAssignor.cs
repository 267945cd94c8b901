using LogCluster.Core;

namespace LogCluster.Coordinators.Groups.Assignors;

/// <summary>
/// The <c>simple</c> assignor for share groups (KIP-932). For each topic, it divides one interval evenly among the partitions and again
/// among the subscribers, and pairs those that overlap. Every partition thus has a member, every member has work, and load can even out.
/// </summary>
internal static class SimpleAssignor
{
    public const string Name = "simple";

    public static void Assign(AssignmentDraft draft, ValueSet<TopicIdPartition> assignable)
    {
        foreach (var topic in draft.Topics.Values)
        {
            var partitions = topic.Partitions.Where(assignable.Contains).ToList();
            long count = topic.Subscribers.Count;
            foreach (var (place, member) in topic.Subscribers.Index())
            {
                for (var index = (long)place * partitions.Count / count; index * count < (place + 1L) * partitions.Count; index++)
                    member.Add(partitions[(int)index]);
            }
        }
    }
}
