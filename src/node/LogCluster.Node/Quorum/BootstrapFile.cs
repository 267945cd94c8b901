using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Records;
using LogCluster.Replication.Snapshots;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;

namespace LogCluster.Node.Quorum;

/// <summary>
/// <c>bootstrap.checkpoint</c> beside meta.properties: the first records of a new cluster, in the format of a snapshot (KIP-778). The first
/// active controller writes those of its own directory to the log. After that the file is not used. Kafka 4.4 puts these records into the
/// first snapshot of the metadata log instead (KIP-1170).
/// </summary>
public static class BootstrapFile
{
    private const string Name = "bootstrap.checkpoint";
    private const string FirstSnapshot = $"{LogDirectory.MetadataTopic}-0/00000000000000000000-0000000000.checkpoint";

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
        HideFromOthers(disk, directory);
    }

    /// <summary>The file may have the credentials of the first users.</summary>
    public static void HideFromOthers(IDisk disk, string directory) => disk.HideFromOthers(Path.Combine(directory, Name));

    /// <summary>
    /// Reads the records for a cluster that has begun, and so hardly needs them any more. Null if the file is missing or damaged.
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
    /// Reads the first records of a new cluster. Null if there are none. Throws <see cref="InvalidDataException"/> with one plain sentence
    /// if it is damaged.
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
