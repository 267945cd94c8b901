using LogCluster.Core.Buffers;
using LogCluster.Core.Security;

namespace LogCluster.Coordinators.Groups;

/// <summary>
/// Charges one shard's groups to the node's group memory pool, and decides whether a request may enlarge them. Records are always applied,
/// so loading a shard may exceed the limit.
/// <para>
/// A group is charged to the last user that enlarged it or, after loading, to the tenant of its id. A user whose share is exhausted cannot
/// create groups. Its existing groups then use its share of the spare pool, so that they can still rebalance.
/// </para>
/// It belongs to the loop of its shard.
/// </summary>
/// <param name="budget">Must have a <see cref="MemoryBudget.Spare"/>.</param>
internal sealed class GroupCharges(MemoryBudget budget)
{
    private readonly Dictionary<string, Charge> _byGroup = new(StringComparer.Ordinal);

    /// <summary>The group that the current command may create.</summary>
    private (string GroupId, Principal User)? _admitted;

    /// <summary>Returns whether a command may add this many bytes to a group.</summary>
    /// <param name="user">Null if the command does not know it.</param>
    public bool Admit(string groupId, long bytes, Principal? user)
    {
        if (!_byGroup.TryGetValue(groupId, out var charge))
        {
            _admitted = (groupId, user ??= Tenants.UserOf(groupId));
            return bytes + GroupEntry.EmptyBytesOf(groupId) <= budget.ShareOf(user).FreeBytes;
        }

        if (bytes <= 0)
            return true;
        var share = user is null ? charge.Main.Budget : budget.ShareOf(user);
        var usesSpare = bytes > share.FreeBytes;
        if (usesSpare && bytes > share.Spare!.FreeBytes)
            return false;
        charge.UsesSpare = usesSpare;
        if (user is not null)
        {
            charge.Main.MoveTo(user);
            charge.Spare.MoveTo(user);
        }

        return true;
    }

    public void Set(string groupId, long bytes)
    {
        if (!_byGroup.TryGetValue(groupId, out var charge))
            _byGroup[groupId] = charge = new(
                budget.ShareOf(_admitted?.GroupId == groupId ? _admitted.Value.User : Tenants.UserOf(groupId))
            );
        var change = bytes - charge.Main.Bytes - charge.Spare.Bytes;
        if (change < 0 || charge.UsesSpare)
            charge.Spare.Set(Math.Max(0, charge.Spare.Bytes + change));
        charge.Main.Set(bytes - charge.Spare.Bytes);
    }

    public void Remove(string groupId)
    {
        if (_byGroup.Remove(groupId, out var charge))
            charge.Release();
    }

    public void Clear()
    {
        foreach (var charge in _byGroup.Values)
            charge.Release();
        _byGroup.Clear();
    }

    private sealed class Charge(MemoryBudget share)
    {
        public MemoryCharge Main { get; } = new(share);

        public MemoryCharge Spare { get; } = new(share.Spare!);

        public bool UsesSpare { get; set; }

        public void Release()
        {
            Main.Set(0);
            Spare.Set(0);
        }
    }
}
