namespace LogCluster.Storage.Directories;

/// <content>
/// Future logs: copies of logs that move here from another log directory of the node (KIP-113). See <see cref="LogMove"/>.
/// </content>
public sealed partial class LogDirectory
{
    private readonly SortedDictionary<TopicPartition, PartitionLog> _futures = [];

    /// <summary>By topic and partition.</summary>
    public IReadOnlyList<PartitionLog> FutureLogs
    {
        get
        {
            lock (_sync)
                return [.. _futures.Values];
        }
    }

    public PartitionLog? FindFuture(TopicPartition partition)
    {
        lock (_sync)
            return _futures.GetValueOrDefault(partition);
    }

    /// <summary>The log that will replace the partition's log in another log directory, created if there is none.</summary>
    public PartitionLog GetOrCreateFuture(TopicPartition partition, Uuid topicId, LogConfig config, long nowMs)
    {
        lock (_sync)
        {
            if (!_futures.TryGetValue(partition, out var log))
                _futures.Add(partition, log = Create(partition, PartitionDirectoryKind.Future, topicId, config, nowMs));
            return log;
        }
    }

    public bool DeleteFuture(TopicPartition partition, long nowMs) => Remove(_futures, partition, PartitionDirectoryKind.Deleting, nowMs);

    /// <summary>Makes a future log the log of its partition, which has no other one.</summary>
    public PartitionLog PromoteFuture(TopicPartition partition, long nowMs)
    {
        lock (_sync)
        {
            _futures[partition].Close(nowMs);
            WriteCheckpoints();
            var log = RenameFuture(partition, nowMs);
            log.UseJournal(Journal);
            _logs.Add(partition, log);
            return log;
        }
    }

    /// <summary>
    /// The last step of a move: the log continues in the other directory, and its files here are deleted later. False if that is not
    /// possible yet. The caller keeps others from looking for the log meanwhile.
    /// </summary>
    internal bool TryMove(LogMove move, long nowMs)
    {
        var (log, target) = (move.Log, move.Target);
        lock (_sync)
        {
            lock (target._sync)
            {
                if (log.TryMove(Complete, () => target.RenameFuture(log.Partition, nowMs), target.Journal) is not { } former)
                    return false;
                _logs.Remove(log.Partition);
                _checkpoints.OnLogRemoved();
                target._logs.Add(log.Partition, log);
                Discard(former, log.Partition, nowMs + log.Config.FileDeleteDelayMs);
                return true;
            }
        }

        bool Complete()
        {
            if (!move.TryComplete(nowMs))
                return false;
            // On a full disk this fails while the log can still stay where it is.
            target.WriteCheckpoints();
            return true;
        }
    }

    /// <summary>
    /// Gives a closed future log the name of the partition's log, and opens it. The checkpoints must have its offsets: only they hide
    /// deleted records after a crash.
    /// </summary>
    private PartitionLog RenameFuture(TopicPartition partition, long nowMs)
    {
        Invariant.Check(!_logs.ContainsKey(partition));
        _futures.Remove(partition, out var future);
        // A checkpoint that is being written may have the offsets of the future log, which do not change any more.
        _checkpoints.OnLogRemoved();
        var directory = PathOf(partition.ToString());
        _disk.Rename(future!.Directory, directory);
        _disk.FlushDirectory(Path);
        var log = PartitionLog.Open(
            _disk,
            directory,
            partition,
            future.Config,
            new LogOpenOptions
            {
                LogStartOffset = future.LogStartOffset,
                RecoveryPoint = future.RecoveryPoint,
                WasCleanlyClosed = true,
                NowMs = nowMs,
            }
        );
        log.TopicId = future.TopicId;
        log.CheckpointStale = WriteCheckpoints;
        return log;
    }

    private void Discard(FormerFiles former, TopicPartition partition, long dueMs)
    {
        try
        {
            former.Release();
            _removed.Rename(former.Directory, partition, PartitionDirectoryKind.Deleting, dueMs);
        }
        catch (IOException) when (!IsOffline)
        {
            // A full disk may have no room for the longer name. The old log must not be found here when the partition comes back.
            _disk.DeleteDirectory(former.Directory);
        }
        catch (IOException)
        {
            // The next start finds the log in two directories, and keeps the other one.
        }
    }
}
