using System.Text.Json;
using System.Text.Json.Serialization;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Groups;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Admin.DeadLetters;

/// <summary>
/// Remembers which dead letters of a topic were sent back. It lives in the metadata of a group's offsets, so any cluster can hold it, and
/// it expires with them (<c>offsets.retention.minutes</c>). Not thread-safe.
/// </summary>
internal sealed partial class RedriveLedger(Dictionary<TopicPartition, List<RedriveRun>> runs)
{
    public IEnumerable<RedriveRun> Interrupted => runs.Values.SelectMany(list => list).Where(run => run.SendingSinceMs is not null);

    public static string GroupOf(string topic) => GroupSample.RedrivePrefix + topic;

    public static async Task<RedriveLedger> ReadAsync(AdminClient admin, string topic)
    {
        var offsets = await admin.Commits.FetchAsync(GroupOf(topic));
        return new(
            offsets.ToDictionary(
                entry => entry.Key,
                entry => entry.Value.Metadata is ['[', ..] json ? JsonSerializer.Deserialize(json, Json.Default.ListRedriveRun)! : []
            )
        );
    }

    /// <summary>A user may look at dead letters without a permission for the group.</summary>
    public static async Task<RedriveLedger> ReadIfAllowedAsync(AdminClient admin, string topic) =>
        await ReadAsync(admin, topic).IfAllowedAsync() ?? new([]);

    public bool Covers(DeadLetter letter) =>
        runs.GetValueOrDefault(letter.Record.Partition, [])
            .Exists(run => run.From <= letter.Record.Offset && letter.Record.Offset < run.SentEnd && run.Filter.Matches(letter));

    /// <summary>Adds a run, drops those that it makes redundant, and returns the offset to commit.</summary>
    public GroupOffset Add(TopicPartition partition, RedriveRun run, long logStartOffset)
    {
        var list = runs[partition] = runs.GetValueOrDefault(partition, []);
        // A chunk that fails again and again stays one entry.
        if (
            run.SendingSinceMs is not null
            && list.Find(old =>
                old.SendingSinceMs is not null && (old.Filter, old.From, old.SentEnd) == (run.Filter, run.From, run.SentEnd)
            )
                is { } same
        )
        {
            list.Remove(same);
            run = same with
            {
                AttemptedEnd = Math.Max(same.AttemptedEnd, run.AttemptedEnd),
                Targets = [.. same.Targets!.Union(run.Targets!, StringComparer.Ordinal)],
            };
        }

        list.RemoveAll(old =>
            old.AttemptedEnd <= logStartOffset
            || (
                (run.Filter == old.Filter || run.Filter == new DeadLetterFilter())
                && run.From <= Math.Max(old.From, logStartOffset)
                && old.AttemptedEnd <= run.SentEnd
            )
        );
        list.Add(run);
        return new(run.SentEnd, -1, JsonSerializer.Serialize(list, Json.Default.ListRedriveRun));
    }

    [JsonSerializable(typeof(List<RedriveRun>))]
    [JsonSourceGenerationOptions(DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
    private sealed partial class Json : JsonSerializerContext;
}

/// <summary>The dead letters that match the filter were sent back, from one offset to below another.</summary>
/// <param name="AttemptedEnd">Those from <paramref name="SentEnd"/> to below this offset may or may not have arrived.</param>
/// <param name="SendingSinceMs">When those were sent; null if there are none.</param>
/// <param name="Targets">Where they were sent.</param>
internal sealed record RedriveRun(
    DeadLetterFilter Filter,
    long From,
    long SentEnd,
    long AttemptedEnd,
    long? SendingSinceMs = null,
    List<string>? Targets = null
);
