namespace LogCluster.Coordinators.Groups.Assignors;

/// <summary>
/// The assignor <c>range</c> (KIP-848): each subscriber gets consecutive partitions of each topic. Topics of equal size and with the same
/// subscribers are divided alike, as joins need it. Static members keep their place across restarts.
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
