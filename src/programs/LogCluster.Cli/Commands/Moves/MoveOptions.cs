using System.CommandLine;
using LogCluster.Admin.Moves;
using LogCluster.Admin.Moves.Planning;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Topics;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Moves;

/// <summary>The options and plan output shared by commands that reassign many partitions.</summary>
internal sealed class MoveOptions
{
    /// <summary>A table omits the traffic columns of a nearly idle cluster.</summary>
    private const long ShownBytesPerSecondMin = 10_000;

    public Option<bool> Execute { get; } = ExecuteOption.Create();

    public Option<string?> Throttle { get; } =
        Parameter.WithValue<string?>("--throttle", "SIZE", "Replication throttle per broker, in bytes/s (50MB).");

    public Option<string?> Wait { get; } =
        new("--wait")
        {
            Description = "Maximum time to wait for the reassignments (90s, 2h). Default: until they complete.",
            HelpName = "DURATION",
            Arity = ArgumentArity.ZeroOrOne,
        };

    public Option<bool> Partitions { get; } =
        new("--partitions") { Description = "Show one row per partition that moves, instead of each broker." };

    public void AddTo(Command command)
    {
        foreach (var option in new Option[] { Execute, Throttle, Wait, Partitions })
            command.Options.Add(option);
    }

    /// <summary>Reads the reassignment options. Fails if an option has a wrong value. Call it before the first request.</summary>
    public MoveSettings Read(CommandContext context)
    {
        var rate = context.Get(Throttle) is { } text
            ? Units.ParseSize(text) is > 0 and var size
                ? size
                : throw new WrongCommandLineException($"--throttle {text}: use a size such as 50MB.")
            : (long?)null;
        return new MoveSettings(context.Get(Execute), rate, context.Get(Wait) is { } wait ? WaitOption.Parse(wait) : null);
    }

    /// <summary>Prints a reassignment plan, per broker or per partition.</summary>
    /// <param name="movingCount">The number of partitions already being reassigned. The layout contains their target replicas.</param>
    public async Task ShowAsync(CommandContext context, ClusterLayout layout, IReadOnlyList<ReplicaMove> moves, int movingCount)
    {
        if (context.Get(Partitions))
            ShowPartitions(context, moves);
        else
            ShowBrokers(context, layout, moves);
        context.Warn(await MoveRisks.PlanWarningsAsync(context.Admin, layout, moves));
        if (layout.Brokers.Where(broker => !broker.IsInService).Select(broker => broker.Id).ToList() is [_, ..] down)
            CommandContext.Errors.WriteLine($"Brokers out of service: {string.Join(", ", down)}. The plan counts preferred leaders.");
        if (movingCount > 0)
            CommandContext.Errors.WriteLine($"Already moving: {Plural.Of(movingCount, "partition")}.");
        var copied = moves.Count(move => move.Adding.Any());
        CommandContext.Errors.WriteLine(
            moves.Count == 0
                ? $"Nothing {(movingCount > 0 ? "else " : "")}has to move."
                : $"The plan gives {Plural.Of(copied, "partition")} new replicas, "
                    + $"with {Units.Size(moves.Sum(move => move.Bytes))} to copy."
                    + (moves.Count == copied ? "" : $" For {moves.Count - copied} more, only the preferred leader changes.")
        );
    }

    private static void ShowPartitions(CommandContext context, IReadOnlyList<ReplicaMove> moves)
    {
        using var rows = context.Rows("topic", "partition", "replicas", "newReplicas", "bytesToCopy|to copy");
        foreach (var move in moves)
            rows.Write(move.Partition.Id.Topic, move.Partition.Id.Partition, move.Partition.Replicas, move.Target, Shown.Bytes(move.Bytes));
    }

    private static void ShowBrokers(CommandContext context, ClusterLayout layout, IReadOnlyList<ReplicaMove> moves)
    {
        var totals = layout.TotalsAfter([]);
        string[] columns = ["broker", "rack", "replicas", "newReplicas", "leaders", "newLeaders", "bytes|size", "newBytes|new size"];
        var showsTraffic = context.Format != OutputFormat.Table || totals.Any(one => one.BytesPerSecond >= ShownBytesPerSecondMin);
        using var rows = context.Rows(showsTraffic ? [.. columns, "bytesPerSecond|in/s", "newBytesPerSecond|new in/s"] : columns);
        foreach (var (before, after) in totals.Zip(layout.TotalsAfter(moves)))
        {
            object?[] cells =
            [
                before.Broker.Id,
                before.Broker.Rack,
                before.ReplicaCount,
                after.ReplicaCount,
                before.LeaderCount,
                after.LeaderCount,
                Shown.Bytes(before.Bytes),
                Shown.Bytes(after.Bytes),
            ];
            rows.Write(showsTraffic ? [.. cells, Shown.Bytes(before.BytesPerSecond), Shown.Bytes(after.BytesPerSecond)] : cells);
        }
    }
}

/// <summary>The settings for executing a reassignment plan.</summary>
/// <param name="BytesPerSecond">The replication throttle; null for no limit.</param>
/// <param name="WaitTimeout">How long to wait for completion; null to wait indefinitely.</param>
internal sealed record MoveSettings(bool Execute, long? BytesPerSecond, TimeSpan? WaitTimeout)
{
    /// <summary>
    /// Plans and executes reassignments until none remain, then removes the throttle. Planning repeats because topics may be created
    /// meanwhile.
    /// </summary>
    /// <param name="isResumed">Selects the reassignments of an earlier run to wait for as well.</param>
    public async Task ExecuteAsync(
        CommandContext context,
        Func<ClusterLayout, IReadOnlyList<ReplicaMove>> plan,
        Func<MoveUnderWay, bool> isResumed
    )
    {
        var throttle = new MoveThrottle(context.Admin, BytesPerSecond);
        var execution = new MoveExecution(context.Admin, throttle, WaitTimeout, context.Cancellation);
        var (layout, underWay) = await LayoutReader.ReadAsync(context.Admin);
        await throttle.ReplaceLimitsAsync(underWay, underWay.Where(isResumed));
        if (throttle.HasLiftedLimits)
            CommandContext.Errors.WriteLine("The earlier reassignments now continue at full speed, because this run has no --throttle.");
        while (true)
        {
            var moves = plan(layout);
            var resumed = underWay.Where(isResumed).Select(move => move.Partition).ToList();
            if (moves.Count + resumed.Count == 0)
                break;
            using (var progress = new MoveProgress())
                await execution.RunAsync(moves, resumed, progress.Show);
            (layout, underWay) = await LayoutReader.ReadAsync(context.Admin);
        }

        await throttle.RemoveLimitsAsync(underWay);
    }
}
