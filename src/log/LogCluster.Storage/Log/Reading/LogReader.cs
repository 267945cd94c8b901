using System.Runtime.InteropServices;
using LogCluster.Core.Waiting;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// Finds batches by offset in the views of a log, without its lock, from any thread. A view is outdated once one of its segments was
/// retired: the reader then continues with the log's next view.
/// </summary>
internal static class LogReader
{
    /// <summary>The read-ahead size, large enough that a disk spends more time reading than seeking between partitions.</summary>
    private static int PrefetchBytes => Knob.Of(2 << 20);

    /// <summary>The size of the log tail that needs no read-ahead, because it is almost always in the page cache.</summary>
    private static int TailBytes => Knob.Of(16 << 20);

    /// <summary>Implements <see cref="PartitionLog.Read"/>, and retries if the log view becomes stale.</summary>
    /// <param name="usesBucket">If false, a read below the local start offset returns OFFSET_MOVED_TO_TIERED_STORAGE.</param>
    public static ReadResult Read(PartitionLog log, LogRead read, bool usesBucket)
    {
        var wait = default(SpinWait);
        while (true)
        {
            var view = log.View;
            try
            {
                if (read.Offset < view.BaseOffset && read.Offset >= view.LogStartOffset)
                {
                    var remote = ReadRemote(usesBucket ? log.Tier.Remote : null, view, read);
                    if (remote is not { Error: ErrorCode.None, Slice: null } || remote.NextOffset <= read.Offset)
                        return remote;
                    read = read with { Offset = remote.NextOffset };
                    continue;
                }

                if (read.Offset < view.LogStartOffset)
                    return ReadResult.Failed(ErrorCode.OffsetOutOfRange);
                if (TryRead(view, read.Offset, read.MaxBytes, read.UpToOffset, read.MinOneBatch, read.CommittedOnly) is { } result)
                    return result;
            }
            catch (IOException) when (log.IsClosed)
            {
                // The log's directory was renamed before this reader had opened a file in it.
            }

            if (!TryAwaitNewerView(log, view, ref wait))
                return ReadResult.Failed(ErrorCode.KafkaStorageError);
        }
    }

    /// <summary>Reads local batches below the log start offset; see <see cref="CheckedReads.ReadDeleted"/>.</summary>
    public static ReadResult ReadDeleted(LogView view, long offset, int maxBytes, long upToOffset) =>
        (offset < view.BaseOffset ? null : TryRead(view, offset, maxBytes, upToOffset, minOneBatch: true, committedOnly: false))
        ?? ReadResult.Failed(ErrorCode.OffsetOutOfRange);

    private static ReadResult ReadRemote(IRemoteLog? remote, LogView view, in LogRead read)
    {
        var result =
            remote is null ? ReadResult.Pending(loading: null)
            : read.Offset >= read.UpToOffset || read is { MaxBytes: <= 0, MinOneBatch: false } ? ReadResult.Empty(read.Offset)
            : remote.Read(view, read);
        return result with { IsRemote = true };
    }

    /// <summary>
    /// Waits briefly for the new view that follows a segment's retirement. Returns false if the log has closed or failed instead.
    /// </summary>
    public static bool TryAwaitNewerView(PartitionLog log, LogView outdated, ref SpinWait wait)
    {
        if (!ReferenceEquals(outdated, log.View))
            return true;
        if (!log.IsUsable)
            return false;
        wait.SpinOnce();
        return true;
    }

    /// <summary>Reads from one view of the log; null when the view is outdated.</summary>
    private static ReadResult? TryRead(LogView view, long offset, int maxBytes, long upToOffset, bool minOneBatch, bool committedOnly)
    {
        if (offset > view.LogEndOffset)
            return ReadResult.Failed(ErrorCode.OffsetOutOfRange);
        upToOffset = Math.Min(upToOffset, view.LogEndOffset);
        if (offset >= upToOffset)
            return ReadResult.Empty(offset);

        for (var index = Math.Max(0, view.IndexOf(offset)); index < view.Segments.Length; index++)
        {
            var segment = view.Segments[index];
            if (!segment.TryLease())
                return null;
            var leased = true;
            try
            {
                var range = FindRange(view, index, offset, maxBytes, upToOffset, minOneBatch);
                if (range.Error != ErrorCode.None)
                    return ReadResult.Failed(range.Error) with { NextOffset = range.NextOffset };
                if (range.IsBehindSegment)
                    continue;
                if (range.Length == 0)
                    return ReadResult.Empty(offset);
                var aborted = committedOnly ? TryCollectAborted(view, index, offset, range.NextOffset) : null;
                if (committedOnly && aborted is null)
                    return null;
                PrefetchAfter(view, index, range);
                var slice = new LogSlice(segment, range.Position, range.Length);
                leased = false;
                return new ReadResult(ErrorCode.None, slice, range.NextOffset, aborted) { Mark = view.Mark };
            }
            finally
            {
                if (leased)
                    segment.Release();
            }
        }

        return ReadResult.Empty(offset);
    }

