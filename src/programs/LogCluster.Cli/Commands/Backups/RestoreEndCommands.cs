using LogCluster.Admin.Amqp;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Protocol.Rpc;
using static LogCluster.Cli.Commands.Backups.BackupOptions;

namespace LogCluster.Cli.Commands.Backups;

/// <summary>
/// <c>logctl restore resume</c> and <c>logctl restore cancel</c>: resume retention on restored topics, or cancel a restore.
/// </summary>
internal static class RestoreEndCommands
{
    private static readonly string[] ExpiryKeys = ["cleanup.policy", "retention.ms", "retention.bytes"];

    public static LogctlCommand Release(CommonOptions common)
    {
        var (names, execute) = (Parameter.Words("topic", "Restored topics or queues. Default: all."), ExecuteOption.Create());
        var command = new LogctlCommand(
            "resume",
            "Resume retention, compaction and TTLs for restored topics.",
            "logctl restore resume",
            "logctl restore resume --execute"
        )
        {
            names,
            execute,
        };
        return command.WithChange(common, async context =>
        {
            var waiting = (await context.Admin.Backups.CallAsync(RpcCalls.DescribeBackup)).Status!.Unreleased;
            var topics = context.Get(names) is [] ? waiting : [];
            foreach (var name in context.Get(names).Distinct(StringComparer.Ordinal))
            {
                var topic = waiting.Contains(name) ? name : (await new ManagementClient(context.Cluster).FindStorageAsync(name))?.Topic;
                topics.Add(
                    topic is not null && waiting.Contains(topic) ? topic : throw new LogctlException($"Retention is not paused for {name}.")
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
                await context.Admin.Backups.CallAsync(RpcCalls.ResumeRestoredTopics, new() { Topics = topics });
            using (
                var rows = context.List(
                    "No restored topic has paused retention.",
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
                        context.Get(execute) ? new Shown("released", "resumed") : new("would be released", "would be resumed"),
                    ]);
            }

            if (topics.Count == 0 || context.Get(execute))
                return;
            Say(context, "Records beyond these limits, and messages whose TTL has expired, are then deleted immediately.");
            ExecuteOption.Remind(context, execute);
        });
    }

    public static LogctlCommand Cancel(CommonOptions common)
    {
        var execute = ExecuteOption.Create();
        return new LogctlCommand("cancel", "Cancel a restore, and delete the partially restored topics.", "logctl restore cancel --execute")
        {
            execute,
        }.WithChange(common, async context =>
        {
            var topics = (await context.Admin.Backups.CallAsync(RpcCalls.DescribeBackup)).Status!.Incomplete;
            var status = context.Get(execute) ? (await context.Admin.Backups.CallAsync(RpcCalls.CancelRestore)).Status : null;
            using (var rows = context.List("No topic is partially restored.", "topic", "action"))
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
