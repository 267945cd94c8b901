namespace LogCluster.Interop.Drivers;

/// <summary>Reads files with Kafka's own programs.</summary>
internal static class KafkaDump
{
    private const int ShellAttemptsMax = 10;

    private static readonly string[] Faults =
    [
        "isvalid: false",
        "Mismatches",
        "Non-consecutive",
        "timestamp mismatch",
        "Exception",
        "out of order",
        "corrupt",
    ];

    /// <summary>Runs <c>kafka-dump-log</c>, which must not find a fault.</summary>
    public static async Task<string> ReadAsync(IEnumerable<string> files, params string[] options)
    {
        var said = await KafkaTools.Run("dump-log", ["--deep-iteration", .. options, "--files", string.Join(',', files)]).OutputAsync();
        Assert.All(Faults, fault => Assert.DoesNotContain(fault, said, StringComparison.OrdinalIgnoreCase));
        return said;
    }

    /// <summary>
    /// The paths below a path of a metadata snapshot, from <c>kafka-metadata-shell</c>. The shell may respond after it has read only the
    /// first batch, so this method restarts it until it prints everything in <paramref name="expected"/>.
    /// </summary>
    public static async Task<string> FindInSnapshotAsync(string snapshot, string path, IEnumerable<string> expected)
    {
        // The shell locks the directory, which a running node has locked already.
        var copy = Directory.CreateTempSubdirectory("logcluster-snapshot-");
        try
        {
            var file = Path.Combine(copy.FullName, Path.GetFileName(snapshot));
            File.Copy(snapshot, file);
            var shell = new Tool(KafkaTools.Script, "metadata-shell", "--snapshot", file, "find", path) { TimeLimit = Wait.DefaultTimeout };
            for (var attempt = 1; ; attempt++)
            {
                try
                {
                    var paths = await shell.OutputAsync();
                    if (expected.All(paths.Contains) || attempt == ShellAttemptsMax)
                        return paths;
                }
                catch (TimeoutException) when (attempt < ShellAttemptsMax)
                {
                    // On a busy machine, the shell sometimes hangs after it has read the whole snapshot.
                }
            }
        }
        finally
        {
            copy.Delete(recursive: true);
        }
    }
}
