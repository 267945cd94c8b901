using LogCluster.Admin.Positions;

namespace LogCluster.Admin.Operations;

/// <summary>Holds a group, so that its members read nothing, or releases it. A hold of a fan-out ends only with that fan-out.</summary>
public sealed class GroupHold(AdminClient admin, string group)
{
    /// <param name="isHeld">The state that the group is to have.</param>
    public async Task<HoldPlan> PlanAsync(bool isHeld)
    {
        if (isHeld)
            return new(
                isHeld,
                await admin.Holds.RequireHoldableAsync(group) is { ProtocolType: "" } ? [new PlanWarning.NeverHadMembers()] : []
            );
        await admin.Holds.RequireLogClusterAsync(group);
        await BacklogFanOut.RequireNoneAsync(admin, group);
        return new(isHeld, []);
    }

    /// <summary>Returns false if there was no hold to release.</summary>
    public async Task<bool> ApplyAsync(HoldPlan plan)
    {
        if (!plan.IsHeld)
            return await admin.Holds.ReleaseAsync(group);
        await admin.Holds.HoldAsync(group);
        return true;
    }
}

/// <summary>Whether a group is to be held or released.</summary>
public sealed record HoldPlan(bool IsHeld, IReadOnlyList<PlanWarning> Warnings);
