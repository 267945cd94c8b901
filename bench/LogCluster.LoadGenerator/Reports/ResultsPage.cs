namespace LogCluster.LoadGenerator.Reports;

/// <summary>
/// Edits the tables of RESULTS.md. Each table is between the comments <c>begin NAME</c> and <c>end NAME</c>, and keeps its header. The
/// file changes only in <see cref="Save"/>, so a section that fails changes nothing.
/// </summary>
internal sealed class ResultsPage
{
    private const string FilePath = "bench/RESULTS.md";
    private const int HeaderLines = 2;

    private readonly List<string> _lines = [.. File.ReadLines(FilePath)];

    /// <summary>Replaces the rows of a peer's table, and the link to its plot.</summary>
    public void ReplacePeerTable(string section, IEnumerable<string[]> rows, string plot) =>
        Replace(section, _ => [.. rows.Select(Line), "", $"![The ratios of the table above]({plot})"]);

    /// <summary>Replaces one section's rows in a table whose first column names the section. The rows are sorted by that column.</summary>
    public void ReplaceSectionRows(string table, string section, IEnumerable<string[]> rows) =>
        Replace(table, old =>
            old.Where(line => SectionOf(line) != section)
                .Concat(rows.Select(cells => Line([section, .. cells])))
                .OrderBy(SectionOf, StringComparer.Ordinal)
        );

    public void Save() => File.WriteAllLines(FilePath, _lines);

    private void Replace(string table, Func<List<string>, IEnumerable<string>> rewrite)
    {
        var (begin, end) = (_lines.IndexOf($"<!-- begin {table} -->"), _lines.IndexOf($"<!-- end {table} -->"));
        var first = _lines.FindIndex(begin + 1, line => line.StartsWith('|')) + HeaderLines;
        if (begin < 0 || first < begin || end < first)
            throw new InvalidDataException($"{FilePath} has no table between <!-- begin {table} --> and <!-- end {table} -->.");
        List<string> rows = [.. rewrite(_lines[first..end].FindAll(line => line.StartsWith('|'))), ""];
        _lines.RemoveRange(first, end - first);
        _lines.InsertRange(first, rows);
    }

    private static string Line(string[] cells) => $"| {string.Join(" | ", cells)} |";

    private static string SectionOf(string line) => line.Split('|', StringSplitOptions.TrimEntries)[1];
}
