using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Records;
using LogCluster.Replication.Snapshots;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;

namespace LogCluster.Node.Quorum;

/// <summary>
/// Reads and writes <c>bootstrap.checkpoint</c>, next to meta.properties. It contains a new cluster's initial records in snapshot format
/// (KIP-778). The first active controller appends its own copy to the log; afterwards the file is unused. Kafka 4.4 stores these records in
/// the first metadata snapshot instead (KIP-1170).
/// </summary>
public static class BootstrapFile
{
    private const string Name = "bootstrap.checkpoint";
    private const string FirstSnapshot = $"{LogDirectory.MetadataTopic}-0/00000000000000000000-0000000000.checkpoint";

    /// <summary>Writes the bootstrap file with the initial feature levels and users.</summary>
    /// <param name="levels">Null for the defaults.</param>
    public static void Write(
        IDisk disk,
        string directory,
        QuorumRecords format,
        IReadOnlyList<(string Name, short Level)>? levels = null,
        IReadOnlyList<IMetadataRecord>? users = null
    )
    {
        using var file = SnapshotStore.CreateNamed(disk, directory, Name, format);
        foreach (var (name, level) in levels ?? FeatureLevels.Finalized)
            file.Append(MetadataRecordCodec.Write(new FeatureLevelRecord { Name = name, FeatureLevel = level }));
        foreach (var user in users ?? [])
            file.Append(MetadataRecordCodec.Write(user));
        file.Complete();
    }

    /// <summary>
    /// Reads the bootstrap records; null if the file is missing or corrupt. Used in an initialized cluster, which rarely needs them.
    /// </summary>
    public static IReadOnlyList<IMetadataRecord>? TryRead(IDisk disk, string directory, QuorumRecords format)
    {
        try
        {
            return Read(disk, directory, format);
        }
        catch (Exception e) when (e is IOException or InvalidDataException)
        {
            return null;
        }
    }

    /// <summary>
    /// Reads a new cluster's bootstrap records; null if there are none. Throws <see cref="InvalidDataException"/> if the file is corrupt.
    /// </summary>
    public static IReadOnlyList<IMetadataRecord>? Read(IDisk disk, string directory, QuorumRecords format) =>
        ReadFile(disk, Path.Combine(directory, Name), format)
        ?? (ReadFile(disk, Path.Combine(directory, FirstSnapshot), format) is [_, ..] records ? records : null);

    private static List<IMetadataRecord>? ReadFile(IDisk disk, string path, QuorumRecords format)
    {
        if (!disk.FileExists(path))
            return null;
        var found = new List<IMetadataRecord>();
        using var reader = SnapshotStore.OpenNamed(disk, path, format);
        while (reader.MoveNext())
        {
            using var records = new RecordReader(reader.Batch);
            while (records.MoveNext())
                found.Add(
                    MetadataRecordFrame.Read(records.Current.Value.ToArray(), out _, out var error)
                        ?? throw new InvalidDataException($"{path} is damaged: {error}.")
                );
        }

        return found;
    }
}
