using LogCluster.Admin.Connections;
using LogCluster.Admin.Moves;
using LogCluster.Admin.Moves.Planning;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Commands.Moves;

namespace LogCluster.Cli.Commands.Topics;

/// <summary><c>logctl topics alter --replication-factor</c>: adds or removes replicas of topics, and waits for the reassignments.</summary>
internal static class ReplicationFactorChange
{
    /// <summary>Prints the plan, and executes it unless this is a dry run. Removing replicas also requires <c>--execute</c>.</summary>
    public static async Task RunAsync(CommandContext context, MoveOptions options, IReadOnlySet<string> topics, int factor)
    {
        var settings = options.Read(context);
        var (layout, underWay) = await LayoutReader.ReadAsync(context.Admin);
        if (topics.Except(layout.Partitions.Select(one => one.Id.Topic), StringComparer.Ordinal).FirstOrDefault() is { } unknown)
            throw new AdminException($"Topic {unknown} does not exist.");
        var moves = Plan(layout);
        await options.ShowAsync(context, layout, moves, underWay.Count(move => topics.Contains(move.Partition.Topic)));
        if (context.IsDryRun || (!settings.Execute && moves.Any(move => move.Removing.Any())))
            ExecuteOption.Remind(context, options.Execute);
        else
            await settings.ExecuteAsync(context, Plan, move => topics.Contains(move.Partition.Topic));

        IReadOnlyList<ReplicaMove> Plan(ClusterLayout current) =>
            ReplicationPlanner.FaultOf(current, topics, factor) is { } fault
                ? throw new AdminException(fault)
                : ReplicationPlanner.Plan(current, topics, factor);
    }
}
