using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Disk;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.Simulation.Scenarios;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Simulation.Clusters;

/// <summary>
/// Decides when the cluster may lose records that it acknowledged with acks=all. That needs a fault on the machine of every in-sync replica
/// since it last had all records: a power loss takes unflushed records, a lost disk takes all. A replica counts as complete again when it
/// rejoins the ISR after a restart. Records that every one of these disks kept must not be lost.
/// </summary>
internal sealed class LossAccount(ClusterHistory history, ClusterTruth truth, Func<int, SimulatedDisk> diskOf)
{
    /// <summary>A damaged disk may have lost durable records, too.</summary>
    private const long KeptNothing = -1;

    private readonly SortedDictionary<(Uuid Topic, int Partition), SortedDictionary<NodeId, Suspicion>> _suspects = [];

    /// <summary>The partitions that may have lost records, with the offset below which all are kept.</summary>
    private readonly SortedDictionary<(Uuid Topic, int Partition), long> _lost = [];

    /// <summary>
    /// The in-sync replicas when all of them died. Until a broker that started later leads the partition, nothing else is committed,
    /// whatever the metadata says.
    /// </summary>
    private readonly SortedDictionary<(Uuid Topic, int Partition), (ImmutableArray<NodeId> InSync, long Offset)> _atDeathOfAll = [];

    /// <summary>How often a partition may have lost records.</summary>
    public int Count { get; private set; }

    /// <summary>Call it after the disk has lost its unflushed content.</summary>
    /// <param name="isDamaged">True if flushed records may be gone too.</param>
    public void OnMachineLost(int node, bool isDamaged)
    {
        var id = new NodeId(node);
        var brokerEpoch = truth.Newest.Brokers.TryGetValue(id, out var broker) ? broker.Epoch : -1;
        foreach (var (key, partition) in PartitionsOf(truth.Newest).Where(entry => entry.Partition.Replicas.Contains(id)))
        {
            if (!_suspects.TryGetValue(key, out var suspects))
                _suspects[key] = suspects = [];
            var keptEnd = isDamaged ? KeptNothing : KeptEnd(node, key);
            suspects[id] = new Suspicion(
                brokerEpoch,
                partition.PartitionEpoch,
                suspects.TryGetValue(id, out var known) ? Math.Min(keptEnd, known.KeptEnd) : keptEnd
            );
            var complete = CompleteReplicas(key, partition, truth.Newest);
            // The partition does not miss what another replica loses.
            if (complete.Contains(id))
                _lost.Remove(key);
            Evaluate(key, complete);
        }
    }

    /// <summary>The end of the records that a node still has without a gap, in the bucket and then on its disk.</summary>
    private long KeptEnd(int node, (Uuid Topic, int Partition) key)
    {
        var topic = truth.Newest.FindTopic(key.Topic)!.Name;
        var (disk, name) = (diskOf(node), $"{topic}-{key.Partition}");
        var isTiered = history.Topics.Any(one => one.Name == topic && one.Plan.IsTiered);
        // An earlier topic of this name may have left its log.
        return new[] { $"{SimulatedBroker.DataDirectory}/{name}", $"{SimulatedBroker.SecondDirectory}/{name}" }
            .Where(directory => disk.DirectoryExists(directory) && PartitionMetadata.Read(disk, directory) == key.Topic)
            .Select(directory => DataFiles.SoundEnd(disk, directory, isTiered))
            .DefaultIfEmpty(0)
            .Max();
    }

    /// <summary>Call it before these nodes die at once.</summary>
    public void OnDeathOf(IReadOnlyCollection<int> nodes)
    {
        foreach (var (key, partition) in PartitionsOf(truth.Newest).Where(entry => entry.Partition.Leader != NodeId.None))
        {
            if (partition.InSyncReplicas.All(replica => nodes.Contains(replica.Value)))
                _atDeathOfAll[key] = (partition.InSyncReplicas, truth.Newest.NextOffset);
        }
    }

    /// <summary>
    /// The replicas of which at least one has all records. After a crash of all there may be none, because the controller cannot know which
    /// of them also lost power.
    /// </summary>
    private ImmutableArray<NodeId> CompleteReplicas((Uuid Topic, int Partition) key, PartitionImage partition, MetadataImage image)
    {
        if (!_atDeathOfAll.TryGetValue(key, out var death))
            return partition.InSyncReplicas.AddRange(partition.EligibleLeaderReplicas);
        if (!image.Brokers.TryGetValue(partition.Leader, out var leader) || !leader.IsActive || leader.Epoch < death.Offset)
            return death.InSync;
        _atDeathOfAll.Remove(key);
        return partition.InSyncReplicas;
    }

    /// <summary>An operator, or a setting of the topic, had a replica elected that may lack any record.</summary>
    public void OnUncleanElection(Uuid topic, int partition)
    {
        Count++;
        history.Trace($"{truth.Newest.FindTopic(topic)?.Name}-{partition} has a leader that an operator chose");
        history.OnReplicasLost(topic, partition, KeptNothing);
    }

    public void OnImage(MetadataImage image)
    {
        foreach (var (key, partition) in PartitionsOf(image).Where(entry => _suspects.ContainsKey(entry.Key)))
        {
            // No replica was known to be complete, so one leads that was complete before its crash (KIP-966).
            if (partition.LeaderRecoveryState != 0 && _suspects[key].ContainsKey(partition.Leader))
                Evaluate(key, [partition.Leader]);
            Trust(image, partition, _suspects[key]);
            Evaluate(key, CompleteReplicas(key, partition, image));
        }
    }

    private static IEnumerable<((Uuid Topic, int Partition) Key, PartitionImage Partition)> PartitionsOf(MetadataImage image) =>
        image.Topics.Values.SelectMany(topic => topic.Partitions.Select(partition => ((topic.Id, partition.Key), partition.Value)));

    private static void Trust(MetadataImage image, PartitionImage partition, SortedDictionary<NodeId, Suspicion> suspects)
    {
        foreach (var (node, suspicion) in suspects.ToList())
        {
            if (
                partition.InSyncReplicas.Contains(node)
                && partition.PartitionEpoch > suspicion.PartitionEpoch
                && image.Brokers.TryGetValue(node, out var broker)
                && broker.IsActive
                && broker.Epoch > suspicion.BrokerEpoch
            )
                suspects.Remove(node);
        }
    }

    private void Evaluate((Uuid Topic, int Partition) key, ImmutableArray<NodeId> complete)
    {
        if (complete.IsEmpty)
            return;
        var suspects = _suspects[key];
        if (!complete.All(suspects.ContainsKey))
        {
            _lost.Remove(key);
            return;
        }

        // A replica with a damaged disk does not lead while there is another one.
        var keptEnd = complete
            .Select(replica => suspects[replica].KeptEnd)
            .Where(end => end != KeptNothing)
            .DefaultIfEmpty(KeptNothing)
            .Min();
        if (_lost.TryGetValue(key, out var known) && known <= keptEnd)
            return;
        _lost[key] = keptEnd;
        Count++;
        history.Trace(
            $"{truth.Newest.FindTopic(key.Topic)?.Name}-{key.Partition} may have lost "
                + $"{(keptEnd == KeptNothing ? "all records" : $"unflushed records from offset {keptEnd} on")}"
        );
        history.OnReplicasLost(key.Topic, key.Partition, keptEnd);
    }

    /// <param name="KeptEnd">The disk of the node kept all records below this offset.</param>
    private readonly record struct Suspicion(long BrokerEpoch, int PartitionEpoch, long KeptEnd);
}
