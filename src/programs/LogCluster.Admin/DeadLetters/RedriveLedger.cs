using LogCluster.Admin.Connections;
using LogCluster.Admin.Groups;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Admin.DeadLetters;

/// <summary>
/// Tracks which dead letters of a topic have been redriven. The ledger is stored in a group's offset metadata, which any cluster supports,
/// and expires with them. Not thread-safe.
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

    /// <summary>Returns the offset from which no dead letter of a partition has been redriven.</summary>
    public long EndOffsetOf(TopicPartition partition) => runs.GetValueOrDefault(partition, []).Max(run => (long?)run.SentEnd) ?? 0;

    /// <summary>Removes the tracked offset ranges below a partition's log start offset.</summary>
    public void ForgetBelow(TopicPartition partition, long logStartOffset) =>
        runs[partition] = [
            .. runs.GetValueOrDefault(partition, [])
                .Where(run => run.AttemptedEnd > logStartOffset)
                .Select(run => run with { From = Math.Max(run.From, logStartOffset) }),
        ];

    /// <summary>Returns whether a partition's ledger entries are close to the offset metadata size limit.</summary>
    public bool IsCrowded(TopicPartition partition) =>
        RedriveRuns.Encode(runs.GetValueOrDefault(partition, [])).Length > RedriveRuns.CrowdedLength;

    /// <summary>Records that a chunk of dead letters is about to be sent. Returns the offset and metadata to commit.</summary>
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

    /// <summary>Records an offset range as redriven, removes redundant entries, and returns the offset and metadata to commit.</summary>
    /// <param name="refused">The offsets of the rejected dead letters in the range, ascending. They remain pending.</param>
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

/// <summary>A ledger entry: an offset range whose dead letters were redriven if they match the filter. End offsets are exclusive.</summary>
/// <param name="AttemptedEnd">The end of the unconfirmed range, which starts at <paramref name="SentEnd"/>.</param>
/// <param name="SendingSinceMs">When the unconfirmed dead letters were sent; null if there are none.</param>
/// <param name="Targets">The topics to which they were sent.</param>
/// <param name="Epoch">The leader epoch of the last dead letter. A later epoch means that an offset was reused after truncation.</param>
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
