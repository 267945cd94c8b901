using LogCluster.Core;

namespace LogCluster.Coordinators.Groups.Assignors;

/// <summary>
/// The assignor <c>simple</c> of share groups (KIP-932). It lays the partitions and the subscribers of a topic along the same line, and
/// pairs those that overlap. So each partition has a member, each member has work, and the load can even out.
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
