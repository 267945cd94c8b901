using LogCluster.Admin.Connections;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Positions;

/// <summary>
/// Determines initial offsets for uncommitted partitions before a group is paused. Without them, a resumed member applies
/// <c>auto.offset.reset</c>, which by default skips all records written during the pause.
/// </summary>
internal sealed class FirstCommits(AdminClient admin, string group)
{
    /// <summary>How long to wait for a new member's first commit: twice the default of auto.commit.interval.ms.</summary>
    private static readonly TimeSpan FirstCommitTimeMax = TimeSpan.FromSeconds(10);

    /// <summary>
    /// Finds the initial offsets to commit, using the log start for empty partitions. For other partitions only the member knows its
    /// position, so this throws <see cref="AdminException"/> unless the caller supplies it.
    /// </summary>
    /// <param name="positionIn">Returns the group's position in a nonempty topic without a commit; null if unknown.</param>
    public async Task<Dictionary<TopicPartition, long>> PlanAsync(Func<string, OffsetPosition?> positionIn)
    {
        using var notice = admin.Cluster.Waits.Begin(() => $"the first commits of {group}");
        for (var delay = new RetryDelay(admin.Cluster.Time, FirstCommitTimeMax); ; await delay.WaitAsync())
        {
            if (await FindUncommittedAsync() is not [_, ..] uncommitted)
                return [];
            var logs = await admin.Records.OpenAsync(uncommitted, isCommittedOnly: false);
            var offsets = uncommitted.Where(id => logs.Positions[id] == logs.Ends[id]).ToDictionary(id => id, id => logs.Ends[id]);
            foreach (
                var alike in uncommitted.Except(offsets.Keys).ToLookup(id => positionIn(id.Topic)).Where(alike => alike.Key is not null)
            )
            {
                foreach (var (id, offset) in await admin.Records.ResolveAsync(alike.Key!, [.. alike]))
                    offsets[id] = offset;
            }

            if (offsets.Count == uncommitted.Count)
                return offsets;
            if (delay.IsOver)
                throw new AdminException(
                    $"Group {group} has no commit for "
                        + $"{Excerpt.OfNames([.. uncommitted.Except(offsets.Keys).Select(id => $"{id}")])}, so it could skip records "
                        + "there when it resumes.",
                    AdminFault.PositionUnknown
                );
        }
    }

    private async Task<List<TopicPartition>> FindUncommittedAsync()
    {
        if (await admin.Groups.DescribeAsync(group) is not { IsActive: true, IsQueue: false } description)
            return [];
        var committed = await admin.Commits.FetchAsync(group);
        var assigned = description.Members.SelectMany(member => member.Partitions ?? []).ToList();
        // During a rebalance the members show fewer partitions than they read, or none.
        var topics = (assigned.Count > 0 ? assigned : [.. committed.Keys]).Select(id => id.Topic).Distinct(StringComparer.Ordinal);
        return [.. (await admin.Cluster.DescribeAsync(topics)).Topics.Values.SelectMany(topic => topic.Ids).Except(committed.Keys)];
    }
}
