using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using LogCluster.Broker.Delivery;

namespace LogCluster.Broker.Queues;

/// <summary>The metrics of the share partitions that this node leads. Thread-safe.</summary>
internal sealed class QueueMetrics
{
    private const string OtherGroups = "(other)";

    private readonly ConcurrentDictionary<string, bool> _labelled = new(StringComparer.Ordinal);
    private readonly int _groupsMax;
    private readonly Counter<long> _accepted;
    private readonly Counter<long> _dead;
    private readonly Counter<long> _lost;

    /// <param name="groupsMax">Further groups share one label.</param>
    public QueueMetrics(Meter meter, SharePartitions queues, int groupsMax)
    {
        _groupsMax = groupsMax;
        _accepted = meter.CreateCounter<long>("logcluster.queue.accepted", null, "Records that the members of a share group accepted.");
        _dead = meter.CreateCounter<long>(
            "logcluster.queue.dead",
            null,
            "Records that a share group gave up, by reason, and whether they became dead letters or were dropped."
        );
        _lost = meter.CreateCounter<long>(
            "logcluster.queue.lost",
            null,
            "Records that left the log before a share group was done with them, by reason."
        );
        meter.CreateObservableGauge(
            "logcluster.queue.records",
            () => ByGroup(queues).SelectMany(ByState),
            null,
            "Records of a share group in the partitions that this node leads: available, acquired, waiting or dead."
        );
        meter.CreateObservableGauge(
            "logcluster.queue.oldest.age",
            () => ByGroup(queues).Select(group => new Measurement<double>(group.Max(one => one.OldestAgeMs) / 1000.0, group.Key)),
            "s",
            "The age of the oldest record that a share group is not done with."
        );
    }

    public void Accepted(string group, int count) => _accepted.Add(count, LabelOf(group));

    public void Dead(string group, DeathReason reason, bool hasDeadLetter) =>
        _dead.Add(1, LabelOf(group), new("reason", reason.ToString()), new("result", hasDeadLetter ? "DeadLetter" : "Dropped"));

    public void Lost(string group, LossReason reason, long count) => _lost.Add(count, LabelOf(group), new("reason", reason.ToString()));

    private IEnumerable<IGrouping<KeyValuePair<string, object?>, QueueFigures>> ByGroup(SharePartitions queues) =>
        from queue in queues.All
        let figures = queue.Measure()
        where figures is not null
        group figures by LabelOf(queue.Key.GroupId);

    private static Measurement<long>[] ByState(IGrouping<KeyValuePair<string, object?>, QueueFigures> group) =>
        [
            new(group.Sum(one => one.Available), group.Key, new("state", "available")),
            new(group.Sum(one => one.Acquired), group.Key, new("state", "acquired")),
            new(group.Sum(one => one.Waiting), group.Key, new("state", "waiting")),
            new(group.Sum(one => one.Dead), group.Key, new("state", "dead")),
        ];

    private KeyValuePair<string, object?> LabelOf(string group)
    {
        if (!_labelled.ContainsKey(group) && _labelled.Count < _groupsMax)
            _labelled[group] = true;
        return new("group", _labelled.ContainsKey(group) ? group : OtherGroups);
    }
}
