namespace LogCluster.Storage.Directories;

/// <summary>
/// Names the files in a log directory that take what does not fit into memory. They end with their process, so a start deletes them. They
/// are files and no directories, because Kafka refuses a log directory that has an unknown one.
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
