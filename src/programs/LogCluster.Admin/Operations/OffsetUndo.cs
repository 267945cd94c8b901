using LogCluster.Admin.Connections;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Positions;

namespace LogCluster.Admin.Operations;

/// <summary>Reverts the last reset or deletion of a group's offsets. A second undo reverts the first.</summary>
public sealed class OffsetUndo(AdminClient admin, string group)
{
    /// <summary>Plans reverting the group's last offset reset or deletion.</summary>
    /// <param name="expectedTimeMs">The time of the change shown in a preview. Planning fails if the last change differs.</param>
    public async Task<UndoPlan> PlanAsync(long? expectedTimeMs, CancellationToken cancellation)
    {
        var change = await new OffsetHistory(admin, group, cancellation).FindUndoableAsync();
        if (expectedTimeMs is not null && change.TimeMs != expectedTimeMs)
            throw new AdminException("The offsets have changed since your preview.");
        var committed = await admin.Commits.FetchAsync(group);
        var plan = await OffsetPlan.OfAsync(
            admin,
            group,
            change.Moves.Select(move => OffsetMove.Between(committed, move.Partition, move.From))
        );
        var hasMoved =
            change.Moves.Zip(plan.Moves).Any(pair => pair.First.To != pair.Second.From)
            || committed.Values.Any(offset => offset.CommittedAtMs > change.TimeMs);
        PlanWarning[] moved = hasMoved ? [new PlanWarning.MovedSinceChange()] : [];
        return new(change, plan with { Warnings = [new PlanWarning.ChangeUndone(change), .. moved, .. plan.Warnings] });
    }

    /// <summary>Restores the former offsets with their metadata and leader epochs, and deletes those that did not exist.</summary>
    public async Task ApplyAsync(UndoPlan plan)
    {
        await plan.Offsets.RequireApplicableAsync(admin);
        var byExistence = plan.Change.Moves.ToLookup(move => move.From is not null);
        if (byExistence.Contains(false))
            await admin.Commits.DeleteAsync(group, [.. byExistence[false].Select(move => move.Partition)]);
        await admin.Commits.CommitAsync(
            group,
            byExistence[true]
                .DistinctBy(move => move.Partition)
                .ToDictionary(move => move.Partition, move => new GroupOffset(move.From!.Value, move.LeaderEpoch, move.Metadata)),
            plan.Change.IsQueue
        );
    }
}

/// <summary>The offset change to revert, and the plan that reverts it.</summary>
public sealed record UndoPlan(OffsetChange Change, OffsetPlan Offsets);
