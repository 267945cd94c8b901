using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.GroupRecords;

namespace LogCluster.Coordinators.Groups.Streams;

/// <summary>The topics that a Streams application reads and needs, as its members declare them (KIP-1071). Immutable.</summary>
internal sealed class StreamsTopology(StreamsGroupTopologyValue value)
{
    /// <summary>The maximum number of subtopologies. Deriving partition counts takes quadratic time in the worst case.</summary>
    private const int SubtopologiesMax = 1_000;

    public static readonly StreamsTopology None = new(new() { Epoch = -1 });

    private readonly ILookup<string, string> _inputs = Edges(value).ToLookup(edge => edge.Id, edge => edge.Topic, StringComparer.Ordinal);
    private readonly ILookup<string, string> _readers = Edges(value).ToLookup(edge => edge.Topic, edge => edge.Id, StringComparer.Ordinal);

    /// <summary>The record of the topology, with the subtopologies in the order of their ids. Do not change it.</summary>
    public StreamsGroupTopologyValue Value { get; } =
        new() { Epoch = value.Epoch, Subtopologies = [.. value.Subtopologies.OrderBy(part => part.SubtopologyId, StringComparer.Ordinal)] };

    public IEnumerable<string> SourceTopics => Value.Subtopologies.SelectMany(part => part.SourceTopics);

    public IEnumerable<StreamsGroupTopologyValue.TopicInfo> InternalTopics =>
        Value
            .Subtopologies.SelectMany(part => part.RepartitionSourceTopics.Concat(part.StateChangelogTopics))
            .DistinctBy(topic => topic.Name, StringComparer.Ordinal);

    public IEnumerable<string> Topics => SourceTopics.Union(InternalTopics.Select(topic => topic.Name), StringComparer.Ordinal);

    /// <summary>The source and repartition topics of a subtopology.</summary>
    public IEnumerable<string> InputsOf(string subtopology) => _inputs[subtopology];

    /// <summary>The subtopology that reads a topic, or null.</summary>
    public string? ReaderOf(string topic) => _readers[topic].FirstOrDefault();

    public IEnumerable<TopicPartition> PartitionsOf(IEnumerable<StreamsTask> tasks, MetadataImage image) =>
        from task in tasks
        from topic in InputsOf(task.Subtopology)
        where task.Partition < image.FindTopic(topic)?.Partitions.Count
        select new TopicPartition(topic, task.Partition);

    /// <summary>Validates the topology. Returns the error, or null if the topology can run once its topics exist.</summary>
    public Fault? Validate()
    {
        if (Value.Subtopologies.Exists(part => part.SourceTopicRegex.Count > 0))
            return new(
                ErrorCode.InvalidRequest,
                "Streams groups do not support source topic patterns. List the topics, or use group.protocol=classic."
            );
        return Flaws().FirstOrDefault() is { } flaw ? new(ErrorCode.StreamsInvalidTopology, flaw) : null;
    }

    private IEnumerable<string> Flaws()
    {
        if (Value.Subtopologies.Count > SubtopologiesMax)
            yield return $"A topology may have {SubtopologiesMax} subtopologies. Split the application, or use group.protocol=classic.";
        foreach (var topic in Topics.Concat(Value.Subtopologies.SelectMany(part => part.RepartitionSinkTopics)))
        {
            if (SystemTopic.IsInternalName(topic) || TopicNames.FaultOf(topic) is not null)
                yield return $"A topology cannot use a topic with the name {Excerpt.Of(topic)}.";
        }
        // Otherwise a small request could ask for a million tasks.
        foreach (
            var (topic, _) in _inputs
                .SelectMany(topics => topics)
                .CountBy(topic => topic, StringComparer.Ordinal)
                .Where(readers => readers.Value > 1)
        )
            yield return $"Only one subtopology may read topic {topic}.";
        foreach (var topic in InternalTopics.Where(topic => topic.Partitions < 0))
            yield return $"Topic {topic.Name} cannot have {topic.Partitions} partitions.";
        if (_inputs.Count < Value.Subtopologies.Count)
            yield return "Each subtopology requires a unique id and a source topic.";
        foreach (var part in Value.Subtopologies)
        {
            foreach (var topic in part.StateChangelogTopics.Where(topic => topic.Partitions != 0))
                yield return $"Changelog topic {topic.Name} gets its partitions from its subtopology, so it must not set them.";
            if (
                part.CopartitionGroups.Exists(set =>
                    IsOutside(set.SourceTopics, part.SourceTopics.Count)
                    || IsOutside(set.RepartitionSourceTopics, part.RepartitionSourceTopics.Count)
                )
            )
                yield return "A copartition group refers to a topic that its subtopology does not have.";
        }
        var counts = TopologyLayout.DeriveCounts(this, _ => 1);
        foreach (var topic in _readers.Where(topic => !counts.ContainsKey(topic.Key)))
            yield return $"Repartition topic {topic.Key} has no number of partitions, and no source topic leads to it.";

        static bool IsOutside(List<short> indexes, int count) => indexes.Exists(index => index < 0 || index >= count);
    }

    private static IEnumerable<(string Id, string Topic)> Edges(StreamsGroupTopologyValue value) =>
        value.Subtopologies.SelectMany(
            part => part.SourceTopics.Concat(part.RepartitionSourceTopics.Select(topic => topic.Name)),
            (part, topic) => (part.SubtopologyId, topic)
        );

    public static StreamsTopology From(StreamsGroupHeartbeatRequest.StreamsTopology topology) =>
        new(new() { Epoch = topology.Epoch, Subtopologies = topology.Subtopologies.ConvertAll(From) });

    private static StreamsGroupTopologyValue.Subtopology From(StreamsGroupHeartbeatRequest.Subtopology part) =>
        new()
        {
            SubtopologyId = part.SubtopologyId,
            SourceTopics = part.SourceTopics,
            SourceTopicRegex = part.SourceTopicRegex,
            StateChangelogTopics = part.StateChangelogTopics.ConvertAll(From),
            RepartitionSinkTopics = part.RepartitionSinkTopics,
            RepartitionSourceTopics = part.RepartitionSourceTopics.ConvertAll(From),
            CopartitionGroups = part.CopartitionGroups.ConvertAll(set => new StreamsGroupTopologyValue.CopartitionGroup
            {
                SourceTopics = set.SourceTopics,
                RepartitionSourceTopics = set.RepartitionSourceTopics,
            }),
        };

    private static StreamsGroupTopologyValue.TopicInfo From(StreamsGroupHeartbeatRequest.TopicInfo topic) =>
        new()
        {
            Name = topic.Name,
            Partitions = topic.Partitions,
            ReplicationFactor = topic.ReplicationFactor,
            TopicConfigs = topic.TopicConfigs.ConvertAll(config => new StreamsGroupTopologyValue.TopicConfig
            {
                Key = config.Key,
                Value = config.Value,
            }),
        };
}
