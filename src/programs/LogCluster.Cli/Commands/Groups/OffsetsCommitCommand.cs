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
        var file = new Argument<string>("file") { Description = "A file created by offsets export." };
        var execute = ExecuteOption.Create();
        return new LogctlCommand("import", "Commit offsets from a file.", "logctl offsets import billing-copy billing.csv --execute")
        {
            name,
            file,
            execute,
        }.WithChange(common, context =>
            OffsetsResetCommand.RunAsync(context, execute, context.Get(name), reset =>
                reset.PlanAsync(OffsetAssignments.ReadFile(context.Get(file)))
            )
        );
    }
}

/// <summary><c>logctl offsets export</c>: writes a file for <c>offsets import</c>, by default as CSV.</summary>
internal static class OffsetsExportCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var name = GroupArgument.One();
        return new LogctlCommand("export", "Write the committed offsets of a group as CSV.", "logctl offsets export billing > billing.csv")
        {
            name,
        }.WithAction(common, async context =>
        {
            var offsets = await context.Admin.Commits.FetchAsync(await context.Queues.GroupAsync(context.Get(name)), isStable: true);
            if (offsets.Count == 0)
                throw new LogctlException($"Group {context.Get(name)} has no committed offsets.");
            using var rows = RowWriter.Create(
                context.HasFormat ? context.Format : OutputFormat.Csv,
                context.Output,
                "topic",
                "partition",
                "offset"
            );
            foreach (var (partition, committed) in offsets)
                rows.Write(partition.Topic, partition.Partition, committed.Offset);
        });
    }
}

/// <summary>Parses offsets: <c>orders:0=42</c> on the command line, <c>topic,partition,offset</c> in a file.</summary>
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

    /// <summary>
    /// Reads a CSV file written by <c>offsets export</c>: a header, then one line per partition. A leading group column is ignored.
    /// </summary>
    public static SortedDictionary<TopicPartition, long> ReadFile(string path)
    {
        var offsets = new SortedDictionary<TopicPartition, long>();
        var number = 0;
        foreach (var line in File.ReadLines(path))
        {
            number++;
            if (
                line.Trim() is not { Length: > 0 } text
                || text[0] == '#'
                || (number == 1 && text.EndsWith("topic,partition,offset", StringComparison.Ordinal))
            )
                continue;
            var fields = text.Split(',');
            if (fields.Length is < 3 or > 4 || !TryParse(fields[^2], fields[^1], out var partition, out var offset))
                throw new LogctlException($"{path}, line {number}: \"{text}\" is not topic,partition,offset.");
            var isNew = offsets.TryAdd(new TopicPartition(fields[^3], partition), offset);
            if (!isNew)
                throw new LogctlException($"{path}, line {number}: partition {partition} of {fields[^3]} occurs twice.");
        }

        return offsets.Count > 0 ? offsets : throw new LogctlException($"{path} has no offsets.");
    }

    private static bool TryParse(string partitionText, string offsetText, out int partition, out long offset)
    {
        offset = -1;
        return int.TryParse(partitionText, NumberStyles.None, CultureInfo.InvariantCulture, out partition)
            && long.TryParse(offsetText, NumberStyles.None, CultureInfo.InvariantCulture, out offset);
    }
}
