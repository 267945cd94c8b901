using LogCluster.Admin.Positions;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Operations;

/// <summary>Pauses a group, so that its members read nothing, or resumes it. A pause of a fan-out ends only with that fan-out.</summary>
public sealed class GroupHold(AdminClient admin, string group)
{
    /// <summary>Plans pausing or resuming the group.</summary>
    /// <param name="isHeld">The state that the group is to have.</param>
    /// <param name="uncommitted">
    /// Where the group is in partitions that have records and no commit. Without it such a pause is refused.
    /// </param>
    public async Task<HoldPlan> PlanAsync(bool isHeld, OffsetPosition? uncommitted = null)
    {
        if (isHeld)
        {
            var neverHadMembers = await admin.Holds.RequireHoldableAsync(group) is { ProtocolType: "" };
            return new(isHeld, neverHadMembers ? [new PlanWarning.NeverHadMembers()] : [])
            {
                FirstCommits = await new FirstCommits(admin, group).PlanAsync(_ => uncommitted),
            };
        }

        await admin.Holds.RequireLogClusterAsync(group);
        await BacklogFanOut.RequireNoneAsync(admin, group);
        return new(isHeld, []);
    }

    /// <summary>Pauses or resumes the group. Returns false when resuming a group that was not paused.</summary>
    public async Task<bool> ApplyAsync(HoldPlan plan)
    {
        if (!plan.IsHeld)
            return await admin.Holds.ReleaseAsync(group);
        await admin.Commits.FillGapsAsync(group, plan.FirstCommits);
        await admin.Holds.HoldAsync(group);
        return true;
    }
}

/// <summary>Whether a group is to be paused or resumed.</summary>
public sealed record HoldPlan(bool IsHeld, IReadOnlyList<PlanWarning> Warnings)
{
    /// <summary>The offsets for partitions without a commit.</summary>
    internal Dictionary<TopicPartition, long> FirstCommits { get; init; } = [];
}
