namespace LogCluster.Storage.Directories;

/// <summary>
/// Names the temporary files in a log directory for data that does not fit into memory. Startup deletes those of earlier processes. They
/// use no subdirectory, because Kafka rejects a log directory with unknown subdirectories.
/// </summary>
public static class SpillFiles
{
    private const string Prefix = "spill-";
    private const string Suffix = ".tmp";

    public static string PathOf(LogDirectory directory, Uuid id) => Path.Combine(directory.Path, $"{Prefix}{id}{Suffix}");

    internal static bool IsName(string name) =>
        name.StartsWith(Prefix, StringComparison.Ordinal)
        && name.EndsWith(Suffix, StringComparison.Ordinal)
        && Uuid.TryParse(name[Prefix.Length..^Suffix.Length], out _);
}
