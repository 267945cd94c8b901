using LogCluster.Coordinators.Groups.Classic;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>
/// Deletes idle offsets (KIP-211): after the retention time if the operator has set one, or when <see cref="GroupEviction"/> selects their
/// group. For an empty group the idle time starts when the last member leaves, or with a later commit. It starts with the commit for a
/// simple group, and for topics that a stable group does not subscribe to.
/// </summary>
internal static class OffsetExpiry
{
    /// <summary>Writes tombstones for expired offsets, and for the group if it is empty and has none left.</summary>
    public static void Sweep(GroupEntry entry, GroupDecisionBuilder decision) =>
        Expire(entry, decision.Settings.OffsetsRetentionMs is { } ms ? decision.Rules.RetentionMs(ms) : long.MaxValue, decision);

    /// <summary>Describes what an eviction of the group would delete now; null if the group must not be evicted.</summary>
    public static IdleGroup? FindIdle(GroupEntry entry, GroupDecisionBuilder decision)
    {
        if (entry.Group is not { } group || group is ClassicGroup { IsRocketMq: true } || decision.Table.Pending.HasAny(entry.Id))
            return null;
        var (sinceMs, bytes) = ((long?)null, 0L);
        foreach (var (topic, _, offset) in entry.Offsets.All)
        {
            if (offset.ExpireTimestampMs is null && IdleSinceMs(group, topic, offset.CommitTimestampMs, decision) is { } idleMs)
                (sinceMs, bytes) = (Math.Max(sinceMs ?? idleMs, idleMs), bytes + CommittedOffset.BytesOf(offset.Metadata));
        }

        if (entry.Offsets.IsEmpty && group.MayExpire)
            sinceMs = entry.FirstReads.Max(read => IdleSinceMs(group, read.Key, read.Value.TimestampMs, decision));
        if (decision.WallClockMs - sinceMs is not { } ageMs)
            return null;
        var hasCommitted = entry.HasCommitted;
        var isProtected = hasCommitted && (decision.Settings.OffsetsRetentionMs is not null || ageMs < GroupSettings.ProtectedMs);
        return isProtected ? null : new(entry.Id, ageMs, group.MayExpire ? entry.SizeBytes : bytes, hasCommitted);
    }

    /// <summary>Deletes the idle offsets of a group for which <see cref="FindIdle"/> has just returned a result.</summary>
    public static void Evict(GroupEntry entry, GroupDecisionBuilder decision) => Expire(entry, retentionMs: 0, decision);

    private static void Expire(GroupEntry entry, long retentionMs, GroupDecisionBuilder decision)
    {
        // RocketMQ applications expect their offsets to remain until the group is deleted.
        if (entry.Group is not { } group || group is ClassicGroup { IsRocketMq: true })
            return;
        var pending = decision.Table.Pending;
        var (allExpired, retained) = (!pending.HasAny(entry.Id), new HashSet<string>(StringComparer.Ordinal));
        foreach (var (topic, partition, offset) in entry.Offsets.All)
        {
            // The next sweep deletes what does not fit into this decision.
            if (
                !decision.IsFull
                && IdleSinceMs(group, topic, offset.CommitTimestampMs, decision) is { } sinceMs
                && offset.IsExpired(decision.WallClockMs, sinceMs, retentionMs)
                && decision.Rules.MayExpireBeside(pending.Has(new OffsetKey(entry.Id, topic, partition)))
            )
                decision.Write(GroupRecords.OffsetTombstone(entry.Id, topic, partition));
            else
                retained.Add(topic);
        }

        var hasCommitted = entry.HasCommitted;
        foreach (var (topic, read) in entry.FirstReads)
        {
            var readRetentionMs =
                !read.HasPosition ? 0
                : hasCommitted ? retentionMs
                : Math.Min(retentionMs, GroupSettings.ProtectedMs);
            if (
                !retained.Contains(topic)
                && IdleSinceMs(group, topic, read.TimestampMs, decision) is { } sinceMs
                && decision.WallClockMs - sinceMs >= readRetentionMs
            )
                decision.Write(FirstRead.Tombstone(entry.Id, topic));
            else
                allExpired = false;
        }

        if (allExpired && retained.Count == 0 && group.MayExpire)
            decision.Apply(group.Tombstones());
    }

    /// <summary>Returns since when a position in a topic is idle; null while it is in use.</summary>
    private static long? IdleSinceMs(Group group, string topic, long writtenMs, GroupDecisionBuilder decision) =>
        decision.Rules.MayExpire(group.IsSubscribed(topic)) && decision.Image.RestoreSourceOf(topic) is null
            ? group.RetentionStartMs(writtenMs)
            : null;
}

/// <summary>A group whose idle offsets may be deleted under memory pressure.</summary>
/// <param name="Bytes">The memory that the deletion frees.</param>
/// <param name="HasOffsets">False if the group never committed, and has only first reads.</param>
public sealed record IdleGroup(string Id, long IdleMs, long Bytes, bool HasOffsets);
