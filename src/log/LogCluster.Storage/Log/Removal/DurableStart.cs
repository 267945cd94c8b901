namespace LogCluster.Storage;

/// <summary>
/// Makes a log's start offset durable, so that deleted records do not return after a crash. Thread-safe.
/// <para>
/// Recovery starts a log at its first segment or at its checkpointed offset, whichever is higher. If the first segment of a log without
/// tiering begins at the start offset, flushing the directory therefore suffices, and requires no disk space. Otherwise the log directory
/// writes its checkpoint. Later checkpoints omit a log whose first segment begins at its start offset, so <see cref="LogRetention"/>
/// flushes the directory before it removes segments below <see cref="RequiredOffset"/>.
/// </para>
/// </summary>
public sealed class DurableStart
{
    private readonly LocalLog _log;
    private long _truncationCount;

    /// <summary>Trusts only the checkpointed offset, because a killed process may have left the removal of segments unflushed.</summary>
    internal DurableStart(LocalLog log, long checkpointedOffset)
    {
        _log = log;
        Offset = RequiredOffset = Math.Min(checkpointedOffset, log.View.LogStartOffset);
    }

    /// <summary>The offset below which no record can return after a crash. At most the log start offset.</summary>
    public long Offset
    {
        get => Volatile.Read(ref field);
        private set => Volatile.Write(ref field, value);
    }

    /// <summary>The log start offset at the last attempt to store it.</summary>
    internal long RequiredOffset
    {
        get => Volatile.Read(ref field);
        private set => Volatile.Write(ref field, value);
    }

    /// <summary>Whether the current log start offset is durable.</summary>
    public bool IsCurrent => Offset >= _log.View.LogStartOffset;

    /// <summary>Whether the last attempt has failed, or a truncation has undone it.</summary>
    public bool RequiresRetry => Offset < RequiredOffset && !IsCurrent;

    /// <summary>Makes the current log start offset durable. Returns false if that has to be retried.</summary>
    /// <param name="tryCheckpoint">Writes the checkpoint. It runs without the log's lock.</param>
    internal bool TryStore(Func<bool> tryCheckpoint)
    {
        long startOffset,
            truncationCount;
        lock (_log.Sync)
        {
            if (IsCurrent)
                return true;
            (startOffset, truncationCount) = (_log.View.LogStartOffset, _truncationCount);
            RequiredOffset = startOffset;
            if (!_log.Config.IsTiered && startOffset == _log.View.BaseOffset)
            {
                _log.Files.Disk.FlushDirectory(_log.Files.Directory);
                Offset = startOffset;
                return true;
            }
        }

        if (!tryCheckpoint())
            return false;
        lock (_log.Sync)
        {
            if (truncationCount == _truncationCount)
                Offset = Math.Max(Offset, startOffset);
            return Offset >= startOffset;
        }
    }

    /// <summary>Records a truncation that lowered the log start offset, and so replaces the checkpoint. Requires the log's lock.</summary>
    internal void OnLowered()
    {
        _truncationCount++;
        Offset = Math.Min(Offset, _log.View.LogStartOffset);
    }
}