    /// <summary>
    /// Starts read-ahead of the next chunk when a read enters a new chunk of a segment, so that a lagging reader does not wait for the
    /// disk.
    /// </summary>
    private static void PrefetchAfter(LogView view, int index, in SegmentRange range)
    {
        var piece = (range.Position + range.Length) / PrefetchBytes;
        if (range.Position > 0 && range.Position / PrefetchBytes == piece)
            return;
        var from = (piece + 1L) * PrefetchBytes;
        var coldBytes = view.SizeOf(index) - (index == view.Segments.Length - 1 ? TailBytes : 0) - from;
        if (coldBytes > 0)
            view.Segments[index].Advise(DiskAdvice.Prefetch, from, (int)Math.Min(PrefetchBytes, coldBytes));
    }

    private static SegmentRange FindRange(LogView view, int index, long offset, int maxBytes, long upToOffset, bool minOneBatch)
    {
        var segment = view.Segments[index];
        var sizeBytes = view.SizeOf(index);
        var isActive = index == view.Segments.Length - 1;
        Span<byte> buffer = stackalloc byte[BatchWalker.BufferBytes];

        int position;
        if (isActive && offset == view.LastAppendOffset)
        {
            position = view.LastAppendPosition;
        }
        else
        {
            var start = FindBatch(segment, sizeBytes, offset, buffer, view.EndOffsetOf(index));
            if (start.Error != ErrorCode.None || start.IsBehindSegment)
                return start;
            position = start.Position;
        }

        // The end of the segment needs no search; a limit inside it may lie in any of its batches.
        var end = sizeBytes;
        var endOffset = view.EndOffsetOf(index);
        if (upToOffset < endOffset)
        {
            var limit = FindBatch(segment, sizeBytes, upToOffset, buffer, view.EndOffsetOf(index));
            if (limit.Error != ErrorCode.None)
                return limit;
            end = limit.IsBehindSegment ? sizeBytes : limit.Position;
            endOffset = upToOffset;
        }

        return end - position <= maxBytes
            ? new SegmentRange(position, Math.Max(0, end - position), endOffset)
            : LimitToWholeBatches(segment, position, end, maxBytes, minOneBatch, buffer);
    }

    private static SegmentRange LimitToWholeBatches(
        LogSegment segment,
        int position,
        int end,
        int maxBytes,
        bool minOneBatch,
        Span<byte> buffer
    )
    {
        // Starts near the limit, where the index points to. If that finds no batch, the walk starts at the first batch.
        var near = maxBytes <= BatchWalker.BufferBytes ? position : Math.Max(position, segment.BatchPositionAtMost(position + maxBytes));
        foreach (var from in (ReadOnlySpan<int>)[near, position])
        {
            var (rangeEnd, nextOffset) = (position, -1L);
            var walker = new BatchWalker(segment.File, from, end, buffer);
            while (walker.MoveNext() && walker.Current.BaseOffset >= segment.BaseOffset)
            {
                if (rangeEnd < walker.Position)
                    (rangeEnd, nextOffset) = (walker.Position, walker.Current.BaseOffset);
                if (walker.NextPosition - position > maxBytes && !(minOneBatch && walker.Position == position))
                    break;
                (rangeEnd, nextOffset) = (walker.NextPosition, walker.Current.NextOffset);
            }

            if (rangeEnd > position)
                return new SegmentRange(position, rangeEnd - position, nextOffset);
            if (walker.Status != BatchReadStatus.Complete && from == position)
                return SegmentRange.Failed(ErrorCode.CorruptMessage);
        }

        return new SegmentRange(position, 0, -1);
    }

