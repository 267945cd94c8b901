using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.GroupRecords;

namespace LogCluster.Coordinators.Groups.Streams;

/// <summary>
/// A topology resolved against the cluster's topics: its partition counts and tasks, or the reason why it cannot run yet. Immutable.
/// </summary>
internal sealed class TopologyLayout
{
    private readonly Dictionary<string, int> _counts;

    private TopologyLayout(StreamsTopology topology, MetadataImage image, bool followsWidestWriter)
    {
        Topology = topology;
        _counts = DeriveCounts(topology, topic => image.FindTopic(topic)?.Partitions.Count ?? 0, followsWidestWriter);
        if (topology.SourceTopics.Where(topic => image.FindTopic(topic) is null).ToList() is { Count: > 0 } absent)
        {
            Problem = new(StreamsStatusCode.MissingSourceTopics, $"Source topics {Excerpt.OfNames(absent)} are missing.");
            return;
        }
        Problem = Copartition();
        foreach (var part in topology.Value.Subtopologies)
        {
            var taskCount = TaskCountOf(part.SubtopologyId);
            part.StateChangelogTopics.ForEach(topic => _counts.TryAdd(topic.Name, taskCount));
        }
        foreach (var topic in topology.InternalTopics)
        {
            if (image.FindTopic(topic.Name)?.Partitions.Count is { } count && count != PartitionCountOf(topic.Name))
                Problem ??= new(
                    StreamsStatusCode.IncorrectlyPartitionedTopics,
                    $"Topic {topic.Name} has {count} partitions instead of {PartitionCountOf(topic.Name)}. Reset the application."
                );
        }
        if (Problem is null)
            Missing = [.. topology.InternalTopics.Where(topic => image.FindTopic(topic.Name) is null)];
        if (Missing.Count > 0)
            Problem = new(
                StreamsStatusCode.MissingInternalTopics,
                $"Internal topics are missing: {Excerpt.OfNames([.. Missing.Select(topic => topic.Name)])}"
            );
    }

    public StreamsTopology Topology { get; }

    /// <summary>Why the topology cannot run yet; null when it can.</summary>
    public StreamsStatus? Problem { get; }

    private List<StreamsGroupTopologyValue.TopicInfo> Missing { get; } = [];

    /// <summary>
    /// Resolves a topology against the metadata. A repartition topic with several writers takes its partition count from the first, as in
    /// Kafka streams groups. The classic protocol uses the largest count, so existing topics with that count are also accepted.
    /// </summary>
    public static TopologyLayout Of(StreamsTopology topology, MetadataImage image)
    {
        var layout = new TopologyLayout(topology, image, followsWidestWriter: false);
        if (layout.Problem?.Code != StreamsStatusCode.IncorrectlyPartitionedTopics)
            return layout;
        var widest = new TopologyLayout(topology, image, followsWidestWriter: true);
        return widest.Problem?.Code == StreamsStatusCode.IncorrectlyPartitionedTopics ? layout : widest;
    }

    public int PartitionCountOf(string topic) => _counts.GetValueOrDefault(topic);

    /// <summary>Returns the number of tasks of a subtopology; 0 for an unknown one.</summary>
    public int TaskCountOf(string subtopology) => Topology.InputsOf(subtopology).Select(PartitionCountOf).DefaultIfEmpty().Max();

    /// <summary>Returns the topology's active tasks; empty while the topology cannot run.</summary>
    public ValueSet<StreamsTask> Tasks(bool onlyStateful) =>
        new(
            from part in Topology.Value.Subtopologies
            where Problem is null && (!onlyStateful || part.StateChangelogTopics.Count > 0)
            from partition in Enumerable.Range(0, TaskCountOf(part.SubtopologyId))
            select new StreamsTask(part.SubtopologyId, partition)
        );

    public List<CreateTopicsRequest.CreatableTopic> TopicsToCreate() =>
        Missing.ConvertAll(topic => new CreateTopicsRequest.CreatableTopic
        {
            Name = topic.Name,
            NumPartitions = PartitionCountOf(topic.Name),
            ReplicationFactor = topic.ReplicationFactor == 0 ? (short)-1 : topic.ReplicationFactor,
            Configs = topic.TopicConfigs.ConvertAll(config => new CreateTopicsRequest.CreatableTopicConfig
            {
                Name = config.Key,
                Value = config.Value,
            }),
        });

