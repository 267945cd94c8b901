using System.CommandLine;
using System.Globalization;
using LogCluster.Admin;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Topics;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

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
            "Deletes the oldest records of topics.",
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
            var starts = await context.Admin.Offsets.FindAsync(partitions, OffsetClient.Earliest);
            // Records may arrive meanwhile, so the ends are read last.
            var targets = await position.ResolveAsync(context.Admin.Offsets, partitions);
            var ends = await context.Admin.Offsets.FindAsync(partitions, OffsetClient.Latest);
            foreach (var (partition, target) in targets)
            {
                if (target > ends[partition].Offset)
                    throw new LogctlException($"Offset {target} is outside of {partition}, whose log ends at {ends[partition].Offset}.");
            }

            // A log start offset never moves back.
            var trimmed = new SortedDictionary<TopicPartition, long>(
                targets.Where(entry => entry.Value > starts[entry.Key].Offset).ToDictionary()
            );
            var failed = context.Get(execute) ? await context.Admin.Topics.TrimAsync(trimmed) : [];
            using (var rows = context.Rows("topic", "partition", "logStartOffset", "newStartOffset", "records", "action"))
            {
                foreach (var partition in partitions)
                {
                    var start = starts[partition].Offset;
                    var target = trimmed.GetValueOrDefault(partition, start);
                    rows.Write(
                        partition.Topic,
                        partition.Partition,
                        start,
                        target,
                        target - start,
                        target == start
                            ? "nothing to delete"
                            : failed.GetValueOrDefault(partition) ?? ExecuteOption.Action(context, execute, "delete")
                    );
                }
            }

            ExecuteOption.Remind(context, execute);
            if (context.Get(execute) && trimmed.Count > failed.Count)
                CommandContext.Errors.WriteLine(
                    "The files of whole segments are deleted within "
                        + $"{Units.Duration(await DelaySecondsAsync(context.Admin, trimmed.Keys.First()))}."
                );
            if (failed.Count > 0)
                throw new LogctlException($"{failed.Count} of {trimmed.Count} partitions were not trimmed.");
        });
    }

    /// <summary>The broker deletes segments in its next round of retention, and their files a while later.</summary>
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
