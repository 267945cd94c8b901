using LogCluster.Storage.Journals;

namespace LogCluster.Storage.Directories;

/// <summary>
/// The future logs of a directory: copies of logs that move here from another log directory of the node (KIP-113). See
/// <see cref="LogMove"/>. Thread-safe.
/// </summary>
public sealed class FutureLogs
{
    private readonly DirectoryLogs _logs;
    private readonly LogJournal _journal;

    internal FutureLogs(DirectoryLogs logs, LogJournal journal) => (_logs, _journal) = (logs, journal);

    /// <summary>The future logs, by topic and partition.</summary>
    public IReadOnlyList<PartitionLog> All
    {
        get
        {
            lock (_logs.Sync)
                return [.. _logs.Futures.Values];
        }
    }

    public PartitionLog? Find(TopicPartition partition)
    {
        lock (_logs.Sync)
            return _logs.Futures.GetValueOrDefault(partition);
    }

    /// <summary>Returns or creates the future log that will replace the partition's log in another log directory.</summary>
    public PartitionLog GetOrCreate(TopicPartition partition, Uuid topicId, LogConfig config, long wallClockMs)
    {
        lock (_logs.Sync)
        {
            if (!_logs.Futures.TryGetValue(partition, out var log))
                _logs.Futures.Add(partition, log = _logs.Create(partition, PartitionDirectoryKind.Future, topicId, config, wallClockMs));
            return log;
        }
    }

    public bool Delete(TopicPartition partition) => _logs.Remove(_logs.Futures, partition, PartitionDirectoryKind.Deleting);

    /// <summary>Promotes a future log to the partition's current log. The partition must have no current log.</summary>
    public PartitionLog Promote(TopicPartition partition, long wallClockMs)
    {
        lock (_logs.Sync)
        {
            _logs.Futures[partition].Close();
            _logs.Checkpoints.Write();
            var log = RenameFuture(partition, wallClockMs);
            log.Journal.Attach(_journal);
            _logs.Current.Add(partition, log);
            return log;
        }
    }

    /// <summary>
    /// Completes a move: switches the log to the target directory, and schedules its old files for deletion. Returns false if that is not
    /// yet possible. The caller must block concurrent log lookups.
    /// </summary>
    internal bool TryMoveAway(LogMove move, long wallClockMs)
    {
        var (log, target) = (move.Log, move.Target.Futures);
        Invariant.Check(target != this);
        lock (_logs.Sync)
        {
            lock (target._logs.Sync)
            {
                var former = log.TryMove(Complete, () => target.RenameFuture(log.Partition, wallClockMs), target._journal);
                if (former is null)
                    return false;
                _logs.Current.Remove(log.Partition);
                _logs.Checkpoints.OnLogRemoved();
                target._logs.Current.Add(log.Partition, log);
                Discard(former, log.Partition, log.Config.FileDeleteDelayMs);
                return true;
            }
        }

        bool Complete()
        {
            var isComplete = move.TryComplete(wallClockMs);
            if (!isComplete)
                return false;
            // On a full disk this fails while the log can still stay where it is.
            target._logs.Checkpoints.Write();
            return true;
        }
    }

    /// <summary>
    /// Renames a closed future log to the partition's directory name, and opens it. Its offsets must already be checkpointed, or a crash
    /// would expose deleted records.
    /// </summary>
    private PartitionLog RenameFuture(TopicPartition partition, long wallClockMs)
    {
        Invariant.Check(!_logs.Current.ContainsKey(partition));
        _journal.InvalidateRemoved();
        _logs.Futures.Remove(partition, out var future);
        // A checkpoint that is being written may have the offsets of the future log, which do not change any more.
        _logs.Checkpoints.OnLogRemoved();
        return _logs.Reopen(future!, _logs.PathOf(partition.ToString()), wallClockMs);
    }

    private void Discard(FormerFiles former, TopicPartition partition, long delayMs)
    {
        try
        {
            former.Release();
            _logs.Removed.Rename(former.Directory, partition, PartitionDirectoryKind.Deleting, delayMs);
        }
        catch (IOException) when (!_logs.IsOffline)
        {
            // A full disk may have no room for the longer name. The old log must not be found here when the partition comes back.
            _logs.Disk.DeleteDirectory(former.Directory);
        }
        catch (IOException)
        {
            // The next startup finds the log in two directories, and keeps the other one.
        }
    }
}
