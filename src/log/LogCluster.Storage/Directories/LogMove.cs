using LogCluster.Core.Buffers;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage.Directories;

/// <summary>
/// Moves a log to another log directory on the same node (KIP-113). A future log in the target directory replicates the log like a
/// follower, and finally replaces it. The log remains available throughout. All progress is in the future log, so it survives restarts. Not
/// thread-safe.
/// </summary>
public sealed class LogMove
{
    public static int StepBytes => Knob.Of(1 << 20, min: 1_024);

    /// <summary>The maximum number of final copy steps, during which appends are blocked.</summary>
    private const int LastStepsMax = 4;

    /// <summary>The maximum number of copy steps for catching up with records appended while the future log was flushed.</summary>
    private const int CatchUpStepsMax = 50;

    private readonly PartitionLog _future;
    private bool _hasAppendTimes;

    internal LogMove(PartitionLog log, PartitionLog future, LogDirectory target) => (Log, _future, Target) = (log, future, target);

    public PartitionLog Log { get; }

    public LogDirectory Target { get; }

    /// <summary>
    /// Whether this move is still in progress. It remains false after cancellation, even if a new move to the same directory starts.
    /// </summary>
    internal bool IsUnderWay => Target.Futures.Find(Log.Partition) == _future;

    /// <summary>The offset of the next record to copy.</summary>
    public long NextOffset => _future.LogEndOffset;

    /// <summary>The current size of the future log.</summary>
    public long SizeBytes => _future.SizeBytes;

    /// <summary>
    /// Copies the next records. Returns fewer bytes than <see cref="StepBytes"/> when it has reached the end of the log. CORRUPT_MESSAGE
    /// when the log is damaged there. Throws <see cref="IOException"/>, and <see cref="ObjectDisposedException"/> when the log was deleted.
    /// </summary>
    public ErrorCode CopyNext(long wallClockMs, out int bytes)
    {
        bytes = 0;
        Align(wallClockMs);
        while (bytes < StepBytes)
        {
            if (Copy(wallClockMs, out var copiedBytes) is var error and not ErrorCode.None)
                return error;
            if (copiedBytes == 0)
                break;
            bytes += copiedBytes;
        }

        return ErrorCode.None;
    }

    /// <summary>Copies batches of one segment; 0 bytes at the end of the log.</summary>
    private ErrorCode Copy(long wallClockMs, out int bytes)
    {
        bytes = 0;
        var read = Log.ReadChecked(NextOffset, StepBytes);
        using var slice = read.Slice;
        if (slice is null)
        {
            // The log was truncated at this moment, and the next step truncates the copy.
            return read.Error == ErrorCode.OffsetOutOfRange || read.IsPending ? ErrorCode.None : read.Error;
        }

        bytes = slice.Length;
        using var batches = new PooledBuffer(bytes);
        slice.CopyTo(0, batches.Span);
        // A log may start in the middle of a batch, after its records were deleted.
        if (RecordBatchHeader.TryRead(batches.Span, out var first) == BatchReadStatus.Complete && first.BaseOffset < NextOffset)
            _future.TruncateTo(first.BaseOffset, wallClockMs);
        var from = NextOffset;
        var error = _future.AppendAsFollower(batches.Memory, wallClockMs).Error;
        if (error != ErrorCode.None || FutureHas(from, batches.Span))
            return error;
        _future.TruncateTo(from, wallClockMs);
        throw new IOException($"{_future.Directory} differs at offset {from} from what was written to it");
    }

    /// <summary>
    /// Verifies the last append by reading it back, because the copy will replace the log. The append may have stopped at a corrupt batch.
    /// </summary>
    private bool FutureHas(long offset, ReadOnlySpan<byte> batches)
    {
        using var slice = _future.Read(offset, batches.Length).Slice;
        if (slice is null)
            return false;
        using var written = new PooledBuffer(slice.Length);
        slice.CopyTo(0, written.Span);
        return batches.StartsWith(written.Span);
    }

