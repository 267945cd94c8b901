using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage.Directories;

/// <summary>
/// Creates the logs that a refetch fills, and replaces the old logs with them (docs/internals/replication.md#refetch-after-compaction). A
/// crash at any step leaves the old log or the complete replacement. Thread-safe; methods throw <see cref="IOException"/>.
/// <list type="number">
/// <item>An incomplete replacement is a <c>-delete</c> directory, so the next start of LogCluster or Kafka deletes it.</item>
/// <item>A complete replacement becomes a future log. A start deletes it if the old log exists, and otherwise promotes it.</item>
/// <item>The old log is removed, and the future log is promoted.</item>
/// </list>
/// </summary>
public sealed class ReplacementLogs
{
    private readonly DirectoryLogs _logs;
    private readonly FutureLogs _futures;

    internal ReplacementLogs(DirectoryLogs logs, FutureLogs futures) => (_logs, _futures) = (logs, futures);

    /// <summary>Creates an empty log. The caller must pass it to <see cref="Install"/> or <see cref="Discard"/>.</summary>
    public PartitionLog Create(TopicPartition partition, Uuid topicId, LogConfig config, long wallClockMs)
    {
        lock (_logs.Sync)
        {
            var path = _logs.NewPath(partition, PartitionDirectoryKind.Deleting);
            if (_logs.Disk.DirectoryExists(path))
                throw new IOException($"{path} already exists.");
            _logs.Disk.CreateDirectory(path);
            try
            {
                PartitionMetadata.Write(_logs.Disk, path, topicId, durable: false);
                var options = new LogOpenOptions { WallClockMs = wallClockMs, MarkIdBase = _logs.ReserveMarkIds() };
                var log = PartitionLog.Open(_logs.Disk, path, partition, config, options);
                log.TopicId = topicId;
                log.Flusher.OnDirectoryCreated();
                return log;
            }
            catch (IOException)
            {
                _logs.Removed.DeleteLater(Path.GetFileName(path), delayMs: 0);
                throw;
            }
        }
    }

    /// <summary>Closes a replacement and schedules its deletion, unless it was installed.</summary>
    public void Discard(PartitionLog replacement)
    {
        replacement.Dispose();
        if (!_logs.IsOffline && _logs.Disk.DirectoryExists(replacement.Directory))
            _logs.Removed.DeleteLater(Path.GetFileName(replacement.Directory), delayMs: 0);
    }

    /// <summary>Replaces the partition's log. Both log objects are closed; the directory then contains a new one.</summary>
    public void Install(PartitionLog replacement, long wallClockMs)
    {
        var partition = replacement.Partition;
        replacement.Close();
        lock (_logs.Sync)
        {
            if (!_logs.Current.TryGetValue(partition, out var old) || old.IsMoving)
                throw new IOException($"The log of {partition} is moving to another log directory.");
            var kind = HasSavedRecords(old) ? PartitionDirectoryKind.Stray : PartitionDirectoryKind.Deleting;
            // After a crash, the old checkpoint would make compaction skip keys of the replacement.
            old.ClearCompactedOffset();
            _logs.Checkpoints.Write();
            _logs.Futures.Add(partition, _logs.Reopen(replacement, _logs.NewPath(partition, PartitionDirectoryKind.Future), wallClockMs));
            _logs.Remove(_logs.Current, partition, kind);
            if (kind == PartitionDirectoryKind.Stray)
                _logs.Removed.KeepStrays(partition);
            _futures.Promote(partition, wallClockMs);
        }
    }

    /// <summary>Returns whether the directory contains truncated or damaged records, which only an operator may delete.</summary>
    private bool HasSavedRecords(PartitionLog log) =>
        _logs
            .Disk.ListFiles(log.Directory)
            .Any(name =>
                name.Contains(TruncatedRecords.Extension, StringComparison.Ordinal)
                || name.Contains(DamagedData.Suffix, StringComparison.Ordinal)
            );
}
