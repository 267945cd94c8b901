using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;

namespace LogCluster.Metadata.Controllers;

/// <summary>Enforces tenant partition limits for one request.</summary>
/// <param name="report">Called for each rejection.</param>
internal sealed class PartitionLimits(MetadataImage image, Action<TenantLimit>? report)
{
    /// <summary>The partition count of each tenant, including the partitions that this request has added so far.</summary>
    private readonly Dictionary<string, long> _counts = new(StringComparer.Ordinal);

    /// <summary>Returns an error if adding this many partitions would exceed the limit of the topic's tenant; otherwise null.</summary>
    public Fault? Check(string topic, int count)
    {
        if (image.Quotas.LimitFor(topic, LimitKeys.Partitions) is not { } limit)
            return null;
        if (!_counts.TryGetValue(limit.Tenant, out var present))
            _counts[limit.Tenant] = present = image.TopicsOf(limit.Tenant).Sum(own => (long)own.Partitions.Count);
        if (present + count <= limit.CountMax)
            return null;
        report?.Invoke(limit);
        return limit.Refusal;
    }

    /// <summary>Counts partitions that have passed all checks.</summary>
    public void Add(string topic, int count)
    {
        if (_counts.Count > 0 && Tenants.Of(topic) is { } tenant && _counts.TryGetValue(tenant, out var present))
            _counts[tenant] = present + count;
    }
}
