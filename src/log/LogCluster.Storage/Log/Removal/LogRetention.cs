using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>Removes records from the start of a log, by <see cref="RetentionPolicy"/> or on request. Thread-safe.</summary>
public sealed class LogRetention
{
    private readonly LocalLog _log;
    private readonly DurableStart _durableStart;

    internal LogRetention(LocalLog log, DurableStart durableStart) => (_log, _durableStart, AppendTimes) = (log, durableStart, new(log));

    public AppendTimes AppendTimes { get; }

    public RemovalNotes Removals { get; } = new();

    /// <summary>
    /// Hides all records below the offset (DeleteRecords, KIP-107); the next <see cref="DeleteOldSegments"/> deletes their segments. Only
    /// the log start checkpoint keeps them hidden after a crash; see <see cref="PartitionLog.TryCheckpointStart"/>. OFFSET_OUT_OF_RANGE
    /// above the log end offset; no effect below the log start offset.
    /// </summary>
    /// <param name="cause">The cause to report; null when repeating an earlier removal, as recovery does.</param>
    public ErrorCode AdvanceLogStartOffset(long offset, RemovalCause? cause = null)
    {
        lock (_log.Sync)
        {
            _log.CheckUsable();
            if (offset > _log.View.LogEndOffset)
                return ErrorCode.OffsetOutOfRange;
            if (offset > _log.View.LogStartOffset)
            {
                if (cause is not null)
                    Removals.Add(cause.Value, _log.View.LogStartOffset, offset);
                _log.PublishWith(offset);
                _log.ChangeOrFail(OnLogStartAdvanced);
            }

            return ErrorCode.None;
        }
    }

    /// <summary>
    /// Deletes segments by retention and log start offset, but never beyond the high watermark; returns how many. Their files stay under
    /// another name until <see cref="PurgeDeleted"/>.
    /// </summary>
    /// <param name="isShortOfSpace">If true, a tiered log deletes its local copies of all uploaded segments.</param>
    public int DeleteOldSegments(long highWatermark, long wallClockMs, bool isShortOfSpace = false)
    {
        for (var deleted = 0; ; )
        {
            var count = DeleteSomeOldSegments(highWatermark, wallClockMs, isShortOfSpace);
            deleted += count;
            if (count < RetentionPolicy.SegmentsPerStepMax)
                return deleted;
        }
    }

    /// <summary>Returns the log start offset that one pass of time and size retention would reach, without deleting anything.</summary>
    public long FirstRetainedOffset(long highWatermark, long wallClockMs)
    {
        lock (_log.Sync)
        {
            _log.CheckUsable();
            var count = RetentionPolicy.CountDeletable(
                _log.View,
                AppendTimes,
                _log.Config with
                {
                    DeletesByRetention = true,
                },
                highWatermark,
                wallClockMs
            );
            return count == 0 ? _log.View.LogStartOffset : _log.View.EndOffsetOf(count - 1);
        }
    }

    /// <summary>Returns the reason, time or size, for which retention would delete the oldest segment.</summary>
    public RemovalCause CauseOfFirst(long wallClockMs) => Describe(1, wallClockMs)[0].Cause;

    /// <summary>Advances the log start offset to the first local segment, for a log that is not tiered. Requires the log's lock.</summary>
    internal void ForgetRemotePart()
    {
        _log.CopiedEndOffset = -1;
        if (!_log.View.HasRemotePart || !_log.IsUsable)
            return;
        _log.PublishWith(_log.View.BaseOffset);
        _log.ChangeOrFail(OnLogStartAdvanced);
    }

    /// <summary>Returns the local start offset that local retention would reach if the store confirmed all uploaded segments.</summary>
    public long FindEvictableEndOffset(long highWatermark, long wallClockMs, bool isShortOfSpace)
    {
        lock (_log.Sync)
        {
            var count = CountDeletable(highWatermark, wallClockMs, isShortOfSpace, confirmedEndOffset: long.MaxValue);
            return count == 0 ? _log.View.LocalStartOffset : _log.View.EndOffsetOf(count - 1);
        }
    }

    private int CountDeletable(long highWatermark, long wallClockMs, bool isShortOfSpace, long? confirmedEndOffset = null)
    {
        if (_log.Config.Tier is not { } tier)
            return RetentionPolicy.CountDeletable(_log.View, AppendTimes, _log.Config, highWatermark, wallClockMs);
        var inForce = isShortOfSpace ? tier with { LocalRetentionBytes = 0 } : tier;
        var copiedEndOffset = Math.Min(_log.CopiedEndOffset, confirmedEndOffset ?? _log.Remote?.ConfirmedEndOffset ?? long.MaxValue);
        return RetentionPolicy.CountEvictable(_log.View, inForce, copiedEndOffset, highWatermark, wallClockMs);
    }

