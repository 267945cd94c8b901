using LogCluster.Coordinators.Groups.Classic;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>
/// Finds committed offsets that have expired (KIP-211). For an empty group the retention time starts when the last member leaves, or with
/// a later commit. It starts with the commit for a simple group, and for topics that a stable group does not subscribe to.
/// </summary>
internal static class OffsetExpiry
{
    /// <summary>Writes tombstones for expired offsets, and for the group if it is empty and has none left.</summary>
    public static void Sweep(GroupEntry entry, PendingOffsets pending, GroupDecisionBuilder decision)
    {
        // RocketMQ applications expect their offsets to remain until the group is deleted.
        if (entry.Group is not { } group || group is ClassicGroup { IsRocketMq: true })
            return;
        var allExpired = !pending.HasAny(entry.Id);
        foreach (var (topic, partition, offset) in entry.Offsets.All)
        {
            // The next sweep deletes what does not fit into this decision.
            if (
                !decision.IsFull
                && IsExpired(group, topic, offset, decision)
                && decision.Rules.MayExpireBeside(pending.Has(new OffsetKey(entry.Id, topic, partition)))
            )
                decision.Write(GroupRecords.OffsetTombstone(entry.Id, topic, partition));
            else
                allExpired = false;
        }

        if (allExpired && group.MayExpire)
            decision.Apply(group.Tombstones());
    }

    private static bool IsExpired(Group group, string topic, CommittedOffset offset, GroupDecisionBuilder decision)
    {
        if (!decision.Rules.MayExpire(group.IsSubscribed(topic)) || decision.Image.RestoreSourceOf(topic) is not null)
            return false;
        return group.RetentionStartMs(offset) is { } sinceMs
            && offset.IsExpired(decision.WallClockMs, sinceMs, decision.Rules.RetentionMs(decision.Settings.OffsetsRetentionMs));
    }
}