    /// <summary>
    /// Derives the partition counts of a topology's topics. A repartition topic without an explicit count inherits the largest input count
    /// of a subtopology that writes to it.
    /// </summary>
    public static Dictionary<string, int> DeriveCounts(
        StreamsTopology topology,
        Func<string, int> ofSource,
        bool followsWidestWriter = false
    )
    {
        var counts = topology.SourceTopics.Distinct(StringComparer.Ordinal).ToDictionary(topic => topic, ofSource, StringComparer.Ordinal);
        foreach (var topic in topology.InternalTopics.Where(topic => topic.Partitions > 0))
            counts.TryAdd(topic.Name, topic.Partitions);
        var given = counts.Keys.ToHashSet(StringComparer.Ordinal);
        var parts = InKafkasOrder(topology.Value.Subtopologies);
        for (var hasGrown = true; hasGrown; )
        {
            hasGrown = false;
            foreach (var part in parts)
            {
                var widest = topology.InputsOf(part.SubtopologyId).Select(topic => counts.GetValueOrDefault(topic)).DefaultIfEmpty().Max();
                foreach (var sink in part.RepartitionSinkTopics)
                {
                    var isFinal = followsWidestWriter ? given.Contains(sink) : counts.ContainsKey(sink);
                    if (!isFinal && counts.GetValueOrDefault(sink) < widest)
                        (counts[sink], hasGrown) = (widest, true);
                }
            }
        }
        return counts;
    }

    /// <summary>
    /// Orders subtopologies as Kafka does, by their ids' positions in a Java hash table. A rollback to Kafka requires identical partition
    /// counts. The table starts with 16 buckets, and doubles when it is more than three quarters full.
    /// </summary>
    private static List<StreamsGroupTopologyValue.Subtopology> InKafkasOrder(List<StreamsGroupTopologyValue.Subtopology> parts)
    {
        var buckets = 16;
        while (parts.Count * 4 > buckets * 3)
            buckets *= 2;
        return
        [
            .. from part in parts
            let hash = KeyPartitioner.JavaHash(part.SubtopologyId)
            orderby (hash ^ (hash >>> 16)) & (buckets - 1)
            select part,
        ];
    }

    /// <summary>
    /// Enforces equal partition counts for joined topics, and returns a status if that fails. Only repartition topics without an explicit
    /// count can be adjusted.
    /// </summary>
    private StreamsStatus? Copartition()
    {
        foreach (var (part, set) in Topology.Value.Subtopologies.SelectMany(part => part.CopartitionGroups, (part, set) => (part, set)))
        {
            var byRigidity = set
                .RepartitionSourceTopics.Select(index => part.RepartitionSourceTopics[index])
                .ToLookup(topic => topic.Partitions > 0, topic => topic.Name);
            var rigid = set.SourceTopics.Select(index => part.SourceTopics[index]).Concat(byRigidity[true]).ToList();
            var count = (rigid.Count > 0 ? rigid : byRigidity[false]).Select(PartitionCountOf).DefaultIfEmpty().Max();
            if (rigid.Exists(topic => PartitionCountOf(topic) != count))
                return new(
                    StreamsStatusCode.IncorrectlyPartitionedTopics,
                    $"Topics {Excerpt.OfNames(rigid.ConvertAll(topic => $"{topic} ({PartitionCountOf(topic)})"))} are joined, "
                        + "so they need the same number of partitions."
                );
            foreach (var topic in byRigidity[false])
                _counts[topic] = count;
        }
        return null;
    }
}

/// <summary>A condition of a streams group that its members learn with each heartbeat.</summary>
internal sealed record StreamsStatus(StreamsStatusCode Code, string Detail);

/// <summary>The status codes in a streams heartbeat response. The numeric values are those of KIP-1071.</summary>
internal enum StreamsStatusCode : sbyte
{
    StaleTopology,
    MissingSourceTopics,
    IncorrectlyPartitionedTopics,
    MissingInternalTopics,
    ShutdownApplication,
    AssignmentDelayed,
    MissingClientTags,
}
