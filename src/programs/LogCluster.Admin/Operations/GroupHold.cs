using LogCluster.Admin.Positions;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Operations;

/// <summary>Pauses or resumes a group's consumption. A group paused by a fan-out resumes only when that fan-out ends.</summary>
public sealed class GroupHold(AdminClient admin, string group)
{
    /// <summary>Plans pausing or resuming the group.</summary>
    /// <param name="isHeld">True to pause the group, false to resume it.</param>
    /// <param name="uncommitted">
    /// The position to commit in nonempty partitions without a committed offset. If null, such partitions prevent the pause.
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
