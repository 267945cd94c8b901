using LogCluster.Storage.Checkpoints;

namespace LogCluster.Storage.Directories;

/// <summary>
/// Manages a log directory's checkpoint files: recovery points, log start offsets and high watermarks. The values read at startup are used
/// to open the logs. Thread-safe.
/// </summary>
internal sealed class LogCheckpoints
{
    /// <summary>The pause after a failed write of start offsets, so that the logs of one request share that attempt.</summary>
    private const long BackoffMs = 250;

    private readonly Lock _writing = new();

    /// <summary>Orders the callers of <see cref="TryWriteStartOf"/>, so that they share a write. Taken before all other locks.</summary>
    private readonly Lock _trimming = new();
    private readonly IDisk _disk;
    private readonly string _directory;
    private readonly Func<IReadOnlyList<PartitionLog>> _logs;
    private readonly Func<HashSet<TopicPartition>> _unopened;
    private readonly SortedDictionary<TopicPartition, long> _recoveryPoints;
    private readonly SortedDictionary<TopicPartition, long> _logStarts;
    private readonly SortedDictionary<TopicPartition, long> _cleaned;

    /// <summary>The partitions that have entries in the files now.</summary>
    private HashSet<TopicPartition> _withOffsets;
    private HashSet<TopicPartition> _withHighWatermark;

    /// <summary>The log start offsets that the last write covered, with or without an entry.</summary>
    private Dictionary<TopicPartition, long> _coveredStarts = [];
    private bool _hasCompacted;
    private int _removedCount;
    private int _writeCount;
    private long _nextAttemptMs = long.MinValue;

    /// <summary>Reads the checkpoint files of a log directory.</summary>
    /// <param name="logs">Returns the logs that the directory has now.</param>
    /// <param name="unopened">
    /// Returns the partitions whose logs could not be opened. Their entries are preserved for a later startup.
    /// </param>
    public LogCheckpoints(IDisk disk, string directory, Func<IReadOnlyList<PartitionLog>> logs, Func<HashSet<TopicPartition>> unopened)
    {
        (_disk, _directory, _logs, _unopened) = (disk, directory, logs, unopened);
        _recoveryPoints = Load(OffsetCheckpoint.RecoveryPointFile);
        _logStarts = Load(OffsetCheckpoint.LogStartFile);
        _cleaned = Load(OffsetCheckpoint.CleanerFile);
        _hasCompacted = _cleaned.Count > 0;
        HighWatermarks = Load(OffsetCheckpoint.HighWatermarkFile);
        _withOffsets = [.. _recoveryPoints.Keys, .. _logStarts.Keys];
        _withHighWatermark = [.. HighWatermarks.Keys];
    }

    /// <summary>The names of the checkpoint files that were corrupt at startup, and are ignored.</summary>
    public List<string> CorruptFiles { get; } = [];

    /// <summary>The checkpointed high watermarks at startup.</summary>
    public IReadOnlyDictionary<TopicPartition, long> HighWatermarks { get; }

    /// <summary>The checkpointed recovery points at startup.</summary>
    public IReadOnlyDictionary<TopicPartition, long> RecoveryPoints => _recoveryPoints;

    public long RecoveryPointOf(TopicPartition partition) => _recoveryPoints.GetValueOrDefault(partition);

    /// <summary>Returns a partition's checkpointed log start offset, or null if it has none.</summary>
    public long? LogStartOffsetOf(TopicPartition partition) => _logStarts.TryGetValue(partition, out var offset) ? offset : null;

    /// <summary>Returns the offset up to which a log was compacted; null if it never was.</summary>
    public long? CompactedOffsetOf(TopicPartition partition) => _cleaned.TryGetValue(partition, out var offset) ? offset : null;

    private SortedDictionary<TopicPartition, long> Load(string file)
    {
        var offsets = OffsetCheckpoint.TryParse(_disk.TryReadHint(Path.Combine(_directory, file)) ?? "");
        if (offsets is null)
            CorruptFiles.Add(file);
        return offsets ?? [];
    }

    private SortedDictionary<TopicPartition, long> Read(string file) => OffsetCheckpoint.Read(_disk, Path.Combine(_directory, file));

