using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// Replaces a corrupt segment with the same records from another replica. It writes temporary files and swaps them in atomically, as
/// compaction does. Reads and appends continue meanwhile. Not thread-safe; disposing an unfinished repair leaves the log unchanged.
/// </summary>
public sealed class SegmentRepair : IDisposable
{
    private readonly PartitionLog _log;
    private readonly LogSegment _damaged;
    private readonly LogSegment _copy;

    /// <summary>The offsets of the markers that abort a transaction.</summary>
    private readonly HashSet<long> _aborts = [];
    private uint _checksum;

    private SegmentRepair(PartitionLog log, LogSegment damaged, long endOffset, long wallClockMs)
    {
        (_log, _damaged, NextOffset, EndOffset) = (log, damaged, damaged.BaseOffset, endOffset);
        _copy = LogSegment.Create(
            log.Disk,
            log.Directory,
            damaged.BaseOffset,
            log.Config.Indexes,
            wallClockMs,
            SegmentFile.CleanedAt(wallClockMs)
        );
    }

    /// <summary>The offset of the next batch to append.</summary>
    public long NextOffset { get; private set; }

    /// <summary>The offset at which the repaired range ends, exclusive.</summary>
    public long EndOffset { get; }

    /// <summary>
    /// Begins to repair the segment with this offset. Returns null if the whole log must be copied: it has <see cref="UnknownOutcomes"/>,
    /// or was compacted, so that its replicas have different batches. Throws <see cref="IOException"/>.
    /// </summary>
    public static SegmentRepair? Begin(PartitionLog log, long offset, long wallClockMs)
    {
        if (log.Config.Compacts || log.CompactedOffset is not null || log.UnknownOutcomes is not null)
            return null;
        // The active segment cannot be replaced.
        if (log.View.IndexOf(offset) == log.SegmentCount - 1)
            log.Roll(wallClockMs);
        var view = log.View;
        var index = view.IndexOf(offset);
        return index < 0 || index == view.Segments.Length - 1
            ? null
            : new SegmentRepair(log, view.Segments[index], view.EndOffsetOf(index), wallClockMs);
    }

    /// <summary>
    /// Appends the valid batches that belong to the segment; there may be none. False if they do not continue this log exactly, so that the
    /// replicas have diverged. Throws <see cref="IOException"/>.
    /// </summary>
    public bool TryAppend(ReadOnlySpan<byte> batches)
    {
        var sizeBytes = 0;
        foreach (var batch in new RecordBatchEnumerator(batches))
        {
            if (NextOffset >= EndOffset || !batch.IsCrcValid())
                break;
            var epoch = _log.LeaderEpochs.EpochAt(batch.BaseOffset);
            if (
                batch.BaseOffset != NextOffset
                || batch.Header.NextOffset > EndOffset
                || (epoch != LeaderEpoch.None && epoch != batch.Header.LeaderEpoch)
            )
                return false;
            if (IsAbort(batch))
                _aborts.Add(batch.Header.LastOffset);
            NextOffset = batch.Header.NextOffset;
            sizeBytes += batch.SizeBytes;
        }

        // Where a segment is missing, the one before it has to take its records, too.
        if ((long)_copy.SizeBytes + sizeBytes > int.MaxValue || !_copy.CanHold(NextOffset))
            return false;
        if (sizeBytes > 0)
        {
            _copy.Write(batches[..sizeBytes]);
            _copy.AddToIndexes(batches[..sizeBytes]);
            _checksum = Crc32C.Append(_checksum, batches[..sizeBytes]);
        }

        return true;
    }

    private static bool IsAbort(in RecordBatchView batch)
    {
        if (!batch.Header.IsControl)
            return false;
        using var records = new RecordReader(batch);
        return records.MoveNext() && EndTransactionMarker.TryRead(records.Current, out var marker) && !marker.IsCommit;
    }

    /// <summary>
    /// Replaces the corrupt segment with the copy. Returns false if the segment has changed, or its transaction index lacks an aborted
    /// transaction, whose records would look committed. The whole log must then be copied. Throws <see cref="IOException"/>, also if the
    /// copy fails verification.
    /// </summary>
    public bool TryFinish()
    {
        if (_damaged.Transactions.Load() is not { } aborted || !_aborts.IsSubsetOf(aborted.Select(transaction => transaction.LastOffset)))
            return false;
        foreach (var transaction in aborted)
            _copy.Transactions.Add(transaction);
        _copy.Seal();
        _copy.Flush(isSealed: true);
        _copy.File.CheckContent(_copy.Path, _copy.SizeBytes, _checksum);
        return _copy.Transactions.Load()?.SequenceEqual(aborted) == true && _log.Swaps.TryReplace([_damaged], _copy);
    }

    /// <summary>Deletes the temporary files, unless they were swapped into the log.</summary>
    public void Dispose()
    {
        _copy.Close();
        foreach (var extension in SegmentFile.Extensions)
            _log.Disk.DeleteFile(_copy.NameOf(extension).Path);
    }
}
