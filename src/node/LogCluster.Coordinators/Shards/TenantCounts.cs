using LogCluster.Core.Security;

namespace LogCluster.Coordinators.Shards;

/// <summary>
/// Counts one resource type, such as groups, per tenant in one shard. The node's other shards read it, because limits apply across shards.
/// Thread-safe.
/// </summary>
internal sealed class TenantCounts
{
    private readonly Dictionary<string, long> _counts = new(StringComparer.Ordinal);

    public long Of(string tenant)
    {
        lock (_counts)
            return _counts.GetValueOrDefault(tenant);
    }

    /// <summary>Adjusts the count of the tenant that owns a name. Names without a tenant are ignored.</summary>
    /// <param name="name">The id of a group, or a transactional id.</param>
    public void Add(string name, int change)
    {
        if (Tenants.Of(name) is not { } tenant)
            return;
        lock (_counts)
        {
            if ((_counts[tenant] = _counts.GetValueOrDefault(tenant) + change) == 0)
                _counts.Remove(tenant);
        }
    }

    public void Clear()
    {
        lock (_counts)
            _counts.Clear();
    }
}
