using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>Removes records from the start of a log, by <see cref="RetentionPolicy"/> or on request. Thread-safe.</summary>
public sealed class LogRetention
{
    private readonly LocalLog _log;

    internal LogRetention(LocalLog log) => _log = log;

    public RemovalNotes Removals { get; } = new();

    /// <summary>
    /// Hides all records below the offset (DeleteRecords, KIP-107); the next <see cref="DeleteOldSegments"/> deletes their segments. Only
    /// the log start checkpoint keeps them hidden after a crash. OFFSET_OUT_OF_RANGE above the log end offset; no effect below the log
    /// start offset.
    /// </summary>
    /// <param name="cause">Null if it only repeats an earlier removal, as a recovery does.</param>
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
    public int DeleteOldSegments(long highWatermark, long wallClockMs)
    {
        for (var deleted = 0; ; )
        {
            var count = DeleteSomeOldSegments(highWatermark, wallClockMs);
            deleted += count;
            if (count < RetentionPolicy.SegmentsPerStepMax)
                return deleted;
        }
    }

    /// <summary>Where the log would start after one step of retention by time and size, for an owner that decides itself.</summary>
    public long FirstRetainedOffset(long highWatermark, long wallClockMs)
    {
        lock (_log.Sync)
        {
            _log.CheckUsable();
            var count = RetentionPolicy.CountDeletable(
                _log.View,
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

    private int DeleteSomeOldSegments(long highWatermark, long wallClockMs)
    {
        lock (_log.Sync)
        {
            _log.CheckUsable();
            var count = RetentionPolicy.CountDeletable(_log.View, _log.Config, highWatermark, wallClockMs);
            var removals = Describe(count, wallClockMs);
            if (count == _log.View.Segments.Length)
            {
                var hasRolled = TryRoll(wallClockMs);
                if (!hasRolled)
                    count--;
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
                foreach (var removal in removals[..renamed])
                    Removals.Add(removal.Cause, removal.FromOffset, removal.EndOffset);
                if (renamed > 0)
                    _log.ChangeOrFail(() => RemoveFirstSegments(renamed));
            }

            return count;
        }
    }

    /// <summary>Records below the log start offset were removed earlier, although their segment goes only now.</summary>
    private List<RecordRemoval> Describe(int segmentCount, long wallClockMs)
    {
        var (view, removals) = (_log.View, new List<RecordRemoval>());
        for (var index = 0; index < segmentCount; index++)
        {
            var isOld = _log.Config.RetentionMs >= 0 && wallClockMs - view.NewestMsOf(index) > _log.Config.RetentionMs;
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

    /// <summary>Rolls before the active segment is deleted. False on a full disk without room for even the smallest file.</summary>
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
        _log.PublishWith(Math.Max(_log.View.LogStartOffset, kept[0].BaseOffset), kept);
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
