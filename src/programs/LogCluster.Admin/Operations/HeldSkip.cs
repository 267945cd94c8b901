using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Operations;

/// <summary>Runs a <see cref="RecordSkip"/> on an active group: pauses the group, skips the record, and resumes the group.</summary>
public sealed class HeldSkip(AdminClient admin, string group, TopicPartition partition, string? deadLetterTopic)
{
    private readonly RecordSkip _skip = new(admin, group);
    private readonly GroupHold _hold = new(admin, group);

    /// <summary>Plans the skip, and a pause if the group is running.</summary>
    /// <param name="offset">The record offset shown in a preview; null to let <c>RecordSkip</c> select it.</param>
    public async Task<HeldSkipPlan> PlanAsync(long? offset, CancellationToken cancellation)
    {
        var skip = await _skip.PlanAsync(partition, offset, deadLetterTopic, cancellation);
        var running = new PlanWarning.GroupRunning(group, CanBeHeld: true);
        if (!skip.Offsets.Warnings.Contains(running))
            return new(skip, Hold: null, skip.Offsets.Warnings);
        // A member that fails at its first record never commits. From the start of a log it misses nothing.
        var hold = await _hold.PlanAsync(isHeld: true, uncommitted: new OffsetPosition.Earliest());
        if (hold.FirstCommits.ContainsKey(partition))
            hold.FirstCommits[partition] = skip.Record.Offset;
        PlanWarning paused = skip.IsOfQueue
            ? new PlanWarning.ConsumersPaused()
            : new PlanWarning.GroupPaused([.. hold.FirstCommits.Keys.Where(id => id != partition).Order()]);
        return new(skip, hold, [.. skip.Offsets.Warnings.Where(warning => warning != running), paused]);
    }

    /// <summary>
    /// Skips the record, pausing the group if planned. If a member hangs, this fails and leaves the group paused; retry once that member is
    /// gone.
    /// </summary>
    public async Task ApplyAsync(HeldSkipPlan plan)
    {
        if (plan.Hold is null)
        {
            await _skip.ApplyAsync(plan.Skip);
            return;
        }

        await _hold.ApplyAsync(plan.Hold);
        try
        {
            // Members commit when they revoke their partitions.
            await _skip.ApplyAsync(await _skip.PlanAsync(partition, plan.Skip.Record.Offset, deadLetterTopic, CancellationToken.None));
        }
        finally
        {
            await _hold.ApplyAsync(await _hold.PlanAsync(isHeld: false));
        }
    }
}

/// <summary>A planned record skip. <c>Hold</c> is the required pause, or null if the group is already stopped or paused.</summary>
public sealed record HeldSkipPlan(SkipPlan Skip, HoldPlan? Hold, IReadOnlyList<PlanWarning> Warnings);
