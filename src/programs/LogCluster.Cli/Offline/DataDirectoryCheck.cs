using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;

namespace LogCluster.Cli.Offline;

/// <summary>
/// Verifies each file of a data directory and their mutual consistency, without changing anything. Normal crash leftovers are not faults:
/// stale checkpoints, temporary files and missing indexes. Anything else that startup would truncate or rebuild is a fault. Single use.
/// </summary>
internal sealed class DataDirectoryCheck(string directory, VerifyReport report)
{
    private SortedDictionary<TopicPartition, long> _recoveryPoints = [];
    private SortedDictionary<TopicPartition, long> _logStarts = [];
    private SortedDictionary<TopicPartition, long> _highWatermarks = [];
    private SortedDictionary<TopicPartition, long> _cleaned = [];

    public void Run(CancellationToken cancellation)
    {
        report.WasCleanlyClosed = File.Exists(PathOf(CleanShutdownMarker.FileName));
        SmallFileCheck.Properties(directory, report);
        SmallFileCheck.CleanShutdown(PathOf(CleanShutdownMarker.FileName), report);
        ReadCheckpoints();
        CheckSnapshots(directory);
        foreach (var name in PosixDisk.Instance.ListDirectories(directory))
        {
            cancellation.ThrowIfCancellationRequested();
            if (!PartitionDirectoryName.TryParse(name, out var parsed) || parsed.Kind == PartitionDirectoryKind.Deleting)
                continue;
            // The node did not close such a log, and may have set it aside because it is damaged.
            if (parsed.Kind == PartitionDirectoryKind.Stray)
                report.AddRemark(Path.Combine(directory, name), "was set aside, and no node reads it; name this directory to check it");
            else
                CheckPartition(Path.Combine(directory, name), parsed, cancellation);
        }
    }

    /// <summary>Verifies a single partition, using the checkpoints of its parent data directory if it has one.</summary>
    public void RunPartition(string name, CancellationToken cancellation)
    {
        var isValid = PartitionDirectoryName.TryParse(name, out var parsed);
        Invariant.Check(isValid);
        report.WasCleanlyClosed = File.Exists(PathOf(CleanShutdownMarker.FileName));
        if (File.Exists(PathOf(MetaProperties.FileName)))
            ReadCheckpoints();
        CheckPartition(Path.Combine(directory, name), parsed, cancellation);
    }

    private void ReadCheckpoints()
    {
        _recoveryPoints = SmallFileCheck.Offsets(PathOf(OffsetCheckpoint.RecoveryPointFile), report);
        _logStarts = SmallFileCheck.Offsets(PathOf(OffsetCheckpoint.LogStartFile), report);
        _highWatermarks = SmallFileCheck.Offsets(PathOf(OffsetCheckpoint.HighWatermarkFile), report);
        _cleaned = SmallFileCheck.Offsets(PathOf(OffsetCheckpoint.CleanerFile), report);
    }

    /// <summary>
    /// Returns whether a node is using the directory, by briefly acquiring its lock. Returns false if the lock file is inaccessible.
    /// </summary>
    public static bool IsInUse(string directory)
    {
        var path = Path.Combine(directory, LogDirectory.LockFile);
        try
        {
            using var taken = File.Exists(path) ? PosixDisk.Instance.TryLock(path) : null;
            return taken is null && File.Exists(path);
        }
        catch (IOException)
        {
            return false;
        }
    }

    /// <summary>Returns whether a path is a partition directory: it is named like a partition, and has no subdirectories.</summary>
    public static bool IsPartition(string path) =>
        PartitionDirectoryName.TryParse(Path.GetFileName(Path.TrimEndingDirectorySeparator(Path.GetFullPath(path))), out _)
        && Directory.Exists(path)
        && !File.Exists(Path.Combine(path, MetaProperties.FileName))
        && Directory.GetDirectories(path).Length == 0;

    private string PathOf(string name) => Path.Combine(directory, name);

    private void CheckSnapshots(string where)
    {
        foreach (var file in PosixDisk.Instance.ListFiles(where).Select(name => DataFile.Of(Path.Combine(where, name))))
        {
            if (file.Kind == DataFileKind.MetadataSnapshot && file.FilePath.EndsWith(".checkpoint", StringComparison.Ordinal))
                MetadataSnapshotCheck.Run(file, report);
        }
    }

    private void CheckPartition(string path, PartitionDirectoryName name, CancellationToken cancellation)
    {
        report.Partitions++;
        // Checkpoints describe the log in use, not one that is being moved or was set aside.
        var isInUse = name.Kind == PartitionDirectoryKind.Log;
        var isMetadata = name.Partition.Topic == LogDirectory.MetadataTopic;
        var logStart = isInUse ? _logStarts.GetValueOrDefault(name.Partition) : 0;
        SmallFileCheck.PartitionId(path, report);
        var log = new LogCheck(path, name.Partition, MayHaveGaps(name.Partition), logStart, report);
        log.Run(cancellation);
        if (isMetadata)
            CheckMetadata(path, log);
        if (!isInUse || log.EndOffset < 0)
            return;
        CheckNotBeyond(log.LastFile, OffsetCheckpoint.RecoveryPointFile, _recoveryPoints, name.Partition, log.EndOffset);
        CheckNotBeyond(PathOf(OffsetCheckpoint.LogStartFile), OffsetCheckpoint.LogStartFile, _logStarts, name.Partition, log.EndOffset);
        CheckNotBeyond(log.LastFile, OffsetCheckpoint.HighWatermarkFile, _highWatermarks, name.Partition, log.EndOffset);
    }

    /// <summary>
    /// Returns whether compaction may have left offset gaps: true for compacted internal topics and logs that the cleaner has processed.
    /// </summary>
    private bool MayHaveGaps(TopicPartition partition) =>
        _cleaned.ContainsKey(partition)
        || (partition.Topic.StartsWith("__", StringComparison.Ordinal) && partition.Topic != LogDirectory.MetadataTopic);

    /// <summary>Reports a fault if a checkpointed offset is beyond the log end offset.</summary>
    /// <param name="faulty">The file that is wrong: the log has lost its end, or the checkpoint is damaged.</param>
    private void CheckNotBeyond(
        string faulty,
        string checkpoint,
        SortedDictionary<TopicPartition, long> offsets,
        TopicPartition partition,
        long endOffset
    )
    {
        if (offsets.TryGetValue(partition, out var offset) && offset > endOffset)
            report.Add(faulty, $"the log of {partition} ends at offset {endOffset}, but {checkpoint} has {offset}", offset: endOffset);
    }

    private void CheckMetadata(string path, LogCheck log)
    {
        CheckSnapshots(path);
        var quorumState = Path.Combine(path, "quorum-state");
        if (SmallFileCheck.QuorumEpoch(quorumState, report) is { } epoch && epoch < log.LastEpoch)
            report.Add(quorumState, $"has epoch {epoch}, but the log has epoch {log.LastEpoch}");
        var snapshots = PosixDisk
            .Instance.ListFiles(path)
            .Select(name => DataFile.Of(Path.Combine(path, name)))
            .Where(file => file.Kind == DataFileKind.MetadataSnapshot)
            .Select(file => file.BaseOffset)
            .ToList();
        if (log.FirstOffset > 0 && !snapshots.Exists(end => end >= log.FirstOffset))
            report.Add(
                path,
                $"the log starts at offset {log.FirstOffset}, and no snapshot covers the offsets before it",
                offset: log.FirstOffset
            );
    }
}
