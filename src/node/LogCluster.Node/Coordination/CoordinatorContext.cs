using LogCluster.Coordinators.Shards;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Logging;
using LogCluster.Node.Replication;
using LogCluster.Node.Runtime;

namespace LogCluster.Node.Coordination;

/// <summary>
/// Connects a coordinator to the metadata and the failure reports of its node. Each kind adds its own events. Thread-safe.
/// </summary>
public abstract class CoordinatorContext(SystemTopic topic, NodeId self, NodeReplication replication, NodeRuntime runtime)
    : ICoordinatorContext
{
    public string TopicName => topic.Name;

    public NodeId Self => self;

    /// <summary>The newest image, which arrives before partitions and coordinators change their roles.</summary>
    public MetadataImage Image => replication.Image;

    public bool IsAssigned(int partition) => Image.FindTopic(topic.Name)?.Partitions.GetValueOrDefault(partition)?.Leader == self;

    public void OnFailure(int partition, Exception reason) =>
        runtime.Failures.Report(FailureDomain.Coordinator, new TopicPartition(topic.Name, partition).ToString(), reason);

    public bool TrustsClock(long wallClockMs) => runtime.Clock.Trusts(wallClockMs);

    public long TimestampOf(long wallClockMs) => runtime.Clock.TimestampOf(wallClockMs);

    public TenantLimit? LimitFor(string name, string key) => Image.Quotas.LimitFor(name, key);

    public void OnLimitReached(TenantLimit limit) => runtime.Limits.Report(limit);

    /// <summary>Called when this node stops coordinating these partitions.</summary>
    public abstract void OnMoved(PartitionList partitions);

    /// <summary>Called when these partitions are loaded, with the number of objects in them.</summary>
    public abstract void OnLoaded(PartitionList partitions, int count, Duration duration);
}
