using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Simulation.Scenarios;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Disk;

namespace LogCluster.Simulation.InjectedBugs;

/// <summary>Finds the files of a data directory by their names.</summary>
internal static class DataFiles
{
    private const string MetadataDirectory = "/__cluster_metadata-0/";

    public static bool IsMetadata(string path) => path.Contains(MetadataDirectory, StringComparison.Ordinal);

    public static bool IsCheckpointOfLogs(string path) =>
        Path.GetFileNameWithoutExtension(path)
            is OffsetCheckpoint.RecoveryPointFile
                or OffsetCheckpoint.LogStartFile
                or OffsetCheckpoint.CleanerFile;

    public static bool IsLog(string path) => Has(path, ".log") && !IsMetadata(path);

    /// <summary>The batches that a compaction or a repair is writing.</summary>
    public static bool IsCleanedLog(string path) => Has(path, ".cleaned") && path.Contains(".log.", StringComparison.Ordinal);

    public static bool IsJournal(string path) => Path.GetFileName(path).StartsWith("journal-", StringComparison.Ordinal);

    public static bool Has(string path, string extension) => path.EndsWith(extension, StringComparison.Ordinal);

    /// <summary>The directories of the partitions, without internal topics and deleted partitions.</summary>
    public static IEnumerable<string> PartitionDirectories(SimulatedDisk disk) =>
        disk.DirectoryExists(SimulatedBroker.DataDirectory)
            ? disk.ListDirectories(SimulatedBroker.DataDirectory)
                .Where(name => !name.Contains('.', StringComparison.Ordinal) && !name.StartsWith("__", StringComparison.Ordinal))
                .Select(name => $"{SimulatedBroker.DataDirectory}/{name}")
            : [];

    /// <summary>The paths of a partition's files, ordered by base offset.</summary>
    public static IReadOnlyList<string> Files(SimulatedDisk disk, string directory, string extension) =>
        [.. disk.ListFiles(directory).Where(name => Has(name, extension)).Select(name => $"{directory}/{name}")];

    /// <summary>The end of the sound batches that follow each other from offset 0 on.</summary>
    /// <param name="isTiered">The bucket has the batches before the first segment.</param>
    public static long SoundEnd(SimulatedDisk disk, string directory, bool isTiered)
    {
        var segments = Files(disk, directory, ".log");
        var end = isTiered && segments is [var first, ..] ? BaseOffset(first) : 0;
        foreach (var path in segments)
        {
            foreach (var batch in new RecordBatchEnumerator(Read(disk, path)))
            {
                if (batch.BaseOffset != end || !batch.IsCrcValid())
                    return end;
                end = batch.Header.NextOffset;
            }
        }

        return end;
    }

    public static byte[] Read(SimulatedDisk disk, string path)
    {
        using var file = disk.Open(path, DiskOpen.ReadOnly);
        var bytes = new byte[file.Length];
        file.Read(0, bytes);
        return bytes;
    }

    public static long BaseOffset(string path) =>
        long.Parse(Path.GetFileNameWithoutExtension(path), System.Globalization.CultureInfo.InvariantCulture);
}
