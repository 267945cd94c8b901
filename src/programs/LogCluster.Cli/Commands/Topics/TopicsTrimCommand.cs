using System.CommandLine;
using System.Globalization;
using LogCluster.Admin;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;

namespace LogCluster.Cli.Commands.Topics;

/// <summary><c>logctl topics trim</c>: deletes the oldest records, by moving the log start offset forward (DeleteRecords).</summary>
internal static class TopicsTrimCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var names = new Argument<string[]>("topic")
        {
            Description = "Topics, or partitions of them (orders:0,1).",
            Arity = ArgumentArity.OneOrMore,
        };
        var to = new Option<string>("--to")
        {
            Description = $"The first record to keep: {PositionText.Help}.",
            HelpName = "WHERE",
            Required = true,
        };
        var execute = ExecuteOption.Create();
        return new LogctlCommand(
            "trim",
            "Delete the oldest records of topics.",
            "logctl topics trim orders --to 7d",
            "logctl topics trim orders:0 --to 5000 --execute",
            "logctl topics trim orders --to latest --execute"
        )
        {
            names,
            to,
            execute,
        }.WithChange(common, async context =>
        {
            var position = TypedPosition.Parse("--to", context.Get(to)!);
            var partitions = await TopicSelection.ResolveAsync(context.Admin, TopicSelection.Parse(context.Get(names)));
            var trim = new TopicTrim(context.Admin);
            var plan = await trim.PlanAsync(partitions, position);
            var result = context.Get(execute) ? await trim.ApplyAsync(plan) : null;
            using (var rows = context.Rows("topic", "partition", "logStartOffset", "newStartOffset", "records", "action"))
            {
                foreach (var (id, start, target, _, _, _) in plan.Partitions)
                {
                    var action = result?.Failed.GetValueOrDefault(id) ?? ExecuteOption.Action(context, execute, "delete");
                    var reached = result?.Starts.GetValueOrDefault(id, start!.Value) ?? target;
                    rows.Write(id.Topic, id.Partition, start, reached, reached - start, target == start ? "nothing to delete" : action);
                }
            }

            ExecuteOption.Remind(context, execute, plan.Warnings);
            if (result?.Failed.Count < plan.Moves.Count)
                CommandContext.Errors.WriteLine(
                    "The files of whole segments are deleted within "
                        + $"{Units.Duration(await DelaySecondsAsync(context.Admin, plan.Moves[0].Partition))}."
                );
            result?.RequireComplete();
        });
    }

    /// <summary>
    /// Estimates the time until trimmed records free their disk space. The broker deletes segments in its next round of retention, and
    /// their files a while later.
    /// </summary>
    private static async Task<double> DelaySecondsAsync(AdminClient admin, TopicPartition partition)
    {
        var leader = (await admin.Cluster.DescribeCachedAsync([partition.Topic]))
            .Require(partition.Topic)
            .Find(partition.Partition)!
            .Leader;
        var interval = await admin.Configs.ReadAsync(ResourceName.Broker(leader), "log.retention.check.interval.ms");
        var delay = await admin.Configs.ReadAsync(ResourceName.Topic(partition.Topic), "file.delete.delay.ms");
        return (double.Parse(interval ?? "0", CultureInfo.InvariantCulture) + double.Parse(delay ?? "0", CultureInfo.InvariantCulture))
            / 1000;
    }
}
