using LogCluster.Admin.Amqp;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Protocol;
using static LogCluster.Cli.Commands.Backups.BackupOptions;

namespace LogCluster.Cli.Commands.Backups;

/// <summary>The two ends of a restore: <c>logctl restore resume</c> and <c>logctl restore cancel</c>.</summary>
internal static class RestoreEndCommands
{
    private static readonly string[] ExpiryKeys = ["cleanup.policy", "retention.ms", "retention.bytes"];

    public static LogctlCommand Release(CommonOptions common)
    {
        var (names, execute) = (Parameter.Words("topic", "Restored topics or queues. Default: all."), ExecuteOption.Create());
        var command = new LogctlCommand(
            "resume",
            "Lets retention, compaction and times to live work on restored topics again.",
            "logctl restore resume",
            "logctl restore resume --execute"
        )
        {
            names,
            execute,
        };
        command.FormerName = "release";
        return command.WithChange(common, async context =>
        {
            var waiting = (await context.Admin.Backups.CallAsync(BackupAction.Describe)).Status!.Unreleased;
            var topics = context.Get(names) is [] ? waiting : [];
            foreach (var name in context.Get(names).Distinct(StringComparer.Ordinal))
            {
                var topic = waiting.Contains(name) ? name : (await new ManagementClient(context.Cluster).FindStorageAsync(name))?.Topic;
                topics.Add(
                    topic is not null && waiting.Contains(topic) ? topic : throw new LogctlException($"{name} does not wait for a release.")
                );
            }

            var settings = new List<ILookup<string, string>>();
            foreach (var key in ExpiryKeys)
                settings.Add(
                    (await context.Admin.Configs.ReadTopicsAsync(topics, key)).ToLookup(
                        one => one.Topic,
                        one => one.Value == "-1" ? "unlimited" : Units.ShowSetting(key, one.Value) ?? one.Value,
                        StringComparer.Ordinal
                    )
                );
            if (context.Get(execute))
                await context.Admin.Backups.CallAsync(BackupAction.Release, new() { Topics = topics });
            using (
                var rows = context.List(
                    "No restored topic waits for a release.",
                    "topic",
                    "policy",
                    "retention",
                    "retentionBytes",
                    "action"
                )
            )
            {
                foreach (var topic in topics)
                    rows.Write([
                        topic,
                        .. settings.Select(values => values[topic].FirstOrDefault()),
                        context.Get(execute) ? "released" : "would be released",
                    ]);
            }

            if (topics.Count == 0 || context.Get(execute))
                return;
            Say(context, "Records beyond these limits, and messages beyond their time to live, then go at once.");
            ExecuteOption.Remind(context, execute);
        });
    }

    public static LogctlCommand Cancel(CommonOptions common)
    {
        var execute = ExecuteOption.Create();
        return new LogctlCommand(
            "cancel",
            "Ends a restore, and deletes the topics that it has not completed.",
            "logctl restore cancel --execute"
        )
        {
            execute,
        }.WithChange(common, async context =>
        {
            var topics = (await context.Admin.Backups.CallAsync(BackupAction.Describe)).Status!.Incomplete;
            var status = context.Get(execute) ? (await context.Admin.Backups.CallAsync(BackupAction.CancelRestore)).Status : null;
            using (var rows = context.List("No topic is half restored.", "topic", "action"))
                topics.ForEach(topic =>
                    rows.Write(
                        topic,
                        status is null ? "would be deleted"
                            : status.Unreleased.Contains(topic) ? "was completed meanwhile"
                            : "deleted"
                    )
                );
            if (topics.Count > 0)
                ExecuteOption.Remind(context, execute);
        });
    }
}
