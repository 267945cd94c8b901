using System.Diagnostics.Metrics;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Replication.Quorum;
using LogCluster.Storage.Directories;

namespace LogCluster.Broker.Metrics;

/// <summary>
/// Cluster health metrics from this node's metadata. Every node reports brokers and offline partitions, so that these metrics survive a
/// node failure; aggregate them with max. Only a partition's leader reports its replica metrics; aggregate those with sum.
/// </summary>
internal sealed class ClusterMetrics
{
    private readonly Meter _meter;
    private readonly Counter<long> _elections;
    private readonly Counter<long> _inSyncChanges;
    private MetadataImage _previous = MetadataImage.Empty;

    public ClusterMetrics(Meter meter)
    {
        _meter = meter;
        _elections = meter.CreateCounter<long>(
            "logcluster.leader.elections",
            null,
            "Elections that made this node the leader of a partition. An unclean one may have lost records."
        );
        _inSyncChanges = meter.CreateCounter<long>(
            "logcluster.isr.changes",
            null,
            "Replicas that joined or left the ISR of partitions that this node leads."
        );
        // Counters start at zero, because a rate query would otherwise miss their first event.
        CountElections(0, isClean: true);
        CountElections(0, isClean: false);
        CountChanges("join", 0);
        CountChanges("leave", 0);
    }

    public void Observe(MetadataCache metadata, RaftDriver raft, LogDirectorySet directories, OutageMetrics outages)
    {
        Gauge("logcluster.brokers", "Registered brokers by state.", () => States(metadata.Current));
        Gauge("logcluster.partitions.offline", "Partitions without a leader.", () =>
            [new(metadata.Current.Topics.Values.Sum(topic => topic.Partitions.Values.Count(partition => partition.Leader == NodeId.None)))]
        );
        Gauge(
            "logcluster.partitions.at_risk",
            "Partitions that the outage of one broker or rack would stop. The active controller reports it for three or more.",
            () => raft.IsLeader ? outages.Measure(metadata.Current) : []
        );
        Gauge("logcluster.controller.active", "1 on the active controller.", () => [new(raft.IsLeader ? 1 : 0)]);
        Gauge("logcluster.quorum.epoch", "The epoch of the metadata quorum; it grows with each election.", () =>
            [new(raft.LeaderEpoch.Value)]
        );
        Gauge(
            "logcluster.quorum.lag",
            "Records of the metadata log that a replica does not have. Only the active controller reports it.",
            () => raft.IsLeader ? QuorumLags(raft.View()) : []
        );
        Gauge(
            "logcluster.directory.size",
            "Size of the file system of a log directory.",
            () => Capacities(directories, capacity => capacity.TotalBytes),
            "By"
        );
        Gauge(
            "logcluster.directory.free",
            "Free space in a log directory.",
            () => Capacities(directories, capacity => capacity.UsableBytes),
            "By"
        );
        Gauge("logcluster.directories.offline", "Log directories that have failed.", () =>
            [new(directories.Unopened.Count + directories.All.Count(directory => directory.IsOffline))]
        );
    }

    /// <summary>
    /// Counts the leader elections and ISR changes of the partitions that this node leads. Called by the metadata loader.
    /// </summary>
    public void OnImage(NodeId self, MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        foreach (var id in touched)
        {
            if (_previous.FindTopic(id) is not { } before || image.FindTopic(id) is not { } topic)
                continue;
            foreach (var (index, now) in topic.Partitions)
            {
                if (now.Leader == self && before.Partitions.TryGetValue(index, out var old) && old != now)
                    Count(self, old, now);
            }
        }

        _previous = image;
    }

    private void Count(NodeId self, PartitionImage old, PartitionImage now)
    {
        if (old.Leader != self)
            CountElections(1, now.LeaderRecoveryState == 0);
        CountChanges("join", now.InSyncReplicas.Count(replica => !old.InSyncReplicas.Contains(replica)));
        CountChanges("leave", old.InSyncReplicas.Count(replica => !now.InSyncReplicas.Contains(replica)));
    }

    private void CountElections(int count, bool isClean) =>
        _elections.Add(count, new KeyValuePair<string, object?>("clean", isClean ? "true" : "false"));

    private void CountChanges(string change, int count) => _inSyncChanges.Add(count, new KeyValuePair<string, object?>("change", change));

    private void Gauge(string name, string description, Func<IEnumerable<Measurement<long>>> read, string? unit = null) =>
        _meter.CreateObservableGauge(name, read, unit, description);

    private static IEnumerable<Measurement<long>> States(MetadataImage image)
    {
        var fenced = image.Brokers.Values.Count(broker => broker.IsFenced);
        return
        [
            new(image.Brokers.Count - fenced, new KeyValuePair<string, object?>("state", "active")),
            new(fenced, new KeyValuePair<string, object?>("state", "fenced")),
        ];
    }

    /// <summary>
    /// Returns each quorum replica's lag in records. A voter that has never fetched from this leader lags by the whole log.
    /// </summary>
    private static IEnumerable<Measurement<long>> QuorumLags(QuorumView view)
    {
        var ends = view.Voters.Keys.Where(voter => voter.Id != view.Leader).ToDictionary(voter => voter.Id, _ => 0L);
        foreach (var replica in view.Replicas)
            ends[replica.Key.Id] = Math.Max(replica.EndOffset, 0);
        return ends.OrderBy(end => end.Key)
            .Select(end => new Measurement<long>(
                Math.Max(0, view.LogEndOffset - end.Value),
                new KeyValuePair<string, object?>("replica", end.Key.ToString())
            ));
    }

    private static IEnumerable<Measurement<long>> Capacities(
        LogDirectorySet directories,
        Func<(long TotalBytes, long UsableBytes), long> select
    )
    {
        foreach (var directory in directories.Online)
        {
            long bytes;
            try
            {
                bytes = select(directory.Capacity);
            }
            catch (IOException)
            {
                // The directory has just failed, and counts as offline.
                continue;
            }

            yield return new(bytes, new KeyValuePair<string, object?>("directory", directory.Path));
        }
    }
}
