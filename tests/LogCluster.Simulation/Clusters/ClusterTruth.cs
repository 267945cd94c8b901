using System.Runtime.InteropServices;
using LogCluster.Core;
using LogCluster.Metadata.Images;

namespace LogCluster.Simulation.Clusters;

/// <summary>
/// Compares the metadata of all nodes: equal images at equal offsets, one leader in a leader epoch, and one state in a partition epoch. So
/// it knows which node may respond for a partition, and when.
/// </summary>
internal sealed class ClusterTruth(SimulatedWorld world)
{
    // The order of these dictionaries has no effect.
    private readonly Dictionary<long, ulong> _hashOf = [];
    private readonly Dictionary<(Uuid Topic, int Partition, int LeaderEpoch), NodeId> _leaderOf = [];
    private readonly Dictionary<(Uuid Topic, int Partition, int PartitionEpoch), string> _stateOf = [];
    private readonly Dictionary<(int Node, Uuid Topic, int Partition), (TimeSpan Until, int Epoch)> _led = [];
    private readonly SortedDictionary<int, MetadataImage> _seenBy = [];

    public MetadataImage Newest { get; private set; } = MetadataImage.Empty;

    /// <summary>
    /// Partitions without a leader and without a last known leader. As in Kafka, a change of min.insync.replicas makes the cluster forget
    /// it (KIP-966). Only an operator can bring such a partition back.
    /// </summary>
    public SortedSet<(Uuid Topic, int Partition)> Forgotten { get; } = [];

    /// <summary>Says whether a topic has unclean.leader.election.enable on purpose.</summary>
    public required Predicate<string> ElectsUnclean { get; init; }

    /// <summary>Called when such a topic, or a forgotten partition, gets a leader that may lack any record.</summary>
    public Action<Uuid, int>? ElectedUnclean { get; set; }

    /// <summary>Called with each newer image.</summary>
    public Action<MetadataImage>? Changed { get; set; }

    public MetadataImage? SeenBy(int node) => _seenBy.GetValueOrDefault(node);

    public PartitionImage? Find(Uuid topic, int partition) => Find(Newest, topic, partition);

    public static PartitionImage? Find(MetadataImage image, Uuid topic, int partition) =>
        image.FindTopic(topic)?.Partitions.GetValueOrDefault(partition);

    /// <summary>The node is about to apply an image. From now on it may lead what the image gives to it.</summary>
    public void OnImage(int node, MetadataImage image)
    {
        CheckHash(node, image);
        var before = _seenBy.GetValueOrDefault(node) ?? MetadataImage.Empty;
        if (image.NextOffset < before.NextOffset)
            throw world.Fail($"the metadata of node {node} went back from {before.NextOffset} to {image.NextOffset}");
        foreach (var topic in image.Topics.Values)
        {
            var known = before.FindTopic(topic.Id);
            if (ReferenceEquals(known, topic))
                continue;
            foreach (var (index, partition) in topic.Partitions)
                OnPartition(node, topic, index, partition);
        }

        if (image.NextOffset <= Newest.NextOffset)
            return;
        CheckUnfenced(image);
        NoteForgotten(image);
        Newest = image;
        Changed?.Invoke(image);
    }

    /// <summary>The partitions of the node have applied an image. Until then they may still have their former roles.</summary>
    public void OnApplied(int node, MetadataImage image)
    {
        var before = _seenBy.GetValueOrDefault(node) ?? MetadataImage.Empty;
        foreach (var topic in image.Topics.Values.Where(topic => !ReferenceEquals(before.FindTopic(topic.Id), topic)))
        {
            foreach (var (index, partition) in topic.Partitions)
            {
                if (partition.Leader.Value == node)
                    _led[(node, topic.Id, index)] = (TimeSpan.MaxValue, partition.LeaderEpoch.Value);
                else
                    NoteEnd(node, topic.Id, index);
            }
        }

        foreach (var topic in before.Topics.Values.Where(topic => image.FindTopic(topic.Id) is null))
        {
            foreach (var index in topic.Partitions.Keys)
                NoteEnd(node, topic.Id, index);
        }

        _seenBy[node] = image;
    }

    /// <summary>An unfenced broker is ready, so no partition may still wait for it. A later election would hide that.</summary>
    private void CheckUnfenced(MetadataImage image)
    {
        var unfenced = image.Brokers.Values.Where(broker =>
            broker.IsActive && Newest.Brokers.GetValueOrDefault(broker.Id)?.IsFenced == true
        );
        foreach (var (broker, topic) in unfenced.SelectMany(broker => image.Topics.Values.Select(topic => (broker, topic))))
        {
            foreach (var (index, partition) in topic.Partitions)
            {
                // An image may span several decisions, so a partition that changed may have had a leader in between.
                if (WaitsFor(partition, broker) && Find(topic.Id, index)?.PartitionEpoch == partition.PartitionEpoch)
                    throw world.Fail($"broker {broker.Id} is unfenced and could lead {topic.Name}-{index}, which has no leader");
            }
        }
    }

