using LogCluster.Admin.Connections;

namespace LogCluster.Admin.Operations;

/// <summary>
/// Moves a running group past the records that a trim deletes: pauses it, commits the new log start offsets, and resumes it. Otherwise
/// <c>auto.offset.reset=latest</c> would skip the remaining records too. Failures are recorded, because a trim must work on full disks.
/// </summary>
internal sealed class OvertakenGroup(AdminClient admin, string group)
{
    private bool _mustResume;

    /// <summary>One sentence for each failed step.</summary>
    public List<string> Problems { get; } = [];

    private string NotMoved => $"Group {group} may skip the remaining records; reset its offsets to the log start.";

    public Task PauseAsync() => TryAsync(NotMoved, async () =>
        {
            if (Problems.Count > 0 || await admin.Notes.FetchAsync(group) is { IsHeld: true })
                return;
            var hold = new GroupHold(admin, group);
            var plan = await hold.PlanAsync(isHeld: true);
            _mustResume = true;
            await hold.ApplyAsync(plan);
        });

    public Task MoveAsync(Dictionary<TopicPartition, long> starts) => TryAsync(NotMoved, async () =>
        {
            if (Problems.Count > 0)
                return;
            await admin.Holds.RequireChangeableAsync(group);
            var committed = await admin.Commits.FetchAsync(group, isStable: true);
            var behind = starts
                .Where(start => committed.TryGetValue(start.Key, out var known) && known.Offset < start.Value)
                .ToDictionary();
            if (behind.Count > 0)
                await admin.Commits.CommitAsync(group, behind);
        });

    public async Task ResumeAsync()
    {
        if (_mustResume)
            await TryAsync($"Group {group} may still be paused; resume it.", () => admin.Holds.ReleaseAsync(group));
        _mustResume = false;
    }

    private async Task TryAsync(string consequence, Func<Task> step)
    {
        try
        {
            await step();
        }
        catch (AdminException e)
        {
            Problems.Add($"{consequence} {e.Message}");
        }
    }
}
