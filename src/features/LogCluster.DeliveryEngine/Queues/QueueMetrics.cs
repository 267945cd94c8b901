using System.Diagnostics.Metrics;
using LogCluster.Node.Runtime;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>The metrics of the share partitions that this node leads. Thread-safe.</summary>
public sealed class QueueMetrics
{
    private readonly BoundedLabel _label;
    private readonly Counter<long> _accepted;
    private readonly Counter<long> _dead;
    private readonly Counter<long> _lost;

    /// <summary>Registers the queue metrics.</summary>
    /// <param name="groupsMax">The maximum number of distinct group labels. Additional groups share one label.</param>
    public QueueMetrics(Meter meter, SharePartitionTable queues, int groupsMax)
    {
        _label = new("group", groupsMax);
        _accepted = meter.CreateCounter<long>("logcluster.queue.accepted", null, "Records that the members of a share group accepted.");
        _dead = meter.CreateCounter<long>(
            "logcluster.queue.dead",
            null,
            "Records that a share group stopped delivering, by reason, and by whether they were dead-lettered or discarded."
        );
        _lost = meter.CreateCounter<long>(
            "logcluster.queue.lost",
            null,
            "Records that were deleted before a share group acknowledged them, or whose dead letters lack a copy, by reason."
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
            "The age of a share group's oldest unacknowledged record."
        );
    }

    public void Accepted(string group, int count) => _accepted.Add(count, _label.Of(group));

    public void Dead(string group, DeathReason reason, bool hasDeadLetter) =>
        _dead.Add(1, _label.Of(group), new("reason", reason.ToString()), new("result", hasDeadLetter ? "DeadLetter" : "Dropped"));

    public void Lost(string group, LossReason reason, long count) => _lost.Add(count, _label.Of(group), new("reason", reason.ToString()));

    private IEnumerable<IGrouping<KeyValuePair<string, object?>, QueueFigures>> ByGroup(SharePartitionTable queues) =>
        from queue in queues.All
        let figures = queue.Measure()
        where figures is not null
        group figures by _label.Of(queue.Key.GroupId);

    private static Measurement<long>[] ByState(IGrouping<KeyValuePair<string, object?>, QueueFigures> group) =>
        [
            new(group.Sum(one => one.Available), group.Key, new("state", "available")),
            new(group.Sum(one => one.Acquired), group.Key, new("state", "acquired")),
            new(group.Sum(one => one.Waiting), group.Key, new("state", "waiting")),
            new(group.Sum(one => one.Dead), group.Key, new("state", "dead")),
        ];
}