    /// <summary>Writes the recovery points and log start offsets. Repeats if a log is removed concurrently.</summary>
    public void Write()
    {
        while (true)
        {
            var (removedCount, writeCount) = (Volatile.Read(ref _removedCount), Volatile.Read(ref _writeCount));
            // A log that is truncated after its offsets were read calls this method itself, and writes after this call.
            var (logs, unopened) = (_logs(), _unopened());
            lock (_writing)
            {
                // Another call has written meanwhile, perhaps for a new log that this list lacks.
                if (writeCount != _writeCount)
                    continue;
                try
                {
                    WriteOffsets(logs, unopened);
                }
                finally
                {
                    Interlocked.Increment(ref _writeCount);
                }
            }

            if (removedCount == Volatile.Read(ref _removedCount))
                return;
        }
    }

    private void WriteOffsets(IReadOnlyList<PartitionLog> logs, HashSet<TopicPartition> unopened)
    {
        var covered = logs.DistinctBy(log => log.Partition).ToDictionary(log => log.Partition, log => log.LogStartOffset);
        var starts = logs.Where(log => log.LogStartOffset != log.View.BaseOffset || log.Config.IsTiered)
            .Select(log => KeyValuePair.Create(log.Partition, log.LogStartOffset))
            .ToList();
        Write(OffsetCheckpoint.RecoveryPointFile, logs.Select(log => KeyValuePair.Create(log.Partition, log.RecoveryPoint)), unopened);
        Write(OffsetCheckpoint.LogStartFile, starts, unopened);
        Volatile.Write(ref _coveredStarts, covered);
        WriteCompactedOffsets(logs, unopened);
        _withOffsets = [.. logs.Select(log => log.Partition), .. unopened];
    }

    /// <summary>Writes the checkpoints, unless they already cover this log's start offset. Returns false after an I/O error.</summary>
    public bool TryWriteStartOf(PartitionLog log, long monotonicMs)
    {
        lock (_trimming)
        {
            if (Volatile.Read(ref _coveredStarts).GetValueOrDefault(log.Partition) >= log.LogStartOffset)
                return true;
            if (monotonicMs < _nextAttemptMs)
                return false;
            try
            {
                Write();
                return true;
            }
            catch (IOException)
            {
                _nextAttemptMs = monotonicMs + BackoffMs;
                return false;
            }
        }
    }

    /// <summary>Writes the cleaner checkpoint. Skips it for the common case of a directory without compacted logs.</summary>
    private void WriteCompactedOffsets(IReadOnlyList<PartitionLog> logs, HashSet<TopicPartition> unopened)
    {
        var compacted = logs.Where(log => log.CompactedOffset is not null)
            .Select(log => KeyValuePair.Create(log.Partition, log.CompactedOffset!.Value))
            .ToList();
        if (compacted.Count == 0 && !_hasCompacted)
            return;
        Write(OffsetCheckpoint.CleanerFile, compacted, unopened);
        _hasCompacted = compacted.Count + unopened.Count > 0;
    }

    private void Write(string file, IEnumerable<KeyValuePair<TopicPartition, long>> offsets, HashSet<TopicPartition> unopened)
    {
        if (unopened.Count > 0)
            offsets = offsets.UnionBy(Read(file).Where(entry => unopened.Contains(entry.Key)), entry => entry.Key);
        OffsetCheckpoint.Write(_disk, Path.Combine(_directory, file), offsets);
    }

    public void WriteHighWatermarks(IEnumerable<KeyValuePair<TopicPartition, long>> highWatermarks)
    {
        var (written, unopened) = (highWatermarks.ToList(), _unopened());
        lock (_writing)
        {
            Write(OffsetCheckpoint.HighWatermarkFile, written, unopened);
            _withHighWatermark = [.. written.Select(entry => entry.Key), .. unopened];
        }
    }

    public void OnLogRemoved() => Interlocked.Increment(ref _removedCount);

    /// <summary>
    /// Removes a partition's stale entries before a new log is created for it. Otherwise, after a crash, the new log would count as flushed
    /// and committed up to the old offsets. Requires the directory lock.
    /// </summary>
    public void RemoveFormer(TopicPartition partition)
    {
        _recoveryPoints.Remove(partition);
        _logStarts.Remove(partition);
        _cleaned.Remove(partition);
        bool hasOffsets,
            hasHighWatermark;
        lock (_writing)
            (hasOffsets, hasHighWatermark) = (_withOffsets.Contains(partition), _withHighWatermark.Contains(partition));
        if (hasOffsets)
            Write();
        if (!hasHighWatermark)
            return;
        var existing = _logs().Select(log => log.Partition).ToHashSet();
        WriteHighWatermarks(Read(OffsetCheckpoint.HighWatermarkFile).Where(entry => existing.Contains(entry.Key)));
    }
}
