using System.CommandLine;
using System.Globalization;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Protocol;

namespace LogCluster.Cli.Commands.Moves;

/// <summary><c>logctl partitions</c>: moves partitions between brokers, and elects their leaders.</summary>
internal static class PartitionsCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new(
            "partitions",
            "Elect partition leaders, and reassign replicas to other brokers.",
            "logctl partitions elect-leader",
            "logctl partitions move orders:0 --to 2,3,1 --execute"
        )
        {
            PartitionsElectCommand.Create(common),
            PartitionsMoveCommand.Create(common),
            PartitionsMovesCommand.Create(common),
        };

    public static Argument<string[]> Argument(ArgumentArity arity) =>
        new("topic")
        {
            Description = "Topics, or partitions of them (orders:0,1).",
            Arity = arity,
            DefaultValueFactory = _ => [],
        };
}

/// <summary>
/// <c>logctl partitions elect-leader</c>: runs preferred leader elections, or unclean elections for leaderless partitions.
/// </summary>
internal static class PartitionsElectCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var names = PartitionsCommand.Argument(ArgumentArity.ZeroOrMore);
        var all = new Option<bool>("--all") { Description = "All partitions. With --unclean: all that have no leader." };
        var unclean = new Option<bool>("--unclean")
        {
            Description = "Elect an out-of-sync replica if no other is available (unclean election). Records that it lacks are lost.",
        };
        var execute = new Option<bool>("--execute") { Description = "Required with --unclean, because records may be lost." };
        return new LogctlCommand(
            "elect-leader",
            "Elect the preferred leader (the first replica) of the specified partitions, or of all partitions.",
            "logctl partitions elect-leader",
            "logctl partitions elect-leader orders:0,1",
            "logctl partitions elect-leader orders:0 --unclean --execute",
            "logctl partitions elect-leader --all --unclean --execute"
        )
        {
            names,
            all,
            unclean,
            execute,
        }.WithChange(common, async context =>
        {
            if (context.Get(all) && context.Get(names).Length > 0)
                throw new WrongCommandLineException("Specify the partitions or use --all, but not both.");
            if (context.Get(unclean) && context.Get(names).Length == 0 && !context.Get(all))
                throw new WrongCommandLineException("--unclean may lose records: specify the partitions, or use --all.");

            var selected =
                context.Get(names).Length == 0
                    ? null
                    : await TopicSelection.ResolveAsync(
                        context.Admin,
                        await context.Queues.SelectAsync(TopicSelection.Parse(context.Get(names))),
                        withHidden: true
                    );
            var election = new LeaderElection(context.Admin, selected, context.Get(unclean));
            if (context.IsDryRun || (context.Get(unclean) && !context.Get(execute)))
            {
                Preview(context, await election.PlanAsync(), context.Get(unclean));
                ExecuteOption.Remind(context, execute);
                return ExitCode.Done;
            }

            var response = await election.ApplyAsync();
            var state = context.Get(unclean) ? "has a leader" : "is led by its preferred replica";
            if (response.ReplicaElectionResults.All(topic => topic.PartitionResult.Count == 0))
                CommandContext.Errors.WriteLine($"Nothing to do: every partition {state}.");
            return Show(context, response);
        });
    }

    private static void Preview(CommandContext context, List<PartitionPlace> places, bool isUnclean)
    {
        using var rows = context.List("No partition requires an election.", "topic", "partition", "result");
        foreach (var (id, info) in places)
        {
            var preferred = info.Replicas[0];
            rows.Write(
                id.Topic,
                id.Partition,
                isUnclean ? "would elect any replica that runs, and may lose records"
                    : info.InSync.Contains(preferred) ? $"would elect broker {preferred}"
                    : $"broker {preferred} is not in sync"
            );
        }
    }

    private static int Show(CommandContext context, ElectLeadersResponse response)
    {
        var exitCode = ExitCode.Done;
        using var rows = context.Rows("topic", "partition", "result");
        foreach (var topic in response.ReplicaElectionResults.OrderBy(topic => topic.Topic, StringComparer.Ordinal))
        {
            foreach (var partition in topic.PartitionResult.OrderBy(partition => partition.PartitionId))
            {
                var isBad = partition.ErrorCode is not (ErrorCode.None or ErrorCode.ElectionNotNeeded);
                if (isBad)
                    exitCode = ExitCode.Failed;
                rows.Write(
                    topic.Topic,
                    partition.PartitionId,
                    partition.ErrorCode switch
                    {
                        ErrorCode.None => "elected",
                        ErrorCode.ElectionNotNeeded => "needs no election",
                        _ => new Shown(partition.ErrorCode.Describe(partition.ErrorMessage), Tone: Tone.Bad),
                    }
                );
            }
        }

        return exitCode;
    }
}

