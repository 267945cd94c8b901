using System.Runtime.InteropServices;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// The result of a lock-free timestamp search in a log view, and the methods that perform it. The search may find that the view is stale;
/// see <see cref="LogReader"/>. It skips batches whose records are unreadable.
/// </summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct TimestampLookup(FoundRecord? Found, bool IsViewOutdated)
{
    private static readonly TimestampLookup Outdated = new(null, IsViewOutdated: true);

    /// <summary>Searches the latest log view, and retries if that view becomes stale.</summary>
    public static FoundRecord? Find(PartitionLog log, Func<LogView, TimestampLookup> search)
    {
        var wait = default(SpinWait);
        while (true)
        {
            var view = log.View;
            var result = search(view);
            if (!result.IsViewOutdated || !LogReader.TryAwaitNewerView(log, view, ref wait))
                return result.Found;
        }
    }

    public static TimestampLookup TryFindByTimestamp(LogView view, long timestampMs)
    {
        for (var index = Math.Max(0, view.IndexOf(view.LogStartOffset)); index < view.Segments.Length; index++)
        {
            var segment = view.Segments[index];
            if (!segment.TryLease())
                return Outdated;
            try
            {
                if (view.LargestTimestampOf(index).TimestampMs < timestampMs)
                    continue;
                var from = Math.Max(segment.Times.OffsetFor(timestampMs), view.LogStartOffset);
                if (Search(segment, view.SizeOf(index), from, timestampMs, view.LogStartOffset) is { } found)
                    return new TimestampLookup(found, IsViewOutdated: false);
            }
            finally
            {
                segment.Release();
            }
        }

        return default;
    }

    public static TimestampLookup TryFindMaxTimestamp(LogView view)
    {
        var (best, bestIndex) = (new TimestampOffset(-1, -1), -1);
        var (firstIndex, laterMs) = (Math.Max(0, view.IndexOf(view.LogStartOffset)), -1L);
        for (var index = firstIndex; index < view.Segments.Length; index++)
        {
            if (!view.Segments[index].TryLease())
                return Outdated;
            var largest = view.LargestTimestampOf(index);
            view.Segments[index].Release();
            if (largest.TimestampMs > best.TimestampMs)
                (best, bestIndex) = (largest, index);
            if (index > firstIndex)
                laterMs = Math.Max(laterMs, largest.TimestampMs);
        }

        // If no record has a timestamp, the first one counts as the latest, as in Kafka.
        if (bestIndex < 0)
            return TryFindByTimestamp(view, best.TimestampMs);
        var segment = view.Segments[bestIndex];
        if (!segment.TryLease())
            return Outdated;
        try
        {
            var found = Search(segment, view.SizeOf(bestIndex), best.Offset, best.TimestampMs, view.LogStartOffset);
            if (found is not null || segment.BaseOffset >= view.LogStartOffset)
                return new TimestampLookup(found, IsViewOutdated: false);

            // That record is below the log start offset, and no index knows the largest timestamp of the rest of its segment.
            return TryFindByTimestamp(view, LargestFrom(segment, view.SizeOf(bestIndex), view.LogStartOffset, laterMs));
        }
        finally
        {
            segment.Release();
        }
    }

    private static long LargestFrom(LogSegment segment, int sizeBytes, long offsetMin, long largestMs)
    {
        Span<byte> buffer = stackalloc byte[BatchWalker.BufferBytes];
        var start = LogReader.FindBatch(segment, sizeBytes, offsetMin, buffer);
        if (start.Error != ErrorCode.None || start.IsBehindSegment)
            return largestMs;
        using var reader = new BatchReader(segment.File, start.Position, sizeBytes);
        while (reader.MoveNext())
            largestMs = Math.Max(largestMs, FoundRecord.LargestTimestampIn(reader.View, offsetMin));
        return largestMs;
    }

    private static FoundRecord? Search(LogSegment segment, int sizeBytes, long from, long timestampMs, long offsetMin)
    {
        Span<byte> buffer = stackalloc byte[BatchWalker.BufferBytes];
        var start = LogReader.FindBatch(segment, sizeBytes, from, buffer);
        if (start.Error != ErrorCode.None || start.IsBehindSegment)
            return null;
        using var reader = new BatchReader(segment.File, start.Position, sizeBytes);
        while (reader.MoveNext())
        {
            if (FoundRecord.FirstIn(reader.View, timestampMs, offsetMin) is { } found)
                return found;
        }

        return null;
    }
}

/// <summary>A record found by its timestamp, and the leader epoch that appended it.</summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct FoundRecord(long Offset, long TimestampMs, LeaderEpoch LeaderEpoch)
{
    /// <summary>Returns the largest timestamp, in milliseconds, of a batch's records at or after an offset; -1 if there is none.</summary>
    public static long LargestTimestampIn(scoped in RecordBatchView batch, long offsetMin)
    {
        if (batch.Header.LastOffset < offsetMin || batch.Header.RecordCount == 0)
            return -1;
        if (batch.Header.BaseOffset >= offsetMin)
            return batch.Header.MaxTimestampMs;
        var largestMs = -1L;
        using var records = new RecordReader(batch);
        while (records.MoveNext())
        {
            if (records.Current.Offset >= offsetMin)
                largestMs = Math.Max(largestMs, records.Current.TimestampMs);
        }

        return largestMs;
    }

    /// <summary>Returns a batch's first record at or after both the given offset and timestamp; null if there is none.</summary>
    public static FoundRecord? FirstIn(scoped in RecordBatchView batch, long timestampMs, long offsetMin)
    {
        if (batch.Header.MaxTimestampMs < timestampMs || batch.Header.LastOffset < offsetMin)
            return null;
        using var records = new RecordReader(batch);
        while (records.MoveNext())
        {
            if (records.Current.TimestampMs >= timestampMs && records.Current.Offset >= offsetMin)
                return new FoundRecord(records.Current.Offset, records.Current.TimestampMs, batch.Header.LeaderEpoch);
        }

        return null;
    }
}