    private int DeleteSomeOldSegments(long highWatermark, long wallClockMs, bool isShortOfSpace)
    {
        lock (_log.Sync)
        {
            _log.CheckUsable();
            var count = CountDeletable(highWatermark, wallClockMs, isShortOfSpace);

            // A tiered log deletes only local copies. Their records remain in the object store, or were removed earlier.
            var removals = Describe(_log.Config.IsTiered ? 0 : count, wallClockMs);
            if (count == _log.View.Segments.Length)
            {
                var hasRolled = TryRoll(wallClockMs);
                if (!hasRolled)
                    count--;
            }

            if (count > 0 && _log.Config.IsTiered)
            {
                // A local segment is deleted only if the object store has it, or if it is below the log start offset.
                Invariant.Check(_log.View.EndOffsetOf(count - 1) <= Math.Max(_log.CopiedEndOffset, _log.View.LogStartOffset));
                SaveEpochs();
            }

            var renamed = 0;
            try
            {
                // A rename may fail, so they come first: the log then keeps the other segments, and still accepts appends.
                for (; renamed < count; renamed++)
                    _log.Files.Segments.RenameFiles(_log.View.Segments[renamed]);
            }
            finally
            {
                foreach (var removal in removals.Take(renamed))
                    Removals.Add(removal.Cause, removal.FromOffset, removal.EndOffset);
                if (renamed > 0)
                    _log.ChangeOrFail(() => RemoveFirstSegments(renamed));
            }

            return count;
        }
    }

    /// <summary>
    /// Returns the removal cause and offset range of each of the oldest segments. Excludes records below the log start offset, which were
    /// removed earlier.
    /// </summary>
    private List<RecordRemoval> Describe(int segmentCount, long wallClockMs)
    {
        var (view, removals) = (_log.View, new List<RecordRemoval>());
        for (var index = 0; index < segmentCount; index++)
        {
            var isOld = RetentionPolicy.IsExpired(view, index, AppendTimes, _log.Config, wallClockMs);
            removals.Add(
                new(
                    isOld ? RemovalCause.Time : RemovalCause.Size,
                    Math.Max(view.LogStartOffset, view.Segments[index].BaseOffset),
                    view.EndOffsetOf(index)
                )
            );
        }

        return removals;
    }

    /// <summary>
    /// Flushes the leader epoch checkpoint, which may be unflushed if it predates tiering. A flush needs no space, so it works on a full
    /// disk.
    /// </summary>
    private void SaveEpochs()
    {
        if (_log.Files.Epochs.TakeUnflushed() is not { } path)
            return;
        _log.ChangeOrFail(() =>
        {
            _log.Files.Disk.FlushFile(path);
            _log.Files.Disk.FlushDirectory(_log.Files.Directory);
        });
    }

    /// <summary>Rolls the log so that the active segment can be deleted. Returns false if the disk is too full to create a file.</summary>
    private bool TryRoll(long wallClockMs)
    {
        try
        {
            _log.RollAt(_log.View.LogEndOffset, wallClockMs, keepsActive: false);
            return true;
        }
        catch (IOException fault) when (DiskFull.Is(fault))
        {
            return false;
        }
    }

    private void RemoveFirstSegments(int count)
    {
        Invariant.Check(count > 0 && count < _log.View.Segments.Length);
        var (deleted, kept) = (_log.View.Segments[..count], _log.View.Segments[count..]);
        var startOffset = _log.View.LogStartOffset;
        Invariant.Check(!_log.Config.IsTiered || kept[0].BaseOffset <= Math.Max(startOffset, _log.CopiedEndOffset));
        // The next checkpoint may omit this log, so the renames must be durable first.
        if (!_log.Config.IsTiered && deleted[0].BaseOffset < _durableStart.RequiredOffset)
            _log.Files.Disk.FlushDirectory(_log.Files.Directory);
        _log.PublishWith(_log.Config.IsTiered ? startOffset : Math.Max(startOffset, kept[0].BaseOffset), kept);
        _log.Files.Segments.Delete(deleted, _log.Config);
        OnLogStartAdvanced();
    }

    private void OnLogStartAdvanced()
    {
        _log.Files.Epochs.TruncateFromStart(_log.View.LogStartOffset);
        _log.ForgetTransactionsBelow(_log.View.LogStartOffset);
    }

    /// <summary>
    /// Unlinks the files of segments that were deleted file.delete.delay.ms ago and have no readers; returns how many segments. Appends
    /// continue meanwhile, because the system takes long to free a large file.
    /// </summary>
    public int PurgeDeleted(long monotonicMs)
    {
        for (var purged = 0; ; purged++)
        {
            LogSegment? due;
            lock (_log.Sync)
                due = _log.Files.Segments.TakePurgeable(monotonicMs);
            if (due is null)
                return purged;
            try
            {
                due.UnlinkDeletedFiles();
            }
            catch (DirectoryNotFoundException)
            {
                // The log was deleted or moved meanwhile. Its files go with the directory.
            }
        }
    }
}
