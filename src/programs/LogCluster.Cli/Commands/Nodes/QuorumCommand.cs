using System.CommandLine;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Protocol;

namespace LogCluster.Cli.Commands.Nodes;

/// <summary><c>logctl quorum</c>: describes the controllers, and changes the voters.</summary>
internal static class QuorumCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new("quorum", "Manage the controller quorum (KRaft).", "logctl quorum describe")
        {
            QuorumDescribeCommand.Create(common),
            QuorumAddCommand.Create(common),
            QuorumRemoveCommand.Create(common),
        };
}

/// <summary><c>logctl quorum describe</c>: prints one row for each replica of the metadata log, with its lag.</summary>
internal static class QuorumDescribeCommand
{
    private static readonly string[] Columns =
    [
        "node",
        "directory",
        "role",
        "leaderEpoch",
        "highWatermark",
        "logEnd",
        "lag",
        "lastFetchMs|last fetch",
        "lastCaughtUpMs|last caught up",
        "endpoints",
    ];

    public static LogctlCommand Create(CommonOptions common)
    {
        var watch = WatchOption.Create();
        return new LogctlCommand(
            "describe",
            "Show the role and offset of each metadata log replica.",
            "logctl quorum describe",
            "logctl quorum describe --watch 1",
            "logctl quorum describe -o json"
        )
        {
            watch,
        }.WithAction(common, context => WatchOption.RunAsync(context, watch, () => ShowAsync(context)));
    }

    private static async Task ShowAsync(CommandContext context)
    {
        if (await context.Cluster.Quorum.TryDescribeAsync() is not { } quorum)
        {
            await ShowWithoutLeaderAsync(context);
            return;
        }

        using var rows = context.Rows(Columns);
        foreach (var (replica, isVoter) in quorum.Replicas)
        {
            var role =
                replica.ReplicaId == quorum.Partition.LeaderId ? "leader"
                : isVoter ? "voter"
                : "observer";
            rows.Write(
                replica.ReplicaId,
                replica.ReplicaDirectoryId.IsZero ? null : replica.ReplicaDirectoryId.ToString(),
                role,
                quorum.Partition.LeaderEpoch,
                quorum.Partition.HighWatermark,
                Known(replica.LogEndOffset),
                quorum.LagOf(replica),
                TimeOf(replica.LastFetchTimestamp),
                TimeOf(replica.LastCaughtUpTimestamp),
                quorum.EndpointsOf(replica.ReplicaId)
            );
        }
    }

    /// <summary>Shows only whether each controller responds, because the offsets are unknown without a leader.</summary>
    private static async Task ShowWithoutLeaderAsync(CommandContext context)
    {
        var controllers = await context.Admin.Controllers.ProbeAsync();
        using var rows = context.Rows(Columns);
        foreach (var controller in controllers)
        {
            var state = controller.Responds ? new Shown("no leader", Tone: Tone.Warning) : new Shown("does not respond", Tone: Tone.Bad);
            rows.Write(
                controller.Id == 0 ? null : controller.Id,
                null,
                state,
                null,
                null,
                null,
                null,
                null,
                null,
                new[] { $"{controller.Address}" }
            );
        }
    }

    private static Shown? TimeOf(long timeMs) => timeMs < 0 ? null : new(timeMs, TimeText.ToIso(timeMs));

    private static long? Known(long value) => value < 0 ? null : value;
}

/// <summary><c>logctl quorum add</c>: makes an observer a voter (KIP-853).</summary>
internal static class QuorumAddCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var id = new Argument<int>("node") { Description = "The id of the controller." };
        var directory = QuorumDirectory.CreateArgument();
        var endpoints = new Argument<string[]>("endpoint")
        {
            Description = "The controller's endpoint, as LISTENER://HOST:PORT.",
            Arity = ArgumentArity.OneOrMore,
        };
        return new LogctlCommand(
            "add",
            "Promote an observer controller to a voter.",
            "logctl quorum add 4 3Db5QLSqSZieL3rJBUUegA CONTROLLER://node4:9093"
        )
        {
            id,
            directory,
            endpoints,
        }.WithChange(common, async context =>
        {
            var (node, directoryId) = (context.Get(id), QuorumDirectory.Parse(context.Get(directory)));
            var plan = new VoterChange(context.Admin, node, directoryId).PlanAddition([.. context.Get(endpoints).Select(ParseListener)]);
            if (context.OnlyPreviews($"make controller {node} a voter"))
                return;
            await plan.ApplyAsync();
            using var rows = context.Rows("node", "directory", "action");
            rows.Write(node, directoryId.ToString(), "added");
        });
    }

    private static Shared.VoterListener ParseListener(string text)
    {
        var afterName = text.IndexOf("://", StringComparison.Ordinal);
        var beforePort = text.LastIndexOf(':');
        if (afterName <= 0 || beforePort <= afterName + 3 || !ushort.TryParse(text.AsSpan(beforePort + 1), out var port) || port == 0)
            throw new WrongCommandLineException($"{text} is not an endpoint: use LISTENER://HOST:PORT.");
        return new()
        {
            Name = text[..afterName],
            Host = text[(afterName + 3)..beforePort].Trim('[', ']'),
            Port = port,
        };
    }
}

/// <summary><c>logctl quorum remove</c>: shows which voter would be removed, and removes it with <c>--execute</c> (KIP-853).</summary>
internal static class QuorumRemoveCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var id = new Argument<int>("node") { Description = "The id of the controller." };
        var directory = QuorumDirectory.CreateArgument();
        var execute = ExecuteOption.Create();
        return new LogctlCommand(
            "remove",
            "Remove a voter from the quorum.",
            "logctl quorum remove 4 3Db5QLSqSZieL3rJBUUegA",
            "logctl quorum remove 4 3Db5QLSqSZieL3rJBUUegA --execute"
        )
        {
            id,
            directory,
            execute,
        }.WithChange(common, async context =>
        {
            var (node, directoryId) = (context.Get(id), QuorumDirectory.Parse(context.Get(directory)));
            var plan = await new VoterChange(context.Admin, node, directoryId).PlanRemovalAsync();
            if (context.Get(execute))
                await plan.ApplyAsync();
            using (var rows = context.Rows("node", "directory", "action"))
                rows.Write(node, directoryId.ToString(), ExecuteOption.Action(context, execute, "remove"));
            ExecuteOption.Remind(context, execute, plan.Warnings);
        });
    }
}

/// <summary>Parses the argument for a controller's directory id, as shown by <c>quorum describe</c> or in meta.properties.</summary>
internal static class QuorumDirectory
{
    public static Argument<string> CreateArgument() =>
        new("directory") { Description = "The controller's directory id, from its meta.properties." };

    public static Uuid Parse(string text) =>
        Uuid.TryParse(text, out var id)
            ? id
            : throw new WrongCommandLineException($"{text} is not a directory id, such as 3Db5QLSqSZieL3rJBUUegA.");
}
