using LogCluster.Core.Security;

namespace LogCluster.Coordinators.Shards;

/// <summary>
/// Counts one kind of thing in a shard, by the tenants that own their names. The other shards of the node read it, because a limit is for
/// all of them. Thread-safe.
/// </summary>
internal sealed class TenantCounts
{
    private readonly Dictionary<string, long> _counts = new(StringComparer.Ordinal);

    public long Of(string tenant)
    {
        lock (_counts)
            return _counts.GetValueOrDefault(tenant);
    }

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
