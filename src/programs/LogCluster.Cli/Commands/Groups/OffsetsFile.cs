using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using Microsoft.VisualBasic.FileIO;

namespace LogCluster.Cli.Commands.Groups;

/// <summary>
/// Reads a CSV file of offsets. A header names the columns. Without a header, the file has the format of <c>kafka-consumer-groups
/// --export</c>: topic, partition and offset, preceded by the group if the export covers several groups.
/// </summary>
internal static class OffsetsFile
{
    public const string Help = "A CSV file from offsets export or kafka-consumer-groups --export. Rows of other groups are skipped.";

    private static readonly string[] ColumnNames = ["group", "topic", "partition", "offset"];

    /// <summary>Returns the offsets of a group. A file without a group column applies to any group.</summary>
    public static SortedDictionary<TopicPartition, long> Read(string path, string group)
    {
        var offsets = new SortedDictionary<TopicPartition, long>();
        var otherGroups = new SortedSet<string>(StringComparer.Ordinal);
        string[]? columns = null;
        foreach (var (line, cells) in ReadRows(path))
        {
            if (columns is null && ColumnNames[1..].All(name => cells.Contains(name, StringComparer.OrdinalIgnoreCase)))
            {
                columns = ParseHeader(path, cells);
                continue;
            }

            columns ??= cells.Length == ColumnNames.Length ? ColumnNames : ColumnNames[1..];
            if (
                cells.Length != columns.Length
                || !OffsetAssignments.TryParse(Cell("partition"), Cell("offset"), out var partition, out var offset)
            )
                throw new LogctlException(
                    $"{path}, line {line}: expected {string.Join(',', columns)}, with whole numbers in plain digits."
                );
            if (columns.Zip(cells).Any(one => (one.First.Length == 0) != (one.Second.Length == 0)))
                throw new LogctlException($"{path}, line {line}: a cell is empty, or its column has no name.");
            if (columns.Contains("group") && Cell("group") != group)
                otherGroups.Add(Cell("group"));
            else if (!offsets.TryAdd(new TopicPartition(Cell("topic"), partition), offset))
                throw new LogctlException($"{path}, line {line}: partition {partition} of {Cell("topic")} occurs twice.");

            string Cell(string name) => CsvCell.Unescape(cells[Array.IndexOf(columns, name)]);
        }

        if (offsets.Count > 0 && otherGroups.Count > 0)
            CommandContext.Errors.WriteLine(
                SafeText.Escape($"Warning: skipped the rows of other groups: {Excerpt.OfNames([.. otherGroups])}.", keepsLines: false)
            );
        return offsets.Count > 0 ? offsets
            : otherGroups.Count == 0 ? throw new LogctlException($"{path} has no offsets.")
            : throw new LogctlException(
                $"{path} has no offsets of group {group}, only of {Excerpt.OfNames([.. otherGroups])}. "
                    + "To copy the offsets of another group, keep its rows and delete the group column."
            );
    }

    /// <summary>Returns the lowercase column names. An unknown column is rejected, because it may contain the groups.</summary>
    private static string[] ParseHeader(string path, string[] cells)
    {
        var columns = Array.ConvertAll(cells, name => name.ToLowerInvariant());
        foreach (var (name, count) in columns.Where(name => name.Length > 0).CountBy(name => name, StringComparer.Ordinal))
        {
            if (count > 1 || !ColumnNames.Contains(name))
                throw new LogctlException($"{path}: the column \"{name}\" is unknown or repeated. Use {string.Join(", ", ColumnNames)}.");
        }

        return columns;
    }

    /// <summary>Returns the rows that are neither empty nor comments, with their line numbers. No name contains a line break.</summary>
    private static IEnumerable<(int Line, string[] Cells)> ReadRows(string path)
    {
        string? delimiter = null;
        foreach (var (index, line) in TextFile.ReadLines(path).Index())
        {
            if (line.AsSpan().Trim(",;\t ") is [] or ['#', ..])
                continue;
            // Spreadsheets write semicolons where the comma is the decimal separator.
            delimiter ??= Array.Find([",", ";", "\t"], line.Contains) ?? ",";
            using var parser = new TextFieldParser(new StringReader(line)) { Delimiters = [delimiter] };
            string[] cells;
            try
            {
                cells = parser.ReadFields()!;
            }
            catch (MalformedLineException)
            {
                throw new LogctlException($"{path}, line {index + 1}: a quotation mark is not closed.");
            }

            yield return (index + 1, cells);
        }
    }
}
