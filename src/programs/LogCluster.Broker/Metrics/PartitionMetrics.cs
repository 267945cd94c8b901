using System.Diagnostics.Metrics;
using LogCluster.Node.Partitions;
using LogCluster.Node.Records;
using LogCluster.Replication.InSync;

namespace LogCluster.Broker.Metrics;

/// <summary>
/// Gauges for the partitions of this node. <see cref="Refresh"/> measures all of them in one pass, because with thousands of partitions
/// the cache misses of a pass dominate the cost of a scrape. Only a partition's leader reports its ISR, so sum those gauges over the nodes.
/// Thread-safe.
/// </summary>
internal sealed class PartitionMetrics
{
    private const int DamagedLogsMax = 100;

    private readonly PartitionTable _partitions;
    private readonly TopicLabels _topics;
    private volatile Snapshot _snapshot = new();

    public PartitionMetrics(Meter meter, PartitionTable partitions, TopicLabels topics)
    {
        (_partitions, _topics) = (partitions, topics);
        meter.CreateObservableGauge("logcluster.partitions", () => partitions.Count, null, "Partitions with a replica on this node.");
        meter.CreateObservableGauge("logcluster.partitions.leading", () => _snapshot.Leading, null, "Partitions that this node leads.");
        meter.CreateObservableGauge(
            "logcluster.partitions.under_replicated",
            () => _snapshot.UnderReplicated,
            null,
            "Under-replicated partitions that this node leads."
        );
        meter.CreateObservableGauge(
            "logcluster.partitions.under_min_isr",
            () => _snapshot.UnderMinIsr,
            null,
            "Partitions led here that reject producers with acks=all, because too few replicas are in sync."
        );
        meter.CreateObservableGauge(
            "logcluster.partitions.failed",
            () => _snapshot.Failed,
            null,
            "Partitions whose log accepts no more records."
        );
        meter.CreateObservableGauge(
            "logcluster.partitions.truncated",
            () => _snapshot.Truncated,
            null,
            "Partitions that recovery truncated at a damaged batch during the last start. "
                + "The records behind it are in files named *.damaged, and in other replicas if there are any."
        );
        meter.CreateObservableGauge(
            "logcluster.partitions.refetching",
            () => _snapshot.Refetching,
            null,
            "Replicas that fetch their compacted log again, because they may have missed a tombstone or a transaction marker."
        );
        meter.CreateObservableGauge<long>(
            "logcluster.log.damaged.offset",
            () => _snapshot.DamagedOffsets,
            null,
            "The first damaged offset of a log, until it is repaired. At most 100 logs have a series."
        );
        meter.CreateObservableGauge(
            "logcluster.log.size",
            () =>
                _snapshot.BytesByTopic.Select(size => new Measurement<long>(
                    size.Value,
                    new KeyValuePair<string, object?>("topic", size.Key)
                )),
            "By",
            "Bytes of the segments of a topic's logs."
        );
    }

    /// <summary>Measures the partitions. The gauges report these values until the next call.</summary>
    public void Refresh()
    {
        var snapshot = new Snapshot();
        // The list is sorted, so the same topics get labels after each start.
        foreach (var partition in _partitions.All)
            snapshot.Add(partition, _topics.Of(partition.TopicPartition.Topic));
        _snapshot = snapshot;
    }

    private sealed class Snapshot
    {
        public long Leading { get; private set; }

        public long UnderReplicated { get; private set; }

        public long UnderMinIsr { get; private set; }

        public long Failed { get; private set; }

        public long Refetching { get; private set; }

        public long Truncated { get; private set; }

        public List<Measurement<long>> DamagedOffsets { get; } = [];

        public Dictionary<string, long> BytesByTopic { get; } = new(StringComparer.Ordinal);

        public void Add(Partition partition, string topicLabel)
        {
            if (partition.IsLeader)
                AddLeader(partition);
            if (partition.Log.IsFailed)
                Failed++;
            if (partition.Log.Marks.RequiresRefetch)
                Refetching++;
            if (partition.Log.RecoveryReport.WasTruncated)
                Truncated++;
            if (partition.Faults.Damage is { } damage && DamagedOffsets.Count < DamagedLogsMax)
                DamagedOffsets.Add(new(damage.Offset, new("partition", partition.TopicPartition.ToString()), new("file", damage.File)));
            BytesByTopic[topicLabel] = BytesByTopic.GetValueOrDefault(topicLabel) + partition.Log.SizeBytes;
        }

        private void AddLeader(Partition partition)
        {
            var leadership = partition.Leadership;
            Leading++;
            if (leadership.InSyncReplicas.Length >= leadership.Replicas.Length)
                return;
            UnderReplicated++;
            if (leadership.InSyncReplicas.Length < partition.Settings.MinInSyncReplicas)
                UnderMinIsr++;
        }
    }
}
