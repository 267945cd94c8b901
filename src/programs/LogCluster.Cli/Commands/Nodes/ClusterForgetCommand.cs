using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;

namespace LogCluster.Cli.Commands.Nodes;

/// <summary><c>logctl cluster forget</c>: removes stopped nodes from the cluster.</summary>
internal static class ClusterForgetCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var (nodes, execute) = (new NodeSelection("The ids of the stopped nodes."), ExecuteOption.Create());
        var command = new LogctlCommand(
            "forget",
            "Remove stopped nodes from the cluster. It waits up to --timeout for them to stop, and fails if they still host replicas.",
            "logctl cluster forget 4 5 --execute",
            "logctl cluster forget 4- --timeout 5m --execute"
        );
        nodes.AddTo(command);
        command.Options.Add(execute);
        return command.WithChange(common, async context =>
        {
            var stopped = await nodes.ResolveAsync(context);
            if (stopped.Count == 0)
                return;
            var removal = new NodeRemoval(context.Admin, stopped);
            var formerBrokers = await removal.PlanAsync(
                context.Get(execute) ? node => CommandContext.Errors.WriteLine($"Waiting until node {node} has stopped") : null
            );
            if (ExecuteOption.OnlyPreviews(context, execute, $"forget these nodes once they have stopped: {string.Join(", ", stopped)}"))
                return;
            using var rows = context.Rows("node", "action");
            await foreach (var (node, wasKnown) in removal.ApplyAsync(formerBrokers))
                rows.Write(
                    node,
                    formerBrokers.Contains(node) ? "forgotten as a broker; stays a controller"
                        : wasKnown ? "forgotten"
                        : "was not in the cluster"
                );
        });
    }
}
