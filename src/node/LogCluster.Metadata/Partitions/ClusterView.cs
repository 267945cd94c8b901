using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Rules;

namespace LogCluster.Metadata.Partitions;

/// <summary>
/// The cluster as one decision sees it: the image, the effective configuration, and changes of brokers that the image does not show yet.
/// Immutable.
/// </summary>
/// <param name="BeingFenced">Brokers that the controller is fencing: they take over no leadership.</param>
internal sealed record ClusterView(MetadataImage Image, NodeConfig Config, ImmutableSortedSet<NodeId> BeingFenced)
{
    public const string EligibleLeaderReplicas = "eligible.leader.replicas.version";

    /// <summary>The broker that the current decision is unfencing, if any.</summary>
    private NodeId BeingUnfenced { get; init; } = NodeId.None;

    /// <summary>True when the cluster tracks eligible leader replicas (KIP-966).</summary>
    public bool TracksEligibleLeaders => Image.Features.GetValueOrDefault(EligibleLeaderReplicas) > 0;

    /// <summary>Brokers that count as alive although this controller has not heard from them yet.</summary>
    public ImmutableSortedSet<NodeId> Unheard { get; init; } = [];

    /// <summary>When the controller last heard from a broker that it is fencing; higher is later.</summary>
    public ImmutableSortedDictionary<NodeId, long> LastContacts { get; init; } = ImmutableSortedDictionary<NodeId, long>.Empty;

    public ClusterView WithFenced(NodeId broker) => this with { BeingFenced = BeingFenced.Add(broker) };

    public ClusterView WithUnfenced(NodeId broker) => this with { BeingUnfenced = broker };

    /// <summary>Returns whether a broker is registered, unfenced and not shutting down.</summary>
    public bool IsActive(NodeId broker) =>
        !BeingFenced.Contains(broker)
        && Image.Brokers.TryGetValue(broker, out var registered)
        && (registered.IsActive || broker == BeingUnfenced);

    /// <summary>Returns whether a broker can lead: it is active, and its replica is in an online directory.</summary>
    public bool CanLead(NodeId broker, Uuid directory) =>
        IsActive(broker) && DirectoryIds.IsOnline(directory, Image.Brokers[broker].LogDirectories);

    /// <summary>
    /// True when the broker registered without this directory. Its replica there is lost, and the broker may have created an empty one
    /// elsewhere.
    /// </summary>
    public bool HasLost(NodeId broker, Uuid directory) =>
        !DirectoryIds.IsReserved(directory)
        && Image.Brokers.TryGetValue(broker, out var registered)
        && !registered.LogDirectories.Contains(directory);

    public Uuid DefaultDirectoryOf(NodeId broker) =>
        Image.Brokers.TryGetValue(broker, out var registered) ? DirectoryIds.DefaultOf(registered.LogDirectories) : DirectoryIds.Unassigned;

    public bool AllowsUncleanElection(TopicImage topic) => ConfigsOf(topic).UncleanLeaderElectionEnable;

    /// <summary>
    /// Returns whether the logs of these replicas are compared when no complete one is active. Kafka and older releases do not report their
    /// logs.
    /// </summary>
    public bool ComparesLogs(IReadOnlyList<NodeId> replicas) =>
        replicas.Count > 1
        && replicas.All(id => !Image.Brokers.TryGetValue(id, out var broker) || ReleaseLevels.Supports(broker.Features, ReleaseLevel.V013));

    /// <summary>Returns whether a partition has no leader, and no active replica can lead without a comparison of the logs.</summary>
    public bool AwaitsLogs(PartitionImage partition)
    {
        var complete =
            !partition.CrashedReplicas.IsEmpty ? []
            : partition.InSyncReplicas.IsEmpty ? partition.EligibleLeaderReplicas
            : partition.InSyncReplicas;
        var isStuck = partition.Leader == NodeId.None && !complete.Any(replica => CanLead(replica, partition.DirectoryOf(replica)));
        return partition.IsInDoubt || (isStuck && ComparesLogs(partition.Replicas));
    }

    public Election ElectionFor(TopicImage topic) => AllowsUncleanElection(topic) ? Election.Unclean : Election.Online;

    /// <summary>Returns the number of in-sync replicas that acks=all requires, capped at the replica count.</summary>
    public int MinInSyncReplicas(TopicImage topic, PartitionImage partition) =>
        new MinInSync(Image, Config, topic.Name).RequiredOf(partition);

    private TopicConfigs ConfigsOf(TopicImage topic) => new(Config, Image.ConfigsOf(ConfigResource.Topic(topic.Name)));
}
