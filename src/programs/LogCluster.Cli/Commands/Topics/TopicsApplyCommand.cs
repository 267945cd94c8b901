using System.CommandLine;
using System.Text.Json;
using LogCluster.Admin;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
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
                "JSON: [{\"name\": \"orders\", \"partitions\": 12, \"replicas\": 3, \"config\": {\"retention.ms\": \"7d\"}}]. "
                + "Only the name is required. An entry {\"group\": \"workers\", \"config\": {...}} configures a group.",
        };
        var wait = Parameter.WithValue<string?>("--wait", "DURATION", "How long to wait for brokers that are still starting (90s, 5m).");
        return new LogctlCommand(
            "apply",
            "Create and update topics from a file. Topics are never deleted.",
            "logctl topics apply topics.json",
            "logctl topics apply topics.json --wait 2m"
        )
        {
            file,
            wait,
        }.WithChange(common, async context =>
        {
            var wanted = WantedTopic.Read(context.Get(file));
            var delay = new RetryDelay(TimeProvider.System, context.Get(wait) is { } text ? WaitOption.Parse(text) : TimeSpan.Zero);
            using var rows = context.Rows("topic", "action", "changes");
            foreach (var topic in wanted)
            {
                var (action, changes) = await WaitOption.RetryAsync(
                    delay,
                    () => ApplyAsync(context.Admin, topic, context.IsDryRun),
                    fault => fault is AdminException { Error: ErrorCode.InvalidReplicationFactor }
                );
                rows.Write(
                    topic.IsGroup ? $"group/{topic.Name}" : topic.Name,
                    context.IsDryRun && action != "unchanged" ? $"would be {action}" : action,
                    changes
                );
            }
        });
    }

    private static async Task<(string Action, List<string> Changes)> ApplyAsync(AdminClient admin, WantedTopic topic, bool isDryRun)
    {
        if (topic.IsGroup)
            return OutcomeOf(await ConfigureAsync(admin, ResourceName.Group(topic.Name), topic.Config, isDryRun));
        if ((await admin.Cluster.DescribeAsync([topic.Name])).Topics.TryGetValue(topic.Name, out var found))
            return OutcomeOf(await ChangeAsync(admin, topic, found, isDryRun));

        if (TopicKinds.SuggestedBy(topic.Name) == TopicKind.RocketMqDelay)
            throw new LogctlException($"The cluster creates {topic.Name} for RocketMQ clients on first use. Remove it from the file.");
        await admin.Topics.CreateAsync(topic.Name, topic.Partitions, topic.Replicas, topic.Config, isDryRun);
        return ("created", []);

        static (string, List<string>) OutcomeOf(List<string> changes) => (changes.Count > 0 ? "changed" : "unchanged", changes);
    }

    /// <summary>Returns a topic's replication factor, excluding replicas temporarily added by a reassignment.</summary>
    private static async Task<int> CountReplicasAsync(AdminClient admin, WantedTopic topic, TopicInfo found)
    {
        var count = found.Partitions.Min(partition => partition.Replicas.Count);
        return topic.Replicas is null || topic.Replicas == count ? count : await admin.Reassignments.ReplicationFactorOfAsync(found);
    }

    /// <summary>
    /// Updates an existing topic, and returns the changes. Throws before changing anything if the desired state is unreachable.
    /// </summary>
    private static async Task<List<string>> ChangeAsync(AdminClient admin, WantedTopic topic, TopicInfo found, bool isDryRun)
    {
        var replicas = await CountReplicasAsync(admin, topic, found);
        if (topic.Partitions < found.Partitions.Count)
            throw new LogctlException(
                $"Topic {topic.Name} has {found.Partitions.Count} partitions. It cannot have fewer without losing records."
            );
        if (topic.Replicas is { } factor && factor != replicas)
            throw new LogctlException(
                $"Topic {topic.Name} has {Plural.Of(replicas, "replica")} of each partition, but the file specifies replication "
                    + $"factor {factor}. Run: logctl topics alter {topic.Name} --replication-factor {factor}"
            );
        var changes = new List<string>();

        if (topic.Partitions is { } count && count > found.Partitions.Count)
        {
            await admin.Topics.AddPartitionsAsync(topic.Name, count, assignment: null, isDryRun);
            changes.Add($"partitions={count}");
        }

        return [.. changes, .. await ConfigureAsync(admin, ResourceName.Topic(topic.Name), topic.Config, isDryRun)];
    }

    private static async Task<List<string>> ConfigureAsync(
        AdminClient admin,
        ResourceName resource,
        SortedDictionary<string, string> wanted,
        bool isDryRun
    )
    {
        var settings = new List<ConfigChange>();
        foreach (var (key, value) in wanted)
        {
            if (await admin.Configs.ReadAsync(resource, key) != value)
                settings.Add(new ConfigChange(key, ConfigChange.SetOperation, value));
        }

        if (settings.Count > 0)
            await admin.Configs.ApplyAsync(resource, settings, isDryRun);
        return settings.ConvertAll(setting => $"{setting.Name}={setting.Value}");
    }
}

/// <summary>The desired state of a topic in a <c>topics apply</c> file. Null values select the cluster defaults.</summary>
internal sealed record WantedTopic(string Name, int? Partitions, short? Replicas, SortedDictionary<string, string> Config)
{
    /// <summary>Whether the entry configures a group instead of a topic.</summary>
    public bool IsGroup { get; private init; }

    /// <summary>Reads the topics from a file. Throws <see cref="LogctlException"/> if the file is unreadable or invalid.</summary>
    public static IReadOnlyList<WantedTopic> Read(FileInfo file)
    {
        try
        {
            using var content = JsonDocument.Parse(TextFile.Read(file.FullName));
            return [.. content.RootElement.EnumerateArray().Select(Parse)];
        }
        catch (IOException e)
        {
            throw new LogctlException($"Cannot read {file}: {e.Message}");
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException or FormatException)
        {
            throw new LogctlException($"{file} is not a valid topics file: {e.Message}");
        }
    }

    private static WantedTopic Parse(JsonElement topic)
    {
        var config = new SortedDictionary<string, string>(StringComparer.Ordinal);
        var (name, partitions, replicas) = ("", (int?)null, (short?)null);
        foreach (var field in topic.EnumerateObject())
        {
            switch (field.Name)
            {
                case "name" or "group":
                    name = field.Value.GetString();
                    break;
                case "partitions":
                    partitions = field.Value.GetInt32();
                    break;
                case "replicas":
                    replicas = field.Value.GetInt16();
                    break;
                case "config":
                    foreach (var setting in field.Value.EnumerateObject())
                        config[setting.Name] = Units.ParseSetting(setting.Name, setting.Value.ToString());
                    break;
                default:
                    throw new FormatException($"a topic has a name, partitions, replicas and a config, but no {field.Name}.");
            }
        }

        return string.IsNullOrEmpty(name)
            ? throw new FormatException("a topic has no name.")
            : new WantedTopic(name, partitions, replicas, config) { IsGroup = topic.TryGetProperty("group", out _) };
    }
}