    /// <summary>Applies the source log's truncations and deletions to the future log.</summary>
    private void Align(long wallClockMs)
    {
        _future.Config = Log.Config with { DeletesByRetention = false, FlushMessages = long.MaxValue, FlushesInGroups = false };
        _future.Marks.CopyFrom(Log.Marks);
        var startOffset = Log.LogStartOffset;
        if (Log.Config.ExpiresByAppendTime && !_hasAppendTimes)
        {
            _future.Retention.AppendTimes.Adopt(Log.Retention.AppendTimes.Describe(startOffset, wallClockMs));
            _hasAppendTimes = true;
        }

        if (Log.View.HasRemotePart && (startOffset < _future.LogStartOffset || _future.LogEndOffset < Log.LocalStartOffset))
            StartBehindRemotePart(wallClockMs);
        else if (startOffset < _future.LogStartOffset || startOffset > _future.LogEndOffset)
            _future.TruncateFullyAndStartAt(startOffset, wallClockMs);
        for (var end = FindSharedEnd(); end < _future.LogEndOffset; end = FindSharedEnd())
            _future.TruncateTo(end, wallClockMs);
        if (startOffset > _future.LogStartOffset)
        {
            _future.Retention.AdvanceLogStartOffset(startOffset);
            _future.Retention.DeleteOldSegments(startOffset, wallClockMs);
        }

        // The copy has no readers, and the end of the move flushes it. So neither file.delete.delay.ms nor flush.ms applies to it.
        _future.Retention.PurgeDeleted(long.MaxValue);
        _future.FlushIfDue(monotonicMs: 0);
    }

    /// <summary>
    /// Restarts the future log at a tiered log's first local segment, with the producer state and leader epochs at that offset.
    /// </summary>
    private void StartBehindRemotePart(long wallClockMs)
    {
        var (view, epochs, _) = Log.Tier.Snapshot();
        var snapshot = new SegmentFile(Log.Directory, view.BaseOffset, SegmentFile.Snapshot).Path;
        var start = new ReplicaStart(
            view.BaseOffset,
            [.. epochs.Where(entry => entry.StartOffset < view.BaseOffset)],
            Log.Disk.FileExists(snapshot) ? Log.Disk.ReadAllBytes(snapshot) : []
        );
        _future.StartBehindRemotePart(Math.Min(view.LogStartOffset, view.BaseOffset), start, wallClockMs);
    }

    /// <summary>
    /// Returns the offset up to which the future log matches the log, using leader epochs as replicas do (KIP-101). If the log no longer
    /// has the future log's latest epoch, returns the end of their latest common epoch.
    /// </summary>
    private long FindSharedEnd()
    {
        var latest = _future.LeaderEpochs.Latest;
        if (latest == LeaderEpoch.None)
            return Log.LogEndOffset;
        var ended = Log.LeaderEpochs.EndOffsetFor(latest, Log.LogEndOffset);
        if (ended.Epoch == latest)
            return ended.Offset;
        var shared = ended.Epoch == LeaderEpoch.None ? Log.LeaderEpochs.Latest : ended.Epoch;
        return Math.Max(_future.LogStartOffset, _future.LeaderEpochs.EndOffsetFor(shared, _future.LogEndOffset).Offset);
    }

    /// <summary>
    /// Flushes the future log and catches up, to shorten the final step that blocks appends. Returns false if the log grows faster than it
    /// can be copied.
    /// </summary>
    internal bool TryPrepare(long wallClockMs)
    {
        _future.Flush();
        for (var step = 0; step < CatchUpStepsMax; step++)
        {
            if (CopyNext(wallClockMs, out var bytes) != ErrorCode.None)
                return false;
            if (bytes < StepBytes)
                return true;
        }

        return false;
    }

    /// <summary>
    /// Copies the remaining records and closes the future log, while the log is locked. Returns false if too many remain.
    /// </summary>
    internal bool TryComplete(long wallClockMs)
    {
        // The last step finds nothing to copy, but may have to delete what was deleted from the log.
        var bytes = StepBytes;
        for (var step = 0; bytes > 0; step++)
        {
            if (step == LastStepsMax || CopyNext(wallClockMs, out bytes) != ErrorCode.None)
                return false;
        }

        _future.LeaderEpochs.CopyFrom(Log.LeaderEpochs);
        _future.Close();
        return true;
    }
}