    private static bool WaitsFor(PartitionImage partition, BrokerImage broker)
    {
        var candidates = partition switch
        {
            { InSyncReplicas.IsEmpty: false } => partition.InSyncReplicas,
            { EligibleLeaderReplicas.IsEmpty: false } => partition.EligibleLeaderReplicas,
            _ => partition.LastKnownEligibleLeaderReplicas,
        };
        // After a crash, the controller first compares the logs of the replicas, for which their brokers must be unfenced.
        return partition.Leader == NodeId.None
            && (partition.CrashedReplicas.IsEmpty || partition.Replicas.Length == 1)
            && candidates.Contains(broker.Id)
            && DirectoryIds.IsOnline(partition.DirectoryOf(broker.Id), broker.LogDirectories);
    }

    private void NoteForgotten(MetadataImage image)
    {
        foreach (var topic in image.Topics.Values.Where(topic => !ReferenceEquals(Newest.FindTopic(topic.Id), topic)))
        {
            foreach (var (index, partition) in topic.Partitions)
            {
                var isUnclean =
                    ElectsUnclean(topic.Name)
                    && partition.LeaderRecoveryState != 0
                    && partition.LeaderEpoch != Find(topic.Id, index)?.LeaderEpoch;
                if (partition.Leader != NodeId.None && (Forgotten.Remove((topic.Id, index)) || isUnclean))
                    ElectedUnclean?.Invoke(topic.Id, index);
                else if (
                    partition.Leader == NodeId.None
                    && !partition.IsInDoubt
                    && partition.LastKnownEligibleLeaderReplicas.IsEmpty
                    && Find(topic.Id, index) is { LastKnownEligibleLeaderReplicas.IsEmpty: false }
                )
                    Forgotten.Add((topic.Id, index));
            }
        }
    }

    private void CheckHash(int node, MetadataImage image)
    {
        var hash = 14695981039346656037UL;
        foreach (var record in MetadataImageRecords.Of(image))
        {
            foreach (var b in MetadataRecordCodec.Write(record))
                hash = unchecked((hash ^ b) * 1099511628211);
        }

        ref var known = ref CollectionsMarshal.GetValueRefOrAddDefault(_hashOf, image.NextOffset, out var exists);
        if (exists && known != hash)
            throw world.Fail($"node {node} has other metadata at offset {image.NextOffset} than another node had");
        known = hash;
    }

    private void OnPartition(int node, TopicImage topic, int index, PartitionImage partition)
    {
        var name = $"{topic.Name}-{index} ({topic.Id})";
        if (
            !_leaderOf.TryAdd((topic.Id, index, partition.LeaderEpoch.Value), partition.Leader)
            && _leaderOf[(topic.Id, index, partition.LeaderEpoch.Value)] is var other
            && other != partition.Leader
        )
            throw world.Fail($"{name} has two leaders in epoch {partition.LeaderEpoch}: {other} and {partition.Leader}");
        var state =
            $"leader {partition.Leader} in epoch {partition.LeaderEpoch}, "
            + $"in sync {string.Join(' ', partition.InSyncReplicas)} of {string.Join(' ', partition.Replicas)}";
        if (_stateOf.TryAdd((topic.Id, index, partition.PartitionEpoch), state))
            world.Trace($"{name}: partition epoch {partition.PartitionEpoch}: {state}");
        else if (_stateOf[(topic.Id, index, partition.PartitionEpoch)] is var known && known != state)
            throw world.Fail($"{name} has two states in partition epoch {partition.PartitionEpoch}: {known}; {state}");
        if (partition.Leader.Value == node)
            _led[(node, topic.Id, index)] = (TimeSpan.MaxValue, LastLedEpoch(node, topic.Id, index));
    }

    private void NoteEnd(int node, Uuid topic, int index)
    {
        if (_led.TryGetValue((node, topic, index), out var led) && led.Until == TimeSpan.MaxValue)
            _led[(node, topic, index)] = led with { Until = world.Now };
    }

    /// <summary>The process of the node ended.</summary>
    public void OnEnded(int node)
    {
        if (!_seenBy.Remove(node, out var image))
            return;
        foreach (var topic in image.Topics.Values)
        {
            foreach (var index in topic.Partitions.Keys)
                NoteEnd(node, topic.Id, index);
        }
    }

    /// <summary>True if the node knew itself as the leader of the partition at some time since then.</summary>
    public bool HasLedSince(int node, Uuid topic, int partition, TimeSpan since) =>
        _led.TryGetValue((node, topic, partition), out var led) && led.Until >= since;

    /// <summary>The last leader epoch in which the node knew itself as the leader; -1 if it never did.</summary>
    public int LastLedEpoch(int node, Uuid topic, int partition) =>
        _led.TryGetValue((node, topic, partition), out var led) ? led.Epoch : -1;

    /// <summary>The leader epoch in which the node knows itself as the leader; -1 if it does not.</summary>
    public int LedEpochNow(int node, Uuid topic, int partition) =>
        _led.TryGetValue((node, topic, partition), out var led) && led.Until == TimeSpan.MaxValue ? led.Epoch : -1;
}
