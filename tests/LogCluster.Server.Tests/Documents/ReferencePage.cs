using LogCluster.Interop.Processes;

namespace LogCluster.Server.Tests.Documents;

/// <summary>A generated page in docs/reference. With LOGCLUSTER_UPDATE_SNAPSHOTS=1 a test writes it instead of comparing it.</summary>
internal static class ReferencePage
{
    /// <param name="blocks">Headings, paragraphs and tables, in Markdown.</param>
    public static void Check(string name, params IEnumerable<string> blocks)
    {
        var path = Path.Combine(Repository.Root, "docs/reference", name);
        var text = $"<!-- \"make docs\" generates this page from the code. -->\n{string.Join("\n\n", blocks)}\n";
        if (Environment.GetEnvironmentVariable("LOGCLUSTER_UPDATE_SNAPSHOTS") == "1")
            File.WriteAllText(path, text);
        Assert.True(File.ReadAllText(path) == text, $"docs/reference/{name} differs from the code: run make docs");
    }

    public static string Table(string[] columns, IEnumerable<string[]> rows) =>
        string.Join('\n', rows.Prepend([.. columns.Select(_ => "---")]).Prepend(columns).Select(Row));

    public static string Verbatim(string text) => $"```text\n{text.Trim()}\n```";

    private static string Row(string[] cells) =>
        $"| {string.Join(" | ", cells.Select(cell => cell.Replace("|", "\\|", StringComparison.Ordinal)))} |";
}
