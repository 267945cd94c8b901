using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Node.Controllers;
using LogCluster.Node.Runtime;
using LogCluster.Records;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Records;

/// <summary>
/// Limits the idempotent producers that this node remembers for the topics of a tenant. A client can make up producer ids, so the limit
/// applies to the first batch for a partition, and not to InitProducerId. Thread-safe.
/// </summary>
public sealed class ProducerLimits(MetadataCache metadata, PartitionFinder partitions, NodeRuntime runtime)
{
    /// <summary>
    /// The interval between producer recounts, which scan all topics. In between, admitted producers are added to the cached count.
    /// </summary>
    private const int RecountMs = 1_000;

    private readonly Dictionary<string, (long Count, long CountedMs)> _byTenant = new(StringComparer.Ordinal);

    /// <summary>
    /// Checks a batch against the tenant's producer limit. Returns null if it may be appended; otherwise reports and returns the error.
    /// </summary>
    internal Fault? Admit(Partition partition, ReadOnlySpan<byte> records)
    {
        if (
            metadata.Current.Quotas.LimitFor(partition.TopicPartition.Topic, LimitKeys.Producers) is not { } limit
            || RecordBatchHeader.TryRead(records, out var batch) != BatchReadStatus.Complete
            || !batch.HasProducerId
            || !partition.IsLeader
            || partition.Log.FindProducer(batch.ProducerId) is not null
            || TryAdd(limit)
        )
            return null;
        runtime.Limits.Report(limit);
        return limit.Refusal;
    }

    private bool TryAdd(TenantLimit limit)
    {
        var monotonicMs = runtime.Time.MonotonicMs();
        (long Count, long CountedMs)? fresh = IsStale(limit.Tenant, monotonicMs) ? (Count(limit.Tenant), monotonicMs) : null;
        lock (_byTenant)
        {
            var (count, countedMs) = fresh ?? _byTenant[limit.Tenant];
            _byTenant[limit.Tenant] = (count < limit.CountMax ? count + 1 : count, countedMs);
            return count < limit.CountMax;
        }
    }

    private bool IsStale(string tenant, long monotonicMs)
    {
        lock (_byTenant)
            return !_byTenant.TryGetValue(tenant, out var known) || monotonicMs - known.CountedMs >= RecountMs;
    }

    /// <summary>
    /// Counts a tenant's producers on this node. This takes log locks, so it must not run under the lock that all tenants share.
    /// </summary>
    private long Count(string tenant) =>
        metadata
            .Current.TopicsOf(tenant)
            .SelectMany(topic => topic.Partitions.Keys, (topic, index) => partitions.Find(TopicKey.WithId(topic.Id), index))
            .Sum(partition => (long?)partition?.Log.CountProducers() ?? 0);
}
