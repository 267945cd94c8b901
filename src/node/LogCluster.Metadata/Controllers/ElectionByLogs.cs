using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.StateMachines;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Elects leaders for partitions that are in doubt (<see cref="PartitionImage.IsInDoubt"/>), as the unclean recovery of KIP-966 does. The
/// log with the latest epoch, and among those the longest, has every committed record that is left. Any replica may have that log, so a
/// partition waits for all of them whose brokers are registered.
/// </summary>
internal static class ElectionByLogs
{
    public static MetadataDecision<NoReply> Decide(ControllerState state, MetadataImage surveyed, IEnumerable<ReplicaLogEnd> ends)
    {
        var (view, records) = (state.View, new List<IMetadataRecord>());
        var survey = state.LogEnds = new SurveyedLogEnds(surveyed, ends);
        foreach (var key in survey.Partitions)
        {
            var (topic, index) = (view.Image.FindTopic(key.TopicId), key.Partition);
            if (
                topic is not null
                && topic.Partitions.ContainsKey(index)
                && records.Count < PartitionSweep.RecordsMax
                && Elect(view, topic, index, survey.Of(key, view), waitsForAll: true) is { } change
            )
            {
                records.Add(change);
            }
        }

        return new(default, records);
    }

    /// <summary>
    /// Elects the replica with the most complete log. Returns null if the partition is not in doubt, or must wait for more replicas.
    /// </summary>
    /// <param name="waitsForAll">False at an operator's request: the best of the replicas that have reported leads.</param>
    public static PartitionChangeRecord? Elect(
        ClusterView view,
        TopicImage topic,
        int index,
        IEnumerable<ReplicaLogEnd> ends,
        bool waitsForAll
    )
    {
        var partition = topic.Partitions[index];
        // A replica on a new disk reports an empty log. One whose directory is offline reports nothing, and may have the best log.
        var awaited = partition.Replicas.Where(view.Image.Brokers.ContainsKey).ToList();
        var candidates = ends.Where(end => awaited.Contains(end.Broker) && view.IsActive(end.Broker)).ToList();
        if (!partition.IsInDoubt || (waitsForAll && candidates.Count < awaited.Count))
            return null;
        // A disk that is not mounted looks like a new one, so the empty log there never leads by itself.
        if (waitsForAll || partition.Replicas.Any(replica => view.CanLead(replica, partition.DirectoryOf(replica))))
            candidates.RemoveAll(end => end.Offset == 0 && view.HasLost(end.Broker, partition.DirectoryOf(end.Broker)));
        // A log whose records were all deleted has no epoch. Only committed records are deleted, so every shorter log is behind it.
        var offsetMin = candidates.Where(end => end.Epoch == LeaderEpoch.None).Select(end => end.Offset).DefaultIfEmpty().Max();
        var best = candidates
            .Where(end => end.Offset >= offsetMin)
            .MaxBy(end => (end.Epoch.Value, end.Offset, -partition.Replicas.IndexOf(end.Broker)));
        return best is null
            ? null
            : new PartitionChangeBuilder(view, topic, index, partition)
            {
                InSyncReplicas = [best.Broker],
                LeaderRecoveryState = LeaderRecovery.Recovered,
            }.Build();
    }
}

/// <summary>
/// The log end offsets collected in one survey. A report is valid only until its broker registers again, possibly with another log.
/// Immutable.
/// </summary>
/// <param name="surveyed">The survey asked the active brokers of this image.</param>
internal sealed class SurveyedLogEnds(MetadataImage surveyed, IEnumerable<ReplicaLogEnd> ends)
{
    private readonly ILookup<TopicIdPartition, ReplicaLogEnd> _ends = ends.ToLookup(end => new TopicIdPartition(
        end.TopicId,
        end.Partition
    ));

    private readonly HashSet<(NodeId, long)> _asked =
    [
        .. surveyed.Brokers.Values.Where(broker => broker.IsActive).Select(broker => (broker.Id, broker.Epoch)),
    ];

    public IEnumerable<TopicIdPartition> Partitions => _ends.Select(reported => reported.Key);

    public IEnumerable<ReplicaLogEnd> Of(TopicIdPartition partition, ClusterView view) =>
        _ends[partition].Where(end => WasAsked(end.Broker, view));

    /// <summary>Returns whether the survey queried all of a partition's currently active replicas.</summary>
    public bool Covers(PartitionImage partition, ClusterView view) =>
        partition.Replicas.Where(view.IsActive).All(replica => WasAsked(replica, view));

    private bool WasAsked(NodeId broker, ClusterView view) =>
        view.Image.Brokers.TryGetValue(broker, out var registered) && _asked.Contains((broker, registered.Epoch));
}

/// <summary>The log end offset of a replica, and the latest leader epoch in its log.</summary>
public sealed record ReplicaLogEnd(Uuid TopicId, int Partition, NodeId Broker, LeaderEpoch Epoch, long Offset);
