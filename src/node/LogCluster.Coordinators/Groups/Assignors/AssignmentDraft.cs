using LogCluster.Core;
using LogCluster.Metadata.Images;

namespace LogCluster.Coordinators.Groups.Assignors;

/// <summary>The members and topics of a group while an assignor works on them. It belongs to one thread.</summary>
internal sealed class AssignmentDraft
{
    public AssignmentDraft(IEnumerable<Subscriber> subscribers, MetadataImage image)
    {
        Members = [.. subscribers.Select((subscriber, index) => new DraftMember(subscriber, index))];
        // Most members have the same subscription, which is looked up once.
        foreach (var alike in Members.GroupBy(member => member.Subscriber.Topics))
        {
            var ids = new HashSet<Uuid>();
            foreach (var topic in alike.Key.Select(image.FindTopic).OfType<TopicImage>())
            {
                ids.Add(topic.Id);
                Topics.TryAdd(topic.Id, new DraftTopic(topic.Id, topic.Partitions.Count, []));
                Topics[topic.Id].Subscribers.AddRange(alike);
            }
            foreach (var member in alike)
                member.TopicIds = ids;
        }
    }

    public IReadOnlyList<DraftMember> Members { get; }

    public OrderedDictionary<Uuid, DraftTopic> Topics { get; } = [];

    /// <summary>Returns the partitions of a member's previous target assignment that still exist and that it still subscribes to.</summary>
    public IEnumerable<TopicIdPartition> StillValid(DraftMember member) =>
        member.Subscriber.Previous.Where(partition =>
            member.TopicIds.Contains(partition.TopicId) && (uint)partition.Partition < Topics[partition.TopicId].PartitionCount
        );

    public Dictionary<string, ValueSet<TopicIdPartition>> ToTargets() =>
        Members.ToDictionary(
            member => member.Subscriber.Id,
            member => new ValueSet<TopicIdPartition>(member.Partitions),
            StringComparer.Ordinal
        );
}

/// <summary>The input of an assignor for one member. Immutable.</summary>
/// <param name="Previous">Its last target assignment.</param>
internal sealed record Subscriber(string Id, string? InstanceId, ValueSet<string> Topics, ValueSet<TopicIdPartition> Previous);

internal sealed record DraftTopic(Uuid Id, int PartitionCount, List<DraftMember> Subscribers)
{
    public IEnumerable<TopicIdPartition> Partitions => PartitionLists.Of(Id, Enumerable.Range(0, PartitionCount));
}

/// <summary>A member and the partitions assigned to it so far.</summary>
internal sealed class DraftMember(Subscriber subscriber, int index)
{
    private readonly Dictionary<Uuid, Stack<int>> _partitions = [];

    public Subscriber Subscriber => subscriber;

    /// <summary>The subscribed topics that exist.</summary>
    public HashSet<Uuid> TopicIds { get; set; } = [];

    public int Load { get; private set; }

    /// <summary>Orders members by load, without ties.</summary>
    public long Rank => ((long)Load << 32) + index;

    public IEnumerable<Uuid> AssignedTopics => _partitions.Keys;

    public IEnumerable<TopicIdPartition> Partitions => _partitions.SelectMany(topic => PartitionLists.Of(topic.Key, topic.Value));

    public int CountOf(Uuid topicId) => _partitions.GetValueOrDefault(topicId)?.Count ?? 0;

    public void Add(TopicIdPartition partition)
    {
        if (!_partitions.TryGetValue(partition.TopicId, out var indexes))
            _partitions.Add(partition.TopicId, indexes = []);
        indexes.Push(partition.Partition);
        Load++;
    }

    public TopicIdPartition RemoveNewest(Uuid topicId)
    {
        var removed = _partitions[topicId].Pop();
        if (CountOf(topicId) == 0)
            _partitions.Remove(topicId);
        Load--;
        return new(topicId, removed);
    }
}
