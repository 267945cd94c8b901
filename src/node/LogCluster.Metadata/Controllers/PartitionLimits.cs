using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;

namespace LogCluster.Metadata.Controllers;

/// <summary>Keeps the partitions that one request creates within the limits of their tenants.</summary>
/// <param name="report">Gets each refusal.</param>
internal sealed class PartitionLimits(MetadataImage image, Action<TenantLimit>? report)
{
    /// <summary>By tenant, with the partitions that the request has added so far.</summary>
    private readonly Dictionary<string, long> _counts = new(StringComparer.Ordinal);

    /// <summary>Null if the topic may get so many further partitions.</summary>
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
