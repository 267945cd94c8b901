namespace LogCluster.Golden;

/// <summary>The directory of the golden files: LOGCLUSTER_GOLDEN, or tests/golden by default.</summary>
public static class GoldenFiles
{
    public static string Root { get; } =
        Environment.GetEnvironmentVariable("LOGCLUSTER_GOLDEN") is { Length: > 0 } named
            ? named
            : Path.Combine(RepositoryRoot(), "tests", "golden");

    public static string RepositoryRoot()
    {
        for (var directory = AppContext.BaseDirectory; directory is not null; directory = Path.GetDirectoryName(directory))
        {
            if (File.Exists(Path.Combine(directory, "LogCluster.sln")))
                return directory;
        }

        throw new InvalidOperationException("No parent directory of the program has LogCluster.sln.");
    }
}
