namespace LogCluster.LoadGenerator.Reports;

/// <summary>A part of the report that is measured and rewritten as a whole.</summary>
/// <param name="name">The name on the command line and in RESULTS.md.</param>
/// <param name="peer">The broker that all rows compare with; null for a section without a peer.</param>
internal abstract class Section(string name, string? peer)
{
    public string Name => name;

    public string? Peer => peer;

    /// <summary>A sentence that names the missing prerequisite and how to provide it; null if the section can run.</summary>
    public abstract string? Missing { get; }

    public abstract Task<(string PeerVersion, List<Row> Rows)> MeasureAsync();

    /// <summary>Returns the version in the file name of a jar; null if the class path has no such jar.</summary>
    /// <param name="classPath">Jars, and directories that end in <c>/*</c>, separated by colons.</param>
    protected static string? JarVersion(string? classPath, string artifact) =>
        (classPath ?? "")
            .Split(':')
            .SelectMany(entry => entry.EndsWith('*') && Directory.Exists(entry[..^1]) ? Directory.GetFiles(entry[..^1]) : [entry])
            .Where(File.Exists)
            .Select(Path.GetFileNameWithoutExtension)
            .FirstOrDefault(jar => jar!.StartsWith($"{artifact}-", StringComparison.Ordinal))
            ?[(artifact.Length + 1)..];

    /// <summary>Measures a target that has no peer.</summary>
    /// <param name="measure">Returns the value of each round.</param>
    protected static async Task<Row> MeasureAloneAsync(
        ReportOptions options,
        string metric,
        Target target,
        Func<Build, Task<double[]>> measure
    )
    {
        await Console.Error.WriteLineAsync($"{DateTime.UtcNow:HH:mm:ss} {metric}");
        return new(metric, target, await measure(options.Own));
    }
}
