using LogCluster.Cli.Output;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Segments;

namespace LogCluster.Cli.Offline;

/// <summary>A file of a data directory, with its kind and its partition.</summary>
internal sealed record DataFile(string FilePath, DataFileKind Kind, TopicPartition? Partition, long BaseOffset)
{
    private const string SnapshotSuffix = ".checkpoint";
    private static readonly string[] TemporarySuffixes = [SegmentFile.Deleted, SegmentFile.Swap, SegmentFile.Cleaned];

    private static readonly string[] OffsetCheckpoints =
    [
        OffsetCheckpoint.RecoveryPointFile,
        OffsetCheckpoint.LogStartFile,
        OffsetCheckpoint.HighWatermarkFile,
        OffsetCheckpoint.CleanerFile,
    ];

    /// <summary>The last two parts of the path, for messages.</summary>
    public string ShortName =>
        Path.Combine(Path.GetFileName(Path.GetDirectoryName(Path.GetFullPath(FilePath))) ?? "", Path.GetFileName(FilePath));

    /// <summary>
    /// Classifies a file by its path. Ignores the suffix of a file that is being deleted or swapped in, so it has the kind of the original
    /// file.
    /// </summary>
    public static DataFile Of(string path)
    {
        var name = Path.GetFileName(path);
        foreach (var suffix in TemporarySuffixes.Where(suffix => name.EndsWith(suffix, StringComparison.Ordinal)))
            name = name[..^suffix.Length];
        var directory = Path.GetFileName(Path.GetDirectoryName(Path.GetFullPath(path))) ?? "";
        TopicPartition? partition = PartitionDirectoryName.TryParse(directory, out var parsed) ? parsed.Partition : null;
        return new DataFile(path, KindOf(name, out var baseOffset), partition, baseOffset);
    }

    private static DataFileKind KindOf(string name, out long baseOffset)
    {
        baseOffset = -1;
        if (SegmentFile.TryParse(name, SegmentFile.Log, out baseOffset))
            return DataFileKind.Segment;
        if (SegmentFile.TryParse(name, SegmentFile.OffsetIndex, out baseOffset))
            return DataFileKind.OffsetIndex;
        if (SegmentFile.TryParse(name, SegmentFile.TimeIndex, out baseOffset))
            return DataFileKind.TimeIndex;
        if (SegmentFile.TryParse(name, SegmentFile.TransactionIndex, out baseOffset))
            return DataFileKind.TransactionIndex;
        if (SegmentFile.TryParse(name, SegmentFile.Snapshot, out baseOffset))
            return DataFileKind.ProducerSnapshot;
        if (OffsetCheckpoints.Contains(name))
            return DataFileKind.OffsetCheckpoint;
        if (name.EndsWith(SnapshotSuffix, StringComparison.Ordinal))
        {
            // END-EPOCH.checkpoint; bootstrap.checkpoint has neither.
            if (name.Length > SegmentFile.OffsetDigits && long.TryParse(name.AsSpan(0, SegmentFile.OffsetDigits), out var endOffset))
                baseOffset = endOffset;
            return DataFileKind.MetadataSnapshot;
        }

        return name switch
        {
            LeaderEpochCheckpoint.FileName => DataFileKind.LeaderEpochs,
            PartitionMetadata.FileName => DataFileKind.PartitionMetadata,
            MetaProperties.FileName => DataFileKind.MetaProperties,
            CleanShutdownMarker.FileName => DataFileKind.CleanShutdown,
            "quorum-state" => DataFileKind.QuorumState,
            _ => DataFileKind.Unknown,
        };
    }
}

/// <summary>The kind of a file in a data directory, derived from its name.</summary>
internal enum DataFileKind
{
    Unknown,
    Segment,
    OffsetIndex,
    TimeIndex,
    TransactionIndex,
    ProducerSnapshot,

    /// <summary>A snapshot of the metadata log, or <c>bootstrap.checkpoint</c>: batches between a header and a footer (KIP-630).</summary>
    MetadataSnapshot,
    LeaderEpochs,

    /// <summary>A checkpoint file that stores one offset per partition.</summary>
    OffsetCheckpoint,
    PartitionMetadata,
    MetaProperties,
    QuorumState,
    CleanShutdown,
}

/// <summary>Lists the files below a path in a readable order.</summary>
internal static class DataTree
{
    private static readonly string[] TemporarySuffixes =
    [
        SegmentFile.Deleted,
        SegmentFile.Swap,
        SegmentFile.Cleaned,
        ".tmp",
        LogDirectory.LockFile,
        ".part",
    ];

    /// <summary>
    /// Returns the file itself, or the files of a directory followed by those of its subdirectories. Temporary files are included only with
    /// <paramref name="withAll"/>.
    /// </summary>
    public static IEnumerable<DataFile> Files(string path, bool withAll)
    {
        if (File.Exists(path))
            return [DataFile.Of(path)];
        if (!Directory.Exists(path))
            throw new LogctlException($"{path}: no such file or directory.");
        var files = PosixDisk
            .Instance.ListFiles(path)
            .Where(name => withAll || !TemporarySuffixes.Any(suffix => name.EndsWith(suffix, StringComparison.Ordinal)))
            .Select(name => DataFile.Of(Path.Combine(path, name)));
        var directories = PosixDisk
            .Instance.ListDirectories(path)
            .Select(name => (Name: name, IsPartition: PartitionDirectoryName.TryParse(name, out var parsed), parsed.Partition, parsed.Kind))
            .Where(directory => withAll || !directory.IsPartition || directory.Kind == PartitionDirectoryKind.Log)
            .OrderBy(directory => directory.IsPartition)
            .ThenBy(directory => directory.Partition)
            .ThenBy(directory => directory.Name, StringComparer.Ordinal);
        return files.Concat(directories.SelectMany(directory => Files(Path.Combine(path, directory.Name), withAll)));
    }

    /// <summary>Reads the log start offset of the file's partition, from the checkpoint of its data directory; 0 without one.</summary>
    public static long LogStartOffset(DataFile file)
    {
        if (
            file.Partition is not { } partition
            || Path.GetDirectoryName(Path.GetDirectoryName(Path.GetFullPath(file.FilePath))) is not { } directory
        )
            return 0;
        return OffsetCheckpoint
            .Read(PosixDisk.Instance, Path.Combine(directory, OffsetCheckpoint.LogStartFile))
            .GetValueOrDefault(partition);
    }
}