    /// <summary>
    /// Finds the first batch that ends at or above <paramref name="offset"/>, or returns CORRUPT_MESSAGE if it is corrupt. A corrupt base
    /// offset, which no checksum covers, affects only the readers of that batch.
    /// </summary>
    /// <param name="endOffset">Where the next segment starts, or the log end offset.</param>
    public static SegmentRange FindBatch(LogSegment segment, int sizeBytes, long offset, Span<byte> buffer, long endOffset = long.MaxValue)
    {
        // Starts before the batch, so that the one before it shows where it has to begin.
        var entry = segment.Offsets.UnconfirmedEntryFor(offset - 1);
        var from = entry.Position;
        while (true)
        {
            var walker = new BatchWalker(segment.File, from, sizeBytes, buffer);
            var expected = from == 0 ? segment.BaseOffset : -1;
            var misled = from >= sizeBytes || from < 0;
            while (!misled && walker.MoveNext())
            {
                var batch = walker.Current;
                var isInPlace =
                    expected < 0
                        ? batch.LastOffset == entry.Offset || segment.Confirms(entry)
                        : batch.BaseOffset == expected || IsInPlace(ref walker, sizeBytes, expected, endOffset);
                if (isInPlace && batch.LastOffset >= offset)
                    return new SegmentRange(walker.Position, batch.SizeBytes, batch.NextOffset);
                // A damaged index points to no batch, to one of another segment, or to one beyond the offset.
                misled = !isInPlace && from > 0;
                expected = isInPlace ? batch.NextOffset : expected + batch.LastOffsetDelta + 1;
                if (!isInPlace && !misled && expected > offset)
                    return SegmentRange.Failed(ErrorCode.CorruptMessage) with { NextOffset = expected };
            }

            if (!misled && walker.Status == BatchReadStatus.Complete)
                return SegmentRange.Behind;
            if (from == 0)
                return sizeBytes == 0 ? SegmentRange.Behind : SegmentRange.Failed(ErrorCode.CorruptMessage);
            from = 0;
        }
    }

    private static bool IsInPlace(ref BatchWalker walker, int sizeBytes, long previousEnd, long endOffset)
    {
        var nextOffset = walker.PeekNext()?.BaseOffset ?? (walker.NextPosition == sizeBytes ? endOffset : long.MaxValue);
        return new BatchNeighbours(previousEnd, null, nextOffset, null).HavePlaceFor(walker.Current);
    }

    /// <summary>
    /// Collects the aborted transactions that overlap the range from <paramref name="offset"/> to <paramref name="endOffset"/>, exclusive.
    /// Returns null if the view is stale.
    /// </summary>
    public static List<AbortedTransaction>? TryCollectAborted(LogView view, int firstSegment, long offset, long endOffset)
    {
        var found = new List<AbortedTransaction>();
        for (var index = firstSegment; index < view.Segments.Length; index++)
        {
            var segment = view.Segments[index];
            if (!segment.Transactions.Exists)
                continue;
            if (!segment.TryLease())
                return null;
            try
            {
                if (segment.Transactions.Collect(offset, endOffset, found))
                    break;
            }
            finally
            {
                segment.Release();
            }
        }

        return found;
    }
}

/// <summary>
/// The result of a log read. The caller disposes the slice, which is null after an error, at the log end offset, or if the first batch
/// exceeds the byte limit. The first batch may start below the requested offset.
/// </summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct ReadResult(
    ErrorCode Error,
    LogSlice? Slice,
    long NextOffset,
    IReadOnlyList<AbortedTransaction>? AbortedTransactions
)
{
    public int LengthBytes => Slice?.Length ?? 0;

    /// <summary>The log's compaction mark at the time of the read; null if no records were read from local disk.</summary>
    public CompactionMark? Mark { get; internal init; }

    /// <summary>True if the offset is below the local start offset, so that the result does not reflect the local disk.</summary>
    public bool IsRemote { get; internal init; }

    /// <summary>
    /// True if the records must still be downloaded from the object store. This is reported as an error, so that no reader mistakes it for
    /// the log end or a gap.
    /// </summary>
    public bool IsPending => Error == ErrorCode.OffsetMovedToTieredStorage;

    /// <summary>A monitor that reaches 1 when a pending read should be retried. If it is null, the reader retries after a delay.</summary>
    public OffsetMonitor? Loading { get; private init; }

    public static ReadResult Pending(OffsetMonitor? loading) => Failed(ErrorCode.OffsetMovedToTieredStorage) with { Loading = loading };

    public static ReadResult Failed(ErrorCode error) => new(error, null, -1, null);

    public static ReadResult Empty(long offset) => new(ErrorCode.None, null, offset, null);
}

/// <summary>The position of whole batches in a segment file, and the offset that follows them.</summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct SegmentRange(int Position, int Length, long NextOffset)
{
    /// <summary>The result for an offset beyond the segment's last batch.</summary>
    public static SegmentRange Behind => new(-1, 0, -1);

    public ErrorCode Error { get; private init; }

    public bool IsBehindSegment => Position < 0 && Error == ErrorCode.None;

    public static SegmentRange Failed(ErrorCode error) => new(-1, 0, -1) { Error = error };
}
