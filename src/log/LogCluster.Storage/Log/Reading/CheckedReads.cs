using LogCluster.Core.Security;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// Reads for clients and followers, with detection of silent disk corruption. Each batch that this process did not write is verified when
/// it is first served. Later reads skip the check, which costs more than the read. <see cref="LogScrub"/> detects later corruption.
/// </summary>
public static class CheckedReads
{
    /// <summary>
    /// The maximum number of reads that one fetch skips because their batches are empty. After that, the consumer receives empty batches,
    /// as from Kafka.
    /// </summary>
    private const int SkippedReadsMax = 64;

    /// <summary>
    /// Reads like <see cref="PartitionLog.Read"/>, but stops before the first corrupt batch. If no batch precedes it, returns
    /// CORRUPT_MESSAGE with the next possibly readable offset, or -1. Reads only local segments, and returns OFFSET_MOVED_TO_TIERED_STORAGE
    /// below the local start offset.
    /// </summary>
    public static ReadResult ReadChecked(
        this PartitionLog log,
        long offset,
        int maxBytes,
        long upToOffset = long.MaxValue,
        bool minOneBatch = true,
        bool committedOnly = false
    ) => log.ReadChecked(new LogRead(offset, maxBytes, upToOffset, minOneBatch, committedOnly, User: null), usesBucket: false);

    /// <summary>Reads batches and verifies the local ones. Remote batches were verified during their download.</summary>
    private static ReadResult ReadChecked(this PartitionLog log, LogRead wanted, bool usesBucket)
    {
        var offset = wanted.Offset;
        if (wanted.CommittedOnly && log.UnknownOutcomes is { } unknown && offset < unknown.DamagedOffset)
        {
            if (offset >= Math.Max(unknown.FirstOffset, log.LogStartOffset))
                return ReadResult.Failed(ErrorCode.CorruptMessage);
            wanted = wanted with { UpToOffset = Math.Min(wanted.UpToOffset, unknown.FirstOffset) };
        }

        while (true)
        {
            var read = LogReader.Read(log, wanted, usesBucket);
            if (
                read.Slice is not { Segment: { } segment } slice
                || (segment.BaseOffset <= offset && segment.IsChecked(slice.Position, slice.Position + slice.Length))
            )
                return read;
            try
            {
                if (TryCheck(log, offset, segment, ref read))
                    return read;
            }
            catch
            {
                slice.Dispose();
                throw;
            }

            // The segment was replaced meanwhile.
            slice.Dispose();
        }
    }

    /// <summary>
    /// Reads verified local or remote batches for a consumer. Skips a result of only empty batches if more data follows. Compaction leaves
    /// an empty batch per segment and producer, and simple clients mistake an empty response for the end of the log.
    /// </summary>
    public static ReadResult ReadForConsumer(
        this PartitionLog log,
        long offset,
        int maxBytes,
        long upToOffset,
        bool minOneBatch,
        bool committedOnly,
        Principal? user = null
    )
    {
        var wanted = new LogRead(offset, maxBytes, upToOffset, minOneBatch, committedOnly, user);
        var read = log.ReadChecked(wanted, usesBucket: true);
        for (var skipped = 0; skipped < SkippedReadsMax && read.Slice is { } slice; skipped++)
        {
            ReadResult next;
            try
            {
                if (HasRecords(slice))
                    break;
                next = log.ReadChecked(wanted with { Offset = read.NextOffset }, usesBucket: true);
            }
            catch
            {
                slice.Dispose();
                throw;
            }

            // Only the empty batch can move the client to the end of the log, or to the fault.
            if (next.Slice is null)
                break;
            slice.Dispose();
            read = next;
        }

        return read;
    }

    /// <summary>
    /// Reads batches below the log start offset, for a backup that began before their deletion. The caller verifies the checksums.
    /// Errors: OFFSET_OUT_OF_RANGE once the segment has left the disk.
    /// </summary>
    public static ReadResult ReadDeleted(this PartitionLog log, long offset, int maxBytes, long upToOffset) =>
        LogReader.ReadDeleted(log.View, offset, maxBytes, upToOffset);

    private static bool HasRecords(LogSlice slice)
    {
        // An emptied batch is only a header, so the length spares most fetches a read.
        if (slice.Length % RecordBatchLayout.HeaderSizeBytes != 0 || slice.IsInMemory)
            return true;
        var end = slice.Position + slice.Length;
        var walker = new BatchWalker(slice.Segment!.File, slice.Position, end, stackalloc byte[BatchWalker.BufferBytes]);
        while (walker.MoveNext())
        {
            if (walker.Current.RecordCount > 0)
                return true;
        }

        return walker.NextPosition != end;
    }

    /// <summary>Verifies the batches of a read. Returns false if the segment has since been replaced.</summary>
    private static bool TryCheck(PartitionLog log, long offset, LogSegment segment, ref ReadResult read)
    {
        var (slice, view) = (read.Slice!, log.View);
        var index = Array.IndexOf(view.Segments, segment);
        if (index < 0)
            return false;
        if (segment.BaseOffset > offset && !MayHaveGapBefore(log, segment.BaseOffset))
        {
            read = Damaged(slice, segment.BaseOffset);
            return true;
        }

        var end = slice.Position + slice.Length;
        using var checker = new BatchChecker(view, index, slice.Position, null, log.LeaderEpochs);
        while (checker.Position < end && checker.MoveNext()) { }

        if (checker.IsDamaged && !log.Swaps.Contains(segment))
            return false;
        if (!checker.IsDamaged)
            segment.OnChecked(slice.Position, end);
        else if (checker.Position == slice.Position)
            read = Damaged(slice, checker.OffsetAfterDamage);
        else
            read = Shorten(read, checker);
        return true;
    }

    private static ReadResult Damaged(LogSlice slice, long nextOffset)
    {
        slice.Dispose();
        return ReadResult.Failed(ErrorCode.CorruptMessage) with { NextOffset = nextOffset };
    }

    private static ReadResult Shorten(in ReadResult read, BatchChecker checker)
    {
        read.Slice!.Shorten(checker.Position - read.Slice.Position);
        return read with { NextOffset = checker.NextOffset!.Value };
    }

    /// <summary>
    /// Returns whether an offset gap before the segment at this offset may be legitimate. Only Kafka leaves such gaps, when it compacts a
    /// log or replicates a compacted one. Any other gap means a truncated or missing segment.
    /// </summary>
    internal static bool MayHaveGapBefore(PartitionLog log, long offset) =>
        log.Config.Compacts || offset <= (log.CompactedOffset ?? 0) || !log.Gapless.Contains(offset);
}
