using LogCluster.Core.Security;
using LogCluster.Replication;

namespace LogCluster.Coordinators.Shards;

/// <summary>
/// A coordinator that keeps its state in an internal topic. The metadata decides which partitions of the topic this node leads.
/// </summary>
public interface ICoordinator
{
    /// <summary>The number of partitions of the topic; 0 while it does not exist.</summary>
    int PartitionCount { get; set; }

    /// <summary>
    /// Called when this node leads the partition in a new epoch. The shard serves requests as soon as it has loaded its state from the log.
    /// </summary>
    void Lead(int partition, IReplicatedLog log);

    /// <summary>
    /// Called when this node no longer leads the partition. It drops the state, and waiting clients have to find the new coordinator.
    /// </summary>
    void Resign(int partition);

    /// <summary>Waits until a partition is loaded, and returns its object count; null if this node is no longer its leader.</summary>
    Task<int?> CountLoadedAsync(int partition);

    /// <summary>Resigns all partitions permanently. Completes when their loops have ended.</summary>
    Task StopAsync();
}

/// <summary>The node services that every coordinator uses. Thread-safe.</summary>
public interface ICoordinatorContext
{
    /// <summary>
    /// Whether the metadata names this node as the leader of a partition. Its clients then never get NOT_COORDINATOR, even while its shard
    /// is replaced or its log is repaired: librdkafka would stop and wait for another coordinator.
    /// </summary>
    bool IsAssigned(int partition);

    /// <summary>
    /// Called when a shard fails unexpectedly or skips an unreadable record. Only that shard is affected, and it recovers automatically.
    /// </summary>
    void OnFailure(int partition, Exception reason);

    /// <inheritdoc cref="Metadata.Images.QuotaImage.LimitFor"/>
    TenantLimit? LimitFor(string name, string key) => null;

    /// <summary>Called when a tenant limit rejects a new resource.</summary>
    void OnLimitReached(TenantLimit limit) { }

    /// <summary>Whether stored state may expire by this wall clock time; false while the clocks of other nodes disagree.</summary>
    bool TrustsClock(long wallClockMs) => true;

    /// <summary>Returns the timestamp for state written at this time. A slow clock must not make it expire early.</summary>
    long TimestampOf(long wallClockMs) => wallClockMs;
}
