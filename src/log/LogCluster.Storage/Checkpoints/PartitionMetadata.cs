namespace LogCluster.Storage.Checkpoints;

/// <summary><c>partition.metadata</c>: the topic id of a partition directory, as a new topic may reuse the name (KIP-516).</summary>
public static class PartitionMetadata
{
    public const string FileName = "partition.metadata";

    /// <summary>
    /// Reads the topic id of a log. Null when the file is missing, torn or unreadable; the id then comes from the cluster's metadata.
    /// </summary>
    public static Uuid? Read(IDisk disk, string partitionDirectory)
    {
        if (disk.TryReadHint(Path.Combine(partitionDirectory, FileName)) is not { } text)
            return null;
        var lines = text.Split('\n', StringSplitOptions.TrimEntries);
        const string Key = "topic_id: ";
        return
            lines.Length >= 2
            && lines[0] is "version: 0"
            && lines[1].StartsWith(Key, StringComparison.Ordinal)
            && Uuid.TryParse(lines[1][Key.Length..], out var id)
            ? id
            : null;
    }

    /// <summary>
    /// Returns whether a topic id differs from the expected id in up to three characters, which indicates corruption. The file has no
    /// checksum, but the random ids of two topics differ in nearly all characters.
    /// </summary>
    public static bool IsDamaged(Uuid found, Uuid expected) =>
        found.ToString().Zip(expected.ToString()).Count(pair => pair.First != pair.Second) is >= 1 and <= 3;

    public static void Write(IDisk disk, string partitionDirectory, Uuid topicId, bool durable) =>
        disk.ReplaceText(Path.Combine(partitionDirectory, FileName), $"version: 0\ntopic_id: {topicId}", durable);
}
