namespace LogCluster.Replication.Tests;

/// <summary>
/// Tricky histories in text files, with commands, and the actions of the replicas below them. LOGCLUSTER_UPDATE_SNAPSHOTS=1 writes the
/// current actions. Read the difference before you commit it.
/// </summary>
internal static class TranscriptFile
{
    private const string Separator = "----";

    public static TheoryData<string> NamesIn(string directory) =>
        [.. Directory.GetFiles(directory, "*.txt").Select(file => Path.GetFileNameWithoutExtension(file)).Order(StringComparer.Ordinal)];

    public static void Check(string directory, string name, Func<string, IEnumerable<string>> run)
    {
        var file = Path.Combine(directory, name + ".txt");
        var written = File.ReadAllText(file);
        var actual = Play(written, run);
        if (Environment.GetEnvironmentVariable("LOGCLUSTER_UPDATE_SNAPSHOTS") == "1")
            File.WriteAllText(file, actual);
        else
            Assert.Equal(written, actual);
    }

    /// <summary>Empty lines separate blocks. A block without a command is a comment.</summary>
    private static string Play(string transcript, Func<string, IEnumerable<string>> run)
    {
        var blocks = transcript
            .TrimEnd()
            .Split("\n\n")
            .Select(block =>
            {
                var lines = block.Split('\n').TakeWhile(line => line != Separator).ToList();
                var commands = lines.Where(line => !line.StartsWith('#')).ToList();
                return commands.Count == 0
                    ? string.Join('\n', lines)
                    : string.Join('\n', [.. lines, Separator, .. commands.SelectMany(run)]);
            });
        return string.Join("\n\n", blocks) + "\n";
    }
}
