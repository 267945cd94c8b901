namespace LogCluster.Harness;

/// <summary>A generated page in docs/reference. With LOGCLUSTER_UPDATE_SNAPSHOTS=1 a test writes it instead of comparing it.</summary>
public static class ReferencePage
{
    private const int ColumnsMax = 140;

    /// <param name="blocks">Headings, paragraphs and tables, in Markdown.</param>
    public static void Check(string name, params IEnumerable<string> blocks)
    {
        var path = Path.Combine(Repository.Root, "docs/reference", name);
        var text = $"<!-- \"make docs\" generates this page from the code. -->\n{string.Join("\n\n", blocks)}\n";
        text = string.Join('\n', text.Split('\n').SelectMany(Wrap));
        if (Environment.GetEnvironmentVariable("LOGCLUSTER_UPDATE_SNAPSHOTS") == "1")
            File.WriteAllText(path, text);
        if (File.ReadAllText(path) != text)
            throw new InvalidOperationException($"docs/reference/{name} differs from the code: run make docs");
    }

    public static string Table(string[] columns, IEnumerable<string[]> rows) =>
        string.Join('\n', rows.Prepend([.. columns.Select(_ => "---")]).Prepend(columns).Select(Row));

    public static string Verbatim(string text) => $"```text\n{text.Trim()}\n```";

    /// <summary>A line of a help text continues below its last column. Markdown cannot break the row of a table.</summary>
    private static IEnumerable<string> Wrap(string line)
    {
        var gap = line.LastIndexOf("  ", StringComparison.Ordinal);
        var indent = new string(' ', gap < 0 ? 0 : Math.Min(gap + 2, ColumnsMax / 2));
        while (line.Length > ColumnsMax && line[0] != '|' && line.LastIndexOf(' ', ColumnsMax) is var end && end > indent.Length)
        {
            yield return line[..end].TrimEnd();
            line = indent + line[(end + 1)..].TrimStart();
        }

        yield return line;
    }

    private static string Row(string[] cells) =>
        $"| {string.Join(" | ", cells.Select(cell => cell.Replace("|", "\\|", StringComparison.Ordinal)))} |";
}
