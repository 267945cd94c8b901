using LogCluster.Admin.Connections;
using LogCluster.Admin.Groups;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Admin.DeadLetters;

/// <summary>
/// Remembers which dead letters of a topic were sent back. It lives in the metadata of a group's offsets, so any cluster can hold it, and
/// it expires with them (<c>offsets.retention.minutes</c>). Not thread-safe.
/// </summary>
internal sealed class RedriveLedger(Dictionary<TopicPartition, List<RedriveRun>> runs)
{
    public IEnumerable<RedriveRun> Interrupted => runs.Values.SelectMany(list => list).Where(run => run.SendingSinceMs is not null);

    public static string GroupOf(string topic) => GroupSample.RedrivePrefix + topic;

    public static async Task<RedriveLedger> ReadAsync(AdminClient admin, string topic)
    {
        var offsets = await admin.Commits.FetchAsync(GroupOf(topic));
        return new(offsets.ToDictionary(entry => entry.Key, entry => RedriveRuns.Decode(entry.Value.Metadata)));
    }

    /// <summary>Reads the ledger for display, tolerating a missing group permission or an offline group.</summary>
    public static async Task<RedriveLedger> ReadForDisplayAsync(AdminClient admin, string topic)
    {
        if (!await admin.Cluster.Coordinators.IsOfflineAsync(GroupOf(topic)))
            return await ReadAsync(admin, topic).IfAllowedAsync() ?? new([]);
        admin.Cluster.Gaps.AddOffline(new(OfflineKind.Redrives, topic));
        return new([]);
    }

    public bool Covers(DeadLetter letter) => runs.GetValueOrDefault(letter.Record.Partition, []).Exists(run => run.Covers(letter));

    /// <summary>Drops the parts of runs whose letters the log no longer has.</summary>
    public void ForgetBelow(TopicPartition partition, long logStartOffset) =>
        runs[partition] = [
            .. runs.GetValueOrDefault(partition, [])
                .Where(run => run.AttemptedEnd > logStartOffset)
                .Select(run => run with { From = Math.Max(run.From, logStartOffset) }),
        ];

    /// <summary>Whether the runs of a partition are so scattered that no more should be added.</summary>
    public bool IsCrowded(TopicPartition partition) =>
        RedriveRuns.Encode(runs.GetValueOrDefault(partition, [])).Length > RedriveRuns.CrowdedLength;

    /// <summary>Notes a chunk before it is sent, and returns the offset to commit.</summary>
    public GroupOffset Begin(TopicPartition partition, RedriveRun run)
    {
        var list = runs[partition] = runs.GetValueOrDefault(partition, []);
        // A chunk that fails again and again stays one entry.
        if (
            list.Find(old =>
                old.SendingSinceMs is not null && (old.Filter, old.From, old.SentEnd) == (run.Filter, run.From, run.SentEnd)
            ) is
            { } same
        )
        {
            list.Remove(same);
            run = same with
            {
                AttemptedEnd = Math.Max(same.AttemptedEnd, run.AttemptedEnd),
                Targets = [.. same.Targets!.Union(run.Targets!, StringComparer.Ordinal)],
            };
        }

        list.Add(run);
        return new(run.SentEnd, -1, RedriveRuns.Encode(list));
    }

    /// <summary>Adds a run that is sent, drops those that it makes redundant, and returns the offset to commit.</summary>
    /// <param name="refused">The ascending offsets within the run whose letters stay open.</param>
    public GroupOffset Complete(TopicPartition partition, RedriveRun run, IEnumerable<long> refused)
    {
        var list = runs[partition];
        list.RemoveAll(old =>
            (run.Filter == old.Filter || run.Filter == new DeadLetterFilter()) && run.From <= old.From && old.AttemptedEnd <= run.SentEnd
        );
        var first = run.From;
        foreach (var end in refused.Append(run.SentEnd))
        {
            if (first < end)
                Join(list, run with { From = first, SentEnd = end, AttemptedEnd = end });
            first = end + 1;
        }

        return new(run.SentEnd, -1, RedriveRuns.Encode(list));
    }

    /// <summary>Adds a run, and merges it with adjacent or overlapping runs of the same kind.</summary>
    private static void Join(List<RedriveRun> list, RedriveRun run)
    {
        var joined = list.FindAll(old =>
            old.SendingSinceMs is null
            && (old.Filter, old.Epoch) == (run.Filter, run.Epoch)
            && old.From <= run.SentEnd
            && run.From <= old.SentEnd
        );
        list.RemoveAll(joined.Contains);
        joined.Add(run);
        var end = joined.Max(one => one.SentEnd);
        list.Add(run with { From = joined.Min(one => one.From), SentEnd = end, AttemptedEnd = end });
    }
}

/// <summary>The dead letters that match the filter were sent back, from one offset to below another.</summary>
/// <param name="AttemptedEnd">Those from <paramref name="SentEnd"/> to below this offset may or may not have arrived.</param>
/// <param name="SendingSinceMs">When those were sent; null if there are none.</param>
/// <param name="Targets">Where they were sent.</param>
/// <param name="Epoch">The leader epoch of its last letter. A letter of a later one has got its offset after a truncation.</param>
internal sealed record RedriveRun(
    DeadLetterFilter Filter,
    long From,
    long SentEnd,
    long AttemptedEnd,
    long? SendingSinceMs = null,
    List<string>? Targets = null,
    int? Epoch = null
)
{
    public bool Covers(DeadLetter letter) =>
        From <= letter.Record.Offset
        && letter.Record.Offset < SentEnd
        && letter.Record.LeaderEpoch <= (Epoch ?? int.MaxValue)
        && Filter.Matches(letter);
}
