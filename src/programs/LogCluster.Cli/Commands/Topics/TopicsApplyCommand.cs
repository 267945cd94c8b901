using System.CommandLine;
using System.Text.Json;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Topics;

/// <summary>
/// <c>logctl topics apply</c>: creates and updates topics to match a file. It never deletes topics that the file omits. With <c>--wait</c>,
/// it retries while a new cluster starts.
/// </summary>
internal static class TopicsApplyCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var file = new Argument<FileInfo>("file")
        {
            Description =
                $"JSON: {TopicsFile.Example}. "
                + "Only the name is required. An entry {\"group\": \"workers\", \"config\": {...}} configures a group.",
        };
        var wait = Parameter.WithValue<string?>("--wait", "DURATION", "How long to wait for brokers that are still starting (90s, 5m).");
        var execute = ExecuteOption.CreateForDeletions();
        return new LogctlCommand(
            "apply",
            "Create and update topics from a file. Topics are never deleted.",
            "logctl topics apply topics.json",
            "logctl topics apply topics.json --wait 2m"
        )
        {
            file,
            wait,
            execute,
        }.WithChange(common, async context =>
        {
            var wanted = TopicsFile.Read(context.Get(file));
            var delay = new RetryDelay(TimeProvider.System, context.Get(wait) is { } text ? WaitOption.Parse(text) : TimeSpan.Zero);
            var warnings = new List<PlanWarning>();
            foreach (var update in wanted.Select(topic => new TopicUpdate(context.Admin, topic)))
            {
                var deletions = await WaitOption.RetryAsync(delay, () => update.CheckAsync(!context.Get(execute)), IsTransient);
                warnings.AddRange(deletions.Where(warning => warning.DeletesData));
            }

            var applies = ExecuteOption.Applies(context, execute, warnings);
            using (var rows = context.Rows("topic", "action", "changes"))
            {
                foreach (var topic in wanted)
                {
                    var (isNew, plan) = await WaitOption.RetryAsync(delay, () => RunAsync(new(context.Admin, topic), applies), IsTransient);
                    var action = isNew ? "created" : "changed";
                    rows.Write(
                        topic.IsGroup ? $"group/{topic.Name}" : topic.Name,
                        !isNew && plan.Changes.Count == 0 ? "unchanged"
                            : applies ? action
                            : $"would be {action}",
                        plan.Changes.Select(change => $"{change.Subject}={change.After}").ToList()
                    );
                }
            }

            ExecuteOption.Conclude(context, execute, warnings);
        });
    }

    private static bool IsTransient(AdminException fault) => fault.Error == ErrorCode.InvalidReplicationFactor;

    private static async Task<(bool IsNew, ChangePlan Plan)> RunAsync(TopicUpdate update, bool applies)
    {
        var (isNew, plan) = await update.PlanAsync();
        if (applies)
            await plan.ApplyAsync();
        return (isNew, plan);
    }
}

/// <summary>The file of <c>topics apply</c>.</summary>
internal static class TopicsFile
{
    public const string Example = """[{"name": "orders", "partitions": 12, "replicas": 3, "config": {"retention.ms": "7d"}}]""";

    /// <summary>Reads the topics from a file. Throws <see cref="LogctlException"/> if the file is unreadable or invalid.</summary>
    public static List<WantedTopic> Read(FileInfo file) =>
        [
            .. JsonFile
                .ReadList($"{file}", FileJson.Default.ListTopicEntry, Example)
                .Select((entry, index) => Parse(entry, $"{file}, at $[{index}]")),
        ];

    private static WantedTopic Parse(TopicEntry entry, string place)
    {
        if ((entry.Name is null) == (entry.Group is null) || (entry.Name ?? entry.Group) is not { Length: > 0 } name)
            throw new LogctlException($"{place}: an entry requires either a name or a group.");
        if (entry is { Group: not null } and ({ Partitions: not null } or { Replicas: not null }))
            throw new LogctlException($"{place}: a group has no partitions or replicas.");
        var config = new SortedDictionary<string, string>(StringComparer.Ordinal);
        foreach (var (key, value) in entry.Config ?? [with(StringComparer.Ordinal)])
        {
            var text = value.ValueKind switch
            {
                JsonValueKind.String => value.GetString()!,
                JsonValueKind.Number or JsonValueKind.True or JsonValueKind.False => value.GetRawText(),
                _ => throw new LogctlException($"{place}: the setting {key} requires a string, a number or a Boolean."),
            };
            config[key] = Units.ParseSetting(key, text);
        }

        return new(name, entry.Partitions, entry.Replicas, config) { IsGroup = entry.Group is not null };
    }
}
