using System.CommandLine;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Nodes;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Nodes;

/// <summary><c>logctl cluster logdirs</c>: shows disk usage per log directory with its largest topics, or per topic or partition.</summary>
internal static class ClusterLogdirsCommand
{
    private const int LargestCount = 3;
    private const double FullPercent = 95;
    private const double AlmostFullPercent = 80;

    public static LogctlCommand Create(CommonOptions common)
    {
        var byTopic = new Option<bool>("--topics") { Description = "Show one row per topic in a directory, the largest first." };
        var byPartition = new Option<bool>("--partitions")
        {
            Description = "Show one row per partition in a directory, the largest first.",
        };
        return new LogctlCommand(
            "logdirs",
            "Show the disk usage of each broker's log directories.",
            "logctl cluster logdirs",
            "logctl cluster logdirs --topics",
            "logctl cluster logdirs --partitions -o csv"
        )
        {
            byTopic,
            byPartition,
        }.WithAction(common, async context =>
        {
            if (context.Get(byTopic) && context.Get(byPartition))
                throw new WrongCommandLineException("Use --topics or --partitions, not both.");
            var directories = await context.Admin.Directories.DescribeAsync();
            if (context.Get(byTopic) || context.Get(byPartition))
                ShowLogs(context, directories, context.Get(byPartition));
            else
                ShowDirectories(context, directories);
        });
    }

    private static void ShowDirectories(CommandContext context, IEnumerable<LogDirectoryInfo> directories)
    {
        using var rows = context.Rows(
            "broker",
            "directory",
            "state",
            "totalBytes|disk",
            "freeBytes|free",
            "usedPercent|used %",
            "logBytes|logs",
            "largest"
        );
        foreach (var directory in directories)
        {
            var tone = directory.UsedPercent switch
            {
                >= FullPercent => Tone.Bad,
                >= AlmostFullPercent => Tone.Warning,
                _ => Tone.Plain,
            };
            rows.Write(
                directory.Broker.Value,
                directory.Path,
                directory.HasFailed ? new Shown(directory.Error.Name(), Tone: Tone.Bad)
                    : directory.IsCordoned ? "cordoned"
                    : "ok",
                Shown.Bytes(directory.TotalBytes),
                Shown.Bytes(directory.FreeBytes),
                new Shown(directory.UsedPercent, Tone: tone),
                Shown.Bytes(directory.LogBytes),
                Topics(directory).Take(LargestCount).Select(topic => $"{topic.Name} {Units.Size(topic.Bytes)}").ToList()
            );
        }
    }

    private static void ShowLogs(CommandContext context, IEnumerable<LogDirectoryInfo> directories, bool byPartition)
    {
        using var rows = context.List(
            "No logs.",
            "broker",
            "directory",
            byPartition ? "partition" : "topic",
            "bytes|size",
            "percentOfLogs|% of logs"
        );
        foreach (var directory in directories)
        {
            var logs = byPartition
                ? directory.Logs.Select(log => (Name: log.Partition.ToString(), log.Bytes)).OrderByDescending(log => log.Bytes)
                : Topics(directory);
            foreach (var (name, bytes) in logs)
                rows.Write(
                    directory.Broker.Value,
                    directory.Path,
                    name,
                    Shown.Bytes(bytes),
                    directory.LogBytes == 0 ? 0 : Math.Round(100.0 * bytes / directory.LogBytes, 1)
                );
        }
    }

    private static IEnumerable<(string Name, long Bytes)> Topics(LogDirectoryInfo directory) =>
        directory
            .Logs.GroupBy(log => log.Partition.Topic, StringComparer.Ordinal)
            .Select(topic => (Name: topic.Key, Bytes: topic.Sum(log => log.Bytes)))
            .OrderByDescending(topic => topic.Bytes)
            .ThenBy(topic => topic.Name, StringComparer.Ordinal);
}
