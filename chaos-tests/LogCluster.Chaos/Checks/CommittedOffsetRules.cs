using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Checks;

/// <summary>The committed offsets of groups.</summary>
internal static class CommittedOffsetRules
{
    /// <summary>
    /// After a commit succeeded, the coordinator returns no lower offset, and no member starts from a lower one. The only excuse is a
    /// commit of this lower offset that may have taken effect later: clients retry refused commits after later ones. A fenced
    /// source accepts commits after the final sync point, so the outcome of a commit during a switchover is unknown.
    /// </summary>
    public static IEnumerable<string> Setbacks(History history)
    {
        var switchovers = history.Of<SwitchedOver>().ToList();
        var commits = history
            .Of<OffsetCommit>()
            .Where(commit => commit.Outcome != Outcome.Failed)
            .Select(commit =>
                switchovers.Exists(switchover => commit.EndMs >= switchover.StartMs && commit.StartMs <= switchover.EndMs)
                    ? commit with
                    {
                        Outcome = Outcome.Unknown,
                    }
                    : commit
            )
            .ToLookup(commit => (commit.Group, commit.Partition));
        var seen = history
            .Of<CommittedOffset>()
            .Select(committed =>
                (committed.Group, committed.Partition, committed.Offset, committed.StartMs, What: "the coordinator returned")
            )
            .Concat(
                history
                    .Of<RecordRead>()
                    .Where(read => read.AssignedMs is not null)
                    .Select(read =>
                        (
                            Group: read.Group!,
                            read.Partition,
                            read.Offset,
                            StartMs: read.AssignedMs!.Value,
                            What: $"{read.Client} started at"
                        )
                    )
            );
        foreach (var (group, partition, offset, startMs, what) in seen)
        {
            var own = commits[(group, partition)];
            var latestMs = own.Where(commit => commit.Offset == offset).Select(EffectMs).DefaultIfEmpty(long.MinValue).Max();
            var higher = own.FirstOrDefault(commit =>
                commit.Offset > offset && commit.Outcome == Outcome.Ok && commit.EndMs < startMs && commit.StartMs > latestMs
            );
            if (higher is not null)
                yield return $"{what} offset {offset} of {partition} for group {group}, "
                    + $"{startMs - higher.EndMs} ms after offset {higher.Offset} was committed";
        }
    }

    /// <summary>The latest time at which the commit may have taken effect.</summary>
    private static long EffectMs(OffsetCommit commit) => commit.Outcome == Outcome.Ok ? commit.EndMs : long.MaxValue;
}
