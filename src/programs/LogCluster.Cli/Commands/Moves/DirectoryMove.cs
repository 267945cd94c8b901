using System.CommandLine;
using System.Globalization;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;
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
        var move = new LogDirectoryMove(context.Admin, broker, path);
        var replicas = await move.PlanAsync(partitions);
        var results = context.Get(execute) ? await move.ApplyAsync(replicas) : [];
        var exitCode = ExitCode.Done;
        using (var rows = context.Rows("topic", "partition", "broker", "directory", "newDirectory", "action"))
        {
            foreach (var (partition, current) in replicas)
            {
                var error = results.GetValueOrDefault(partition);
                if (error != ErrorCode.None)
                    exitCode = ExitCode.Failed;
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
