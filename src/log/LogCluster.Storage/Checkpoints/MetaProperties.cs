using System.Globalization;

namespace LogCluster.Storage.Checkpoints;

/// <summary><c>meta.properties</c>, the identity of a log directory: its cluster and node (KIP-631), and its own id (KIP-858).</summary>
public sealed record MetaProperties(string ClusterId, NodeId NodeId, Uuid DirectoryId)
{
    public const string FileName = "meta.properties";

    /// <summary>
    /// Reads the identity of a log directory. Null when the directory was never formatted; throws <see cref="InvalidDataException"/> when
    /// the file is damaged.
    /// </summary>
    public static MetaProperties? Read(IDisk disk, string directory)
    {
        var path = Path.Combine(directory, FileName);
        if (disk.TryReadText(path) is not { } text)
            return null;
        var properties = new SortedDictionary<string, string>(StringComparer.Ordinal);
        foreach (var (_, key, value) in PropertiesFile.Parse(text.Split('\n', StringSplitOptions.TrimEntries)))
            properties[key] = value;

        var node = properties.GetValueOrDefault("node.id") ?? properties.GetValueOrDefault("broker.id");
        if (
            !int.TryParse(node, NumberStyles.None, CultureInfo.InvariantCulture, out var nodeId)
            || !properties.TryGetValue("cluster.id", out var clusterId)
            || clusterId.Length == 0
        )
        {
            throw new InvalidDataException(
                $"{path} is damaged: node.id or cluster.id is missing. Restore the file from a backup, or add both lines."
            );
        }

        var directoryId = Uuid.Zero;
        if (properties.TryGetValue("directory.id", out var id) && !Uuid.TryParse(id, out directoryId))
            throw new InvalidDataException($"{path} has an invalid directory.id: {id}");
        return new MetaProperties(clusterId, new NodeId(nodeId), directoryId);
    }

    /// <summary>Returns whether a broker in ZooKeeper mode wrote the directory's identity; false if the file cannot be read.</summary>
    public static bool IsFromZooKeeper(IDisk disk, string directory)
    {
        try
        {
            var lines = disk.TryReadText(Path.Combine(directory, FileName))?.Split('\n', StringSplitOptions.TrimEntries) ?? [];
            return PropertiesFile.Parse(lines).Any(entry => entry is (_, "version", "0"));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or InvalidDataException)
        {
            return false;
        }
    }

    public void Write(IDisk disk, string directory) =>
        disk.ReplaceText(
            Path.Combine(directory, FileName),
            $"version=1\ncluster.id={ClusterId}\nnode.id={NodeId}\n" + (DirectoryId.IsZero ? "" : $"directory.id={DirectoryId}\n")
        );
}
