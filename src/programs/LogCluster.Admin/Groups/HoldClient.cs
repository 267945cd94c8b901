using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Protocol;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Admin.Groups;

/// <summary>
/// Pauses and resumes groups by revoking and restoring their assignments. Only LogCluster supports this. Throws
/// <see cref="AdminException"/>.
/// </summary>
internal sealed class HoldClient(Cluster cluster, GroupClient groups, NotesClient notes, ConfigClient configs)
{
    private static readonly TimeSpan PropagationTimeMax = TimeSpan.FromSeconds(5);

    /// <summary>Describes a group, and throws unless both its protocol type and its coordinator support pausing.</summary>
    public async Task<GroupDescription> RequireHoldableAsync(string group)
    {
        await RequireLogClusterAsync(group);
        var description = await groups.DescribeAsync(group);
        return description is { Type: "classic", ProtocolType: not (ConsumerProtocol.Type or "") and var type }
            ? throw new AdminException($"Group {group} has protocol type {type} and no consumers, so it cannot be paused.")
            : description;
    }

    /// <summary>
    /// Pauses a group, and waits until no member has partitions. The pause stays even if that takes longer than the timeout.
    /// </summary>
    public async Task HoldAsync(string group)
    {
        await RequireHoldableAsync(group);
        await configs.ApplyAsync(
            ResourceName.Group(group),
            [new(GroupSample.HeldKey, ConfigChange.SetOperation, "true")],
            validateOnly: false
        );
        await WaitForPauseAsync(group);
    }

    /// <summary>Resumes a group. Returns false if it was not paused.</summary>
    public async Task<bool> ReleaseAsync(string group)
    {
        await RequireLogClusterAsync(group);
        var before = await configs.ReadAsync(ResourceName.Group(group), GroupSample.HeldKey);
        await configs.ApplyAsync(
            ResourceName.Group(group),
            [new(GroupSample.HeldKey, ConfigChange.DeleteOperation, null)],
            validateOnly: false
        );
        // The coordinator learns of the change a moment later. Until then, the next operation would take the group for paused.
        var delay = new RetryDelay(cluster.Time, PropagationTimeMax);
        while (!delay.IsOver && await notes.FetchAsync(group) is { IsHeld: true })
            await delay.WaitAsync();
        return before != "false";
    }

    /// <summary>Throws unless the offsets of the group may change: it does not exist, has no members, or is paused.</summary>
    public async Task RequireChangeableAsync(string group)
    {
        if (await groups.FindAsync(group) is not { IsActive: true } active)
            return;
        if (active.IsBroadcasting)
            throw new AdminException($"Cannot change the offsets of group {group}, because broadcasting consumers store them locally.");
        var known = await notes.FetchAsync(group);
        if (known is { IsHeld: true })
            await WaitForPauseAsync(group);
        else
            active.RequireInactive(known is null ? AdminFault.Other : AdminFault.GroupNotHeld);
    }

    public async Task RequireLogClusterAsync(string group)
    {
        if (await notes.FetchAsync(group) is null)
            throw new AdminException($"This operation requires LogCluster, but Apache Kafka coordinates group {group}.");
    }

    private async Task WaitForPauseAsync(string group)
    {
        using var notice = cluster.Waits.Begin(() => $"the members of {group} to revoke their partitions");
        for (
            var delay = new RetryDelay(cluster.Time, cluster.Timeout);
            await notes.FetchAsync(group) is not { IsHoldEffective: true };
            await delay.WaitAsync()
        )
        {
            if (delay.IsOver)
                throw new AdminException(
                    $"Group {group} is paused, but a member still has partitions. Stop the unresponsive member, or wait for its "
                        + "timeout (max.poll.interval.ms in Kafka clients): "
                        + Excerpt.OfNames([
                            .. (await groups.DescribeAsync(group))
                                .Members.Where(member => member.Partitions?.Count > 0)
                                .Select(member => $"{member}"),
                        ])
                );
        }
    }
}
