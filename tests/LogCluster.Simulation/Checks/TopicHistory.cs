using LogCluster.Core;
using LogCluster.Records;

namespace LogCluster.Simulation.Checks;

/// <summary>One incarnation of a topic: its plan, its known state, and the histories of its partitions.</summary>
public sealed class TopicHistory
{
    private readonly ClusterHistory _cluster;
    private readonly List<PartitionHistory> _partitions;

    internal TopicHistory(ClusterHistory cluster, int ordinal, TopicPlan plan)
    {
        _cluster = cluster;
        Ordinal = ordinal;
        Plan = plan;
        _partitions = [.. Enumerable.Range(0, plan.PartitionCount).Select(index => new PartitionHistory(cluster, this, index))];
    }

    public int Ordinal { get; }

    public TopicPlan Plan { get; }

    public string Name => Plan.Name;

    public Uuid Id { get; private set; }

    public TopicState State { get; private set; }

    /// <summary>Clients may produce to it and fetch from it: it exists, and no client is deleting it.</summary>
    public bool IsLive => State == TopicState.Exists;

    public IReadOnlyList<PartitionHistory> Partitions => _partitions;

    /// <summary>The topic has more partitions.</summary>
    public void OnPartitionsAdded(int partitionCount)
    {
        while (_partitions.Count < partitionCount)
            _partitions.Add(new PartitionHistory(_cluster, this, _partitions.Count));
    }

    /// <summary>A response to the creation, or the metadata, had the topic.</summary>
    public void OnCreated(Uuid id)
    {
        if (!Id.IsZero && Id != id)
            throw _cluster.Fail($"topic {Name} has id {id}, it had {Id}");
        if (State == TopicState.Gone)
            throw _cluster.Fail($"topic {Name} with id {id} exists, although its deletion was acknowledged");
        Id = id;
        if (State == TopicState.CreationAsked)
            State = TopicState.Exists;
    }

    public void OnDeletionAsked() => State = TopicState.DeletionAsked;

    public void OnDeleted() => State = TopicState.Gone;
}

/// <summary>The known state of a topic, from the responses so far.</summary>
public enum TopicState
{
    /// <summary>A client sent the request, but has no response yet, or lost it.</summary>
    CreationAsked,

    Exists,

    /// <summary>The topic may be gone.</summary>
    DeletionAsked,

    Gone,
}

/// <summary>The configuration of a topic in a scenario.</summary>
/// <param name="FlushMessages">flush.messages; null leaves flushing to the operating system.</param>
/// <param name="Codec">compression.type; null keeps the codec of the producer.</param>
/// <param name="IsStable">
/// True if the topic exists until the end of the scenario. Only then may clients use its name instead of its id.
/// </param>
public sealed record TopicPlan(
    string Name,
    int PartitionCount,
    int? FlushMessages,
    bool HasLogAppendTime,
    long? RetentionBytes,
    int SegmentBytes,
    int IndexIntervalBytes,
    CompressionCodec? Codec,
    bool IsStable
)
{
    /// <summary>cleanup.policy=compact</summary>
    public bool IsCompacted { get; init; }

    /// <summary>Whether the topic has flush.policy=group, by default or through <see cref="FlushPolicy"/>.</summary>
    public bool FlushesInGroups { get; init; }

    /// <summary>flush.policy; null leaves the policy of the nodes.</summary>
    public string? FlushPolicy { get; init; }

    /// <summary>An acknowledged record is durable when so many follow, itself included; null if it may never be.</summary>
    public int? DurableAfter => FlushesInGroups ? 1 : FlushMessages;

    /// <summary>remote.storage.enable, with a local retention that keeps no sealed segment.</summary>
    public bool IsTiered { get; init; }

    /// <summary>unclean.leader.election.enable</summary>
    public bool ElectsUnclean { get; init; }

    public int ReplicationFactor { get; init; } = 1;

    /// <summary>min.insync.replicas; null leaves the default.</summary>
    public int? MinInSyncReplicas { get; init; }

    public IEnumerable<(string Name, string Value)> Configs()
    {
        yield return ("cleanup.policy", IsCompacted ? "compact" : "delete");
        yield return ("internal.segment.bytes", $"{SegmentBytes}");
        yield return ("index.interval.bytes", $"{IndexIntervalBytes}");
        yield return ("file.delete.delay.ms", "2000");
        if (FlushMessages is { } messages)
            yield return ("flush.messages", $"{messages}");
        if (FlushPolicy is { } policy)
            yield return ("flush.policy", policy);
        if (MinInSyncReplicas is { } replicas)
            yield return ("min.insync.replicas", $"{replicas}");
        if (ElectsUnclean)
            yield return ("unclean.leader.election.enable", "true");
        if (IsTiered)
        {
            yield return ("remote.storage.enable", "true");
            yield return ("local.retention.bytes", "1");
        }

        if (HasLogAppendTime)
            yield return ("message.timestamp.type", "LogAppendTime");
        if (RetentionBytes is { } bytes)
            yield return ("retention.bytes", $"{bytes}");
        if (Codec is { } codec)
            yield return ("compression.type", codec == CompressionCodec.None ? "uncompressed" : codec.ToString().ToLowerInvariant());
    }
}
