using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Partitions;

/// <summary>
/// Changes many partitions for the same reason. It stops at a number of records that fits into one batch. The caller finds the remaining
/// partitions again once these records have been applied.
/// </summary>
internal sealed class PartitionSweep(ClusterView cluster, List<IMetadataRecord> records, int? recordsMax = null)
{
    /// <summary>
    /// The maximum number of records per decision, as in Kafka. At about 80 bytes each, the batch stays below one megabyte.
    /// </summary>
    public const int RecordsMax = 10_000;

    /// <summary>
    /// The record limit per decision for work that can continue in the next turn. It is at least 2, because a decision may begin with a
    /// broker record.
    /// </summary>
    private static int RecordsPerTurnMax => Knob.Of(RecordsMax, min: 2);

    /// <summary>
    /// Removes a broker, and any other brokers being fenced, from these partitions' ISRs, and elects new leaders. Returns false if
    /// partitions remain.
    /// </summary>
    public bool RemoveFromIsrAndElect(NodeId broker, IReadOnlyList<TopicIdPartition> partitions) =>
        Change(cluster.WithFenced(broker), partitions, (view, topic, index, partition) =>
            new PartitionChangeBuilder(view, topic, index, partition)
            {
                Election = view.ElectionFor(topic),
                InSyncReplicas = RemainingIsr(view, partition),
            }
        );

    /// <summary>
    /// As <see cref="RemoveFromIsrAndElect"/>, for a broker that may have lost records and so is not an eligible leader either (KIP-966).
    /// </summary>
    public bool RemoveUncleanReplica(NodeId broker, IReadOnlyList<TopicIdPartition> partitions) =>
        Change(cluster.WithFenced(broker), partitions, (view, topic, index, partition) => new PartitionChangeBuilder(
                view,
                topic,
                index,
                partition
            )
            {
                Election = view.ElectionFor(topic),
                InSyncReplicas = IsrWithout(partition, broker),
                UncleanReplica = broker,
            });

    /// <summary>Elects leaders for partitions without one, after a broker has been unfenced.</summary>
    public bool ElectAfterUnfencing(NodeId broker, IReadOnlyList<TopicIdPartition> leaderless) =>
        Change(cluster.WithUnfenced(broker), leaderless, (view, topic, index, partition) =>
            new PartitionChangeBuilder(view, topic, index, partition) { Election = view.ElectionFor(topic) }
        );

    /// <summary>Clears the last known leaders of partitions whose ISR contains a broker that is certainly alive.</summary>
    public bool ClearLastKnownLeaders(IReadOnlyList<TopicIdPartition> inSync) =>
        Change(cluster, inSync, (view, topic, index, partition) =>
            partition.LastKnownEligibleLeaderReplicas.IsEmpty ? null : new PartitionChangeBuilder(view, topic, index, partition)
        );

    /// <summary>Elects leaders. <paramref name="election"/> chooses the kind for each partition, or null to skip it.</summary>
    public bool Elect(IReadOnlyList<TopicIdPartition> partitions, Func<TopicImage, PartitionImage, Election?> election) =>
        Change(cluster, partitions, (view, topic, index, partition) =>
            election(topic, partition) is { } kind ? new PartitionChangeBuilder(view, topic, index, partition) { Election = kind } : null
        );

    private static List<NodeId> RemainingIsr(ClusterView view, PartitionImage partition)
    {
        var remaining = partition.InSyncReplicas.Where(replica => !view.BeingFenced.Contains(replica)).ToList();
        // Without eligible leader replicas one member stays, and leads when it returns. All have every committed record, and the last one
        // to fall silent is the likeliest to return.
        return remaining.Count == 0 && partition.InSyncReplicas.Length > 1 && !view.TracksEligibleLeaders
            ?
            [
                .. partition
                    .InSyncReplicas.OrderByDescending(replica => view.LastContacts.GetValueOrDefault(replica))
                    .ThenBy(replica => replica != partition.Leader)
                    .Take(1),
            ]
            : remaining;
    }

    private static List<NodeId> IsrWithout(PartitionImage partition, NodeId broker) =>
        [.. partition.InSyncReplicas.Where(replica => replica != broker)];

    private bool Change(
        ClusterView view,
        IReadOnlyList<TopicIdPartition> partitions,
        Func<ClusterView, TopicImage, int, PartitionImage, PartitionChangeBuilder?> change
    )
    {
        foreach (var key in partitions)
        {
            var topic = view.Image.FindTopic(key.TopicId);
            Invariant.Check(topic is not null);
            if (change(view, topic, key.Partition, topic.Partitions[key.Partition])?.Build() is not { } record)
                continue;
            if (records.Count >= (recordsMax ?? RecordsPerTurnMax))
                return false;
            records.Add(record);
        }

        return true;
    }
}
