using LogCluster.Networking;
using LogCluster.Protocol;

namespace LogCluster.Admin.Connections;

/// <summary>The content of a Metadata response. Immutable.</summary>
public sealed class ClusterMetadata
{
    private ClusterMetadata(MetadataResponse response)
    {
        ClusterId = response.ClusterId ?? "";
        Controller = new NodeId(response.ControllerId);
        foreach (var broker in response.Brokers)
            Brokers[broker.NodeId] = new BrokerInfo(new NodeId(broker.NodeId), new PeerAddress(broker.Host, broker.Port), broker.Rack);
        foreach (var topic in response.Topics)
        {
            if (topic.ErrorCode == ErrorCode.None)
                Topics[topic.Name!] = ToTopic(topic);
            else
                Errors[topic.Name ?? topic.TopicId.ToString()] = topic.ErrorCode;
        }
    }

    public string ClusterId { get; }

    /// <summary>The broker that handles requests for the controller. Under KRaft every broker forwards them.</summary>
    public NodeId Controller { get; }

    public SortedDictionary<int, BrokerInfo> Brokers { get; } = [];

    public SortedDictionary<string, TopicInfo> Topics { get; } = new(StringComparer.Ordinal);

    /// <summary>The requested topics that could not be described.</summary>
    public SortedDictionary<string, ErrorCode> Errors { get; } = new(StringComparer.Ordinal);

    public static ClusterMetadata From(MetadataResponse response) => new(response);

    private static TopicInfo ToTopic(MetadataResponse.MetadataResponseTopic topic) =>
        new(
            topic.Name!,
            topic.TopicId,
            topic.IsInternal,
            [
                .. topic
                    .Partitions.OrderBy(partition => partition.PartitionIndex)
                    .Select(partition => new PartitionInfo(
                        partition.PartitionIndex,
                        new NodeId(partition.LeaderId),
                        partition.LeaderEpoch,
                        partition.ReplicaNodes,
                        partition.IsrNodes,
                        partition.OfflineReplicas
                    )),
            ]
        );

    /// <summary>Returns the topic, or throws with the reason.</summary>
    public TopicInfo Require(string topic)
    {
        if (Topics.TryGetValue(topic, out var found))
            return found;
        throw UnusableTopicException.For(topic, Errors.GetValueOrDefault(topic, ErrorCode.UnknownTopicOrPartition));
    }
}

/// <summary>Thrown when a topic's metadata is unavailable, usually because its name is mistyped.</summary>
public sealed class UnusableTopicException(string message, string topic) : AdminException(message)
{
    public string Topic => topic;

    public static UnusableTopicException For(string topic, ErrorCode error) =>
        new($"Topic {topic}: {error.Describe()}.", topic) { Error = error };
}

/// <summary>A broker in the metadata.</summary>
public sealed record BrokerInfo(NodeId Id, PeerAddress Address, string? Rack);

/// <summary>A topic with its partitions in ascending order.</summary>
public sealed record TopicInfo(string Name, Uuid Id, bool IsInternal, IReadOnlyList<PartitionInfo> Partitions)
{
    public PartitionInfo? Find(int partition) => Partitions.FirstOrDefault(candidate => candidate.Partition == partition);

    public TopicPartition RequirePartition(int partition) =>
        Find(partition) is not null
            ? new(Name, partition)
            : throw new AdminException($"Topic {Name} has no partition {partition}; it has {Partitions.Count}.");

    public int CountOffline(IReadOnlySet<int> silent) => Partitions.Count(partition => partition.IsOfflineWithout(silent));

    public int CountUnderReplicated(IReadOnlySet<int> silent) =>
        Partitions.Count(partition => partition.InSyncWithout(silent) < partition.Replicas.Count);

    public List<TopicPartition> Ids => [.. Places.Select(place => place.Id)];

    public IEnumerable<PartitionPlace> Places =>
        Partitions.Select(partition => new PartitionPlace(new TopicPartition(Name, partition.Partition), partition));
}

/// <summary>A partition with its name and its replicas.</summary>
public readonly record struct PartitionPlace(TopicPartition Id, PartitionInfo Info);

/// <summary>
/// A partition in the metadata. Eligible and last known leaders are null when the cluster does not report them (KIP-966).
/// </summary>
public sealed record PartitionInfo(
    int Partition,
    NodeId Leader,
    int LeaderEpoch,
    IReadOnlyList<int> Replicas,
    IReadOnlyList<int> InSync,
    IReadOnlyList<int> Offline
)
{
    public IReadOnlyList<int>? EligibleLeaders { get; init; }

    public IReadOnlyList<int>? LastKnownEligible { get; init; }

    /// <summary>True when the controller knows no replica to be complete, and waits for all of them to compare their logs.</summary>
    public bool IsInDoubt => Leader == NodeId.None && InSync.Count == 0 && EligibleLeaders is [] && LastKnownEligible is [];

    /// <summary>Counts the in-sync replicas, excluding unresponsive brokers that the controller may not have detected yet.</summary>
    public int InSyncWithout(IReadOnlySet<int> silent) => InSync.Count(id => !silent.Contains(id));

    /// <summary>True when the partition cannot serve producers and consumers.</summary>
    public bool IsOfflineWithout(IReadOnlySet<int> silent) => Leader == NodeId.None || silent.Contains(Leader.Value);
}
