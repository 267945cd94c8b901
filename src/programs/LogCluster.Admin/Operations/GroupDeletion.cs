using LogCluster.Admin.Connections;
using LogCluster.Admin.Positions;

namespace LogCluster.Admin.Operations;

/// <summary>
/// Deletes a consumer group with its committed offsets. Throws <see cref="AdminException"/> for a group with members, and for a share
/// group, which <see cref="QueueDeletion"/> deletes.
/// </summary>
public sealed class GroupDeletion(AdminClient admin, string group)
{
    /// <summary>Whether to also delete a share group, although it may belong to a queue.</summary>
    public bool AcceptsQueues { get; init; }

    /// <summary>Returns the offsets that the deletion removes.</summary>
    public async Task<List<OffsetMove>> PlanAsync()
    {
        await RequireDeletableAsync();
        var committed = await admin.Commits.FetchAsync(group);
        return [.. committed.Keys.Select(id => OffsetMove.Between(committed, id, to: null))];
    }

    public async Task ApplyAsync()
    {
        await RequireDeletableAsync();
        await admin.Groups.DeleteAsync(group);
    }

    private async Task RequireDeletableAsync()
    {
        var description = await admin.Groups.DescribeAsync(group);
        if (description.IsQueue && !AcceptsQueues)
            throw new AdminException($"Group {group} belongs to a queue. Delete the queue instead.");
        description.RequireInactive();
    }
}
