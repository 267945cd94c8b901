namespace LogCluster.Rules;

/// <summary>The topic settings that determine how nodes and tools choose the partition of a key.</summary>
public static class TopicPartitioners
{
    /// <summary>The setting that selects the partitioner. Unless it is set, it has the value of <see cref="DetectedKey"/>.</summary>
    public const string SettingKey = "key.partitioner";

    /// <summary>The internal setting in which a partition leader stores the partitioner of the topic's producers, once.</summary>
    public const string DetectedKey = "key.partitioner.detected";

    /// <summary>Returns the configured or detected partitioner; null while there is neither.</summary>
    /// <param name="settings">The topic's own settings.</param>
    public static UsualPartitioner? Find(IReadOnlyDictionary<string, string> settings) =>
        Parse(settings.GetValueOrDefault(SettingKey) ?? settings.GetValueOrDefault(DetectedKey));

    /// <summary>Returns whether a client id belongs to logctl or the web console.</summary>
    public static bool IsTool(string clientId) => clientId is "logctl" or "console";

    public static UsualPartitioner? Parse(string? name) =>
        Enum.TryParse<UsualPartitioner>(name, ignoreCase: true, out var partitioner) ? partitioner : null;

    /// <summary>Returns the value that selects a partitioner in <see cref="SettingKey"/>.</summary>
    public static string NameOf(UsualPartitioner partitioner) => $"{partitioner}".ToLowerInvariant();
}
