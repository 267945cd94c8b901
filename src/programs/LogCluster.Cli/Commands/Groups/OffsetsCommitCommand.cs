using System.CommandLine;
using System.Globalization;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Groups;

/// <summary><c>logctl offsets commit</c>: commits the given offsets.</summary>
internal static class OffsetsCommitCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var name = new Argument<string>("group") { Description = "Name of the group, which may be new." };
        var offsets = new Option<string[]>("--offset")
        {
            Description = "An offset to commit; repeatable.",
            HelpName = "TOPIC:PARTITION=OFFSET",
            Required = true,
        };
        var execute = ExecuteOption.Create();
        return new LogctlCommand(
            "commit",
            "Commit offsets for a group without members.",
            "logctl offsets commit billing --offset orders:0=42 --offset orders:1=7 --execute"
        )
        {
            name,
            offsets,
            execute,
        }.WithChange(common, context =>
            OffsetsResetCommand.RunAsync(context, execute, context.Get(name), reset =>
                reset.PlanAsync(OffsetAssignments.Parse(context.Get(offsets) ?? []))
            )
        );
    }
}

/// <summary><c>logctl offsets import</c>: commits the offsets in a file, for the same group or another.</summary>
internal static class OffsetsImportCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var name = new Argument<string>("group") { Description = "Name of the group, which may be new." };
        var file = new Argument<string>("file") { Description = OffsetsFile.Help };
        var execute = ExecuteOption.Create();
        return new LogctlCommand("import", "Commit offsets from a file.", "logctl offsets import billing-copy billing.csv --execute")
        {
            name,
            file,
            execute,
        }.WithChange(common, context =>
            OffsetsResetCommand.RunAsync(context, execute, context.Get(name), reset =>
                reset.PlanAsync(OffsetsFile.Read(context.Get(file), context.Get(name)))
            )
        );
    }
}

/// <summary><c>logctl offsets export</c>: writes a file for <c>offsets import</c>, by default in Kafka's format.</summary>
internal static class OffsetsExportCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var name = GroupArgument.One();
        return new LogctlCommand(
            "export",
            "Write the committed offsets of a group as CSV, like kafka-consumer-groups --export. With -o csv, it adds a header.",
            "logctl offsets export billing > billing.csv"
        )
        {
            name,
        }.WithAction(common, async context =>
        {
            var offsets = await context.Admin.Commits.FetchAsync(await context.Queues.GroupAsync(context.Get(name)), isStable: true);
            if (offsets.Count == 0)
                throw new LogctlException($"Group {context.Get(name)} has no committed offsets.");
            string[] columns = ["topic", "partition", "offset"];
            using var rows = context.HasFormat ? context.Rows(columns) : new CsvRowWriter(context.Output, columns, withNames: false);
            foreach (var (partition, committed) in offsets)
                rows.Write(partition.Topic, partition.Partition, committed.Offset);
        });
    }
}

/// <summary>Parses offsets on the command line, such as <c>orders:0=42</c>.</summary>
internal static class OffsetAssignments
{
    public static SortedDictionary<TopicPartition, long> Parse(IEnumerable<string> texts)
    {
        var offsets = new SortedDictionary<TopicPartition, long>();
        foreach (var text in texts)
        {
            var equals = text.LastIndexOf('=');
            // Logs print a partition as orders-0.
            var colon = text.Contains(':', StringComparison.Ordinal) ? text.LastIndexOf(':') : text.LastIndexOf('-');
            if (
                colon <= 0
                || equals < colon
                || !TryParse(text[(colon + 1)..equals], text[(equals + 1)..], out var partition, out var offset)
            )
                throw new WrongCommandLineException($"--offset {text}: use TOPIC:PARTITION=OFFSET, such as orders:0=42.");
            var isNew = offsets.TryAdd(new TopicPartition(text[..colon], partition), offset);
            if (!isNew)
                throw new WrongCommandLineException($"--offset {text}: the partition occurs twice.");
        }

        return offsets;
    }

    public static bool TryParse(string partitionText, string offsetText, out int partition, out long offset)
    {
        offset = -1;
        return int.TryParse(partitionText, NumberStyles.None, CultureInfo.InvariantCulture, out partition)
            && long.TryParse(offsetText, NumberStyles.None, CultureInfo.InvariantCulture, out offset);
    }
}
