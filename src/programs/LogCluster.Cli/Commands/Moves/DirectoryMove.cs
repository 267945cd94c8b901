using System.CommandLine;
using System.Globalization;
using LogCluster.Admin.Connections;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Moves;

/// <summary><c>logctl partitions move --log-dir</c>: moves replicas of one broker to another of its log directories (KIP-113).</summary>
internal static class DirectoryMove
{
    public static Option<string?> CreateOption() =>
        Parameter.WithValue<string?>(
            "--log-dir",
            "ID:PATH",
            "Move a broker's replicas to another of its log directories. During the move, cluster logdirs lists them in both."
        );

    public static async Task<int> RunAsync(
        CommandContext context,
        string place,
        Option<bool> execute,
        IReadOnlyCollection<TopicPartition> partitions
    )
    {
        var (broker, path) = Parse(place);
        var directories = (await context.Admin.Directories.DescribeAsync()).Where(directory => directory.Broker == broker).ToList();
        if (directories.Count == 0)
            throw new LogctlException($"Broker {broker} does not respond, or is not part of the cluster.");
        if (directories.TrueForAll(directory => directory.Path != path))
            throw new LogctlException(
                $"Broker {broker} has no log directory {path}. It has {string.Join(", ", directories.Select(directory => directory.Path))}."
            );
        var present = directories.SelectMany(directory => directory.Logs).Select(log => log.Partition).ToHashSet();
        var replicas = partitions.Where(present.Contains).ToList();
        if (replicas.Count == 0)
            throw new LogctlException($"Broker {broker} has no replica of {string.Join(", ", partitions)}.");
        var results = context.Get(execute) ? await context.Admin.Directories.MoveAsync(broker, path, replicas) : [];
        var exitCode = ExitCode.Done;
        using (var rows = context.Rows("topic", "partition", "broker", "directory", "newDirectory", "action"))
        {
            foreach (var partition in replicas)
            {
                var error = results.GetValueOrDefault(partition);
                if (error != ErrorCode.None)
                    exitCode = ExitCode.Failed;
                var current = directories.Find(directory => directory.Logs.Any(log => log.Partition == partition && !log.IsFuture))?.Path;
                rows.Write(
                    partition.Topic,
                    partition.Partition,
                    broker.Value,
                    current,
                    path,
                    error == ErrorCode.None ? ExecuteOption.Action(context, execute, "move") : new Shown(error.Describe(), Tone: Tone.Bad)
                );
            }
        }

        ExecuteOption.Remind(context, execute);
        return exitCode;
    }

    private static (NodeId Broker, string Path) Parse(string place) =>
        place.Split(':', 2) is [var id, { Length: > 0 } path]
        && int.TryParse(id, NumberStyles.None, CultureInfo.InvariantCulture, out var broker)
            ? (new NodeId(broker), Path.TrimEndingDirectorySeparator(path))
            : throw new WrongCommandLineException($"--log-dir {place}: use a broker id and a directory, such as 2:/disk2/logcluster.");
}