/// <summary><c>logctl partitions move</c>: starts or cancels a partition reassignment.</summary>
internal static class PartitionsMoveCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var names = PartitionsCommand.Argument(ArgumentArity.OneOrMore);
        var to = Parameter.WithValue<string?>("--to", "ID,...", "The brokers of the new replicas; the first is the preferred leader.");
        var directory = DirectoryMove.CreateOption();
        var cancel = new Option<bool>("--cancel")
        {
            Description =
                "Cancel ongoing reassignments, and keep the original replicas. Cancelling the last reassignment removes the throttle.",
        };
        var execute = ExecuteOption.Create();
        return new LogctlCommand(
            "move",
            "Reassign partitions to other brokers, or change their replication factor. The reassignment runs in the background; "
                + "see partitions moves.",
            "logctl partitions move orders:0 --to 2,3,1",
            "logctl partitions move orders --to 4,5 --execute",
            "logctl partitions move orders --log-dir 2:/disk2 --execute",
            "logctl partitions move orders --cancel --execute"
        )
        {
            names,
            to,
            directory,
            cancel,
            execute,
        }.WithChange(common, async context =>
        {
            if (
                new[] { context.Get(to) is not null, context.Get(directory) is not null, context.Get(cancel) }.Count(isGiven => isGiven)
                != 1
            )
                throw new WrongCommandLineException("Specify --to, --log-dir or --cancel.");
            var brokers = context.Get(to) is { } text ? Parse(text) : null;
            var selected = await TopicSelection.ResolveAsync(
                context.Admin,
                await context.Queues.SelectAsync(TopicSelection.Parse(context.Get(names))),
                withHidden: true
            );
            if (context.Get(directory) is { } place)
                return await DirectoryMove.RunAsync(context, place, execute, selected);
            var move = new PartitionMove(context.Admin, selected) { WaitsForBrokers = true };
            return await (brokers is null ? CancelAsync(context, execute, move) : StartAsync(context, execute, move, brokers));
        });
    }

    private static async Task<int> StartAsync(CommandContext context, Option<bool> execute, PartitionMove move, List<int> brokers)
    {
        var plan = await move.PlanAsync(brokers);
        var rejected = context.Get(execute) ? await move.TryApplyAsync(plan) : [];
        var moves = plan.Moves.Select(one => (one.Partition.Id, one.Partition.Replicas));
        Show(context, ExecuteOption.Action(context, execute, "move"), moves, brokers, rejected);
        ExecuteOption.Remind(context, execute, plan.Warnings);
        return rejected.Count == 0 ? ExitCode.Done : ExitCode.Failed;
    }

    private static async Task<int> CancelAsync(CommandContext context, Option<bool> execute, PartitionMove move)
    {
        var moves = await move.PlanCancelAsync();
        if (moves.Count == 0)
            throw new LogctlException("None of these partitions is being reassigned.");
        var rejected = context.Get(execute) ? await move.TryCancelAsync(moves) : [];
        Show(context, ExecuteOption.Action(context, execute, "cancel"), moves.Select(one => (one.Partition, one.Replicas)), null, rejected);
        ExecuteOption.Remind(context, execute);
        return rejected.Count == 0 ? ExitCode.Done : ExitCode.Failed;
    }

    private static void Show(
        CommandContext context,
        string action,
        IEnumerable<(TopicPartition Id, IReadOnlyList<int> Replicas)> moves,
        List<int>? brokers,
        Dictionary<TopicPartition, string> rejected
    )
    {
        using var rows = context.Rows("topic", "partition", "replicas", "newReplicas", "action");
        foreach (var (id, replicas) in moves)
            rows.Write(
                id.Topic,
                id.Partition,
                replicas,
                brokers,
                rejected.TryGetValue(id, out var reason) ? new Shown(reason, Tone: Tone.Bad) : action
            );
    }

    private static List<int> Parse(string text) =>
        [
            .. text.Split(',')
                .Select(id =>
                    int.TryParse(id, NumberStyles.None, CultureInfo.InvariantCulture, out var broker)
                        ? broker
                        : throw new WrongCommandLineException($"--to {text}: \"{id}\" is not a broker id; use ids such as 2,3,1.")
                ),
        ];
}

/// <summary><c>logctl partitions moves</c>: lists the partition reassignments in progress.</summary>
internal static class PartitionsMovesCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var watch = WatchOption.Create();
        return new LogctlCommand("moves", "List ongoing partition reassignments.", "logctl partitions moves --watch") { watch }.WithAction(
            common,
            context => WatchOption.RunAsync(context, watch, async () =>
                {
                    // A display does not wait for controllers that may never come back.
                    if (!await context.Cluster.Quorum.HasControllerAsync())
                        throw new LogctlException("The controllers have no majority, so reassignments are stalled. See: logctl health");
                    var moves = await context.Admin.Reassignments.ListAsync();
                    using var rows = context.List(
                        "No reassignments are in progress.",
                        "topic",
                        "partition",
                        "replicas",
                        "adding",
                        "removing"
                    );
                    foreach (var move in moves)
                        rows.Write(move.Partition.Topic, move.Partition.Partition, move.Replicas, move.Adding, move.Removing);
                })
        );
    }
}
