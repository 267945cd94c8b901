namespace LogCluster.Coordinators.Groups.Assignors;

/// <summary>
/// The <c>range</c> assignor (KIP-848), which gives each subscriber consecutive partitions of each topic. Topics with equal partition
/// counts and subscribers are co-partitioned, as joins require. Static members retain their position across restarts.
/// </summary>
internal static class RangeAssignor
{
    public const string Name = "range";

    public static void Assign(AssignmentDraft draft)
    {
        var places = draft
            .Members.OrderBy(member => member.Subscriber.InstanceId is null)
            .ThenBy(member => member.Subscriber.InstanceId ?? member.Subscriber.Id, StringComparer.Ordinal)
            .Index()
            .ToDictionary(place => place.Item, place => place.Index);
        foreach (var topic in draft.Topics.Values)
        {
            var (each, extra) = Math.DivRem(topic.PartitionCount, topic.Subscribers.Count);
            var next = 0;
            foreach (var (index, member) in topic.Subscribers.OrderBy(member => places[member]).Take(topic.PartitionCount).Index())
            {
                for (var end = next + each + (index < extra ? 1 : 0); next < end; next++)
                    member.Add(new(topic.Id, next));
            }
        }
    }
}
