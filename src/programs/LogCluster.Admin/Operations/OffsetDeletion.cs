using LogCluster.Admin.Connections;
using LogCluster.Admin.Positions;

namespace LogCluster.Admin.Operations;

/// <summary>Deletes some of the committed offsets of a group.</summary>
public sealed class OffsetDeletion(AdminClient admin, string group)
{
    public async Task<OffsetPlan> PlanAsync(Func<TopicPartition, bool> isSelected)
    {
        await admin.Groups.DescribeAsync(group);
        var committed = await admin.Commits.FetchAsync(group);
        return committed.Keys.Any(isSelected)
            ? await OffsetPlan.OfAsync(
                admin,
                group,
                committed.Keys.Where(isSelected).Select(id => OffsetMove.Between(committed, id, to: null))
            )
            : throw new AdminException($"Group {group} has no committed offsets for these topics.");
    }

    public async Task ApplyAsync(OffsetPlan plan)
    {
        await plan.RequireApplicableAsync(admin);
        await admin.Commits.DeleteAsync(group, [.. plan.Moves.Select(move => move.Partition)]);
    }
}
