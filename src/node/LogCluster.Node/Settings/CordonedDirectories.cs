using LogCluster.Metadata.Configuration;

namespace LogCluster.Node.Settings;

/// <summary>
/// <c>cordoned.log.dirs</c> (KIP-1066): the log directories that get no new partitions, named as in <c>log.dirs</c>; <c>*</c> alone means
/// all of them.
/// </summary>
public static class CordonedDirectories
{
    public const string Key = "cordoned.log.dirs";

    private const string Every = "*";

    private static IEnumerable<string> LogDirectories(NodeConfig config) => Trimmed(config.LogDirectories);

    private static IEnumerable<string> Trimmed(string[] paths) => paths.Select(path => Path.TrimEndingDirectorySeparator(path));

    /// <summary>
    /// Validates a <c>cordoned.log.dirs</c> value against a node's log directories. Returns an error message, or null if it is valid.
    /// </summary>
    public static string? FaultOf(string? value, NodeConfig config)
    {
        var cordoned = ConfigDefinition.SplitList(value ?? "");
        if (cordoned is [Every])
            return null;
        if (cordoned.Contains(Every, StringComparer.Ordinal))
            return $"{Key} has {Every} for all log directories, and must not also list individual directories.";
        return Trimmed(cordoned).Except(LogDirectories(config), StringComparer.Ordinal).FirstOrDefault() is { } unknown
            ? $"{Key} lists {unknown}, which is not among log.dirs."
            : null;
    }

    /// <summary>
    /// Returns the cordoned directories, spelled as in <c>log.dirs</c>. Unknown names are ignored, because a controller accepts any value
    /// for another node.
    /// </summary>
    public static IEnumerable<string> Of(NodeConfig config)
    {
        var named = Trimmed(config.CordonedLogDirs).ToList();
        return LogDirectories(config)
            .Where(directory => named.Contains(directory, StringComparer.Ordinal) || named.Contains(Every, StringComparer.Ordinal));
    }
}
