using System.Numerics;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Storage.Segments;

/// <summary>
/// Scans a segment file during recovery, up to the first torn, corrupt or out-of-order batch. A valid file is read once; only an
/// inconsistent batch triggers <see cref="HeaderRepair"/>. Single use, and not thread-safe.
/// </summary>
/// <param name="nextBase">Where the next segment starts; <see cref="long.MaxValue"/> for the last one.</param>
/// <param name="provenOffset">The offset that the log is known to have reached, according to the checkpoints.</param>
internal sealed class SegmentScan(LogSegment segment, int fileBytes, long nextBase, long provenOffset, bool checksCrc)
{
    private int _position;
    private LeaderEpoch? _epoch;
    private bool _hasGap;

    /// <summary>The offset after the last valid batch.</summary>
    public long EndOffset { get; private set; } = segment.BaseOffset;

    public int HeadersCorrected { get; private set; }

    /// <summary>The highest epoch that the segment's last batch can have, if that is known.</summary>
    public EpochBound? EpochBound { get; init; }

    /// <summary>Scans the segment, repairs corrupt batch headers where possible, and passes each valid batch to <c>use</c>.</summary>
    /// <param name="epochs">The epoch history of the log, as far as it is known.</param>
    /// <param name="use">Called with the reader positioned at each valid batch.</param>
    public void Run(IReadOnlyList<EpochStart> epochs, Action<BatchReader> use)
    {
        if (TryReadToEnd(use, areHeadersCorrected: false))
            return;
        long? endOffset = nextBase == long.MaxValue ? null : nextBase;
        var changes = HeaderRepair.Find(segment.File, fileBytes, segment.BaseOffset, endOffset, epochs, EpochBound);
        HeaderRepair.Apply(segment.File, changes);
        HeadersCorrected = changes.Count;
        TryReadToEnd(use, areHeadersCorrected: true);
    }

    /// <summary>Reads the remaining batches. Returns false if it stops at a complete batch that fails validation.</summary>
    private bool TryReadToEnd(Action<BatchReader> use, bool areHeadersCorrected)
    {
        using var reader = new BatchReader(segment.File, _position, fileBytes);
        while (reader.MoveNext())
        {
            if ((!areHeadersCorrected && HeaderRepair.MayChange(reader.Header, NeighboursOf(reader))) || !IsSound(reader))
                return false;
            _hasGap |= reader.Header.BaseOffset > EndOffset;
            (_position, EndOffset, _epoch) = (reader.NextPosition, reader.Header.NextOffset, reader.Header.LeaderEpoch);
            use(reader);
        }

        return true;
    }

    private BatchNeighbours NeighboursOf(BatchReader reader)
    {
        var next = reader.PeekNext();
        return new(EndOffset, _epoch, next?.BaseOffset ?? nextBase, next?.LeaderEpoch ?? EpochBound?.At(EndOffset));
    }

    private bool IsSound(BatchReader reader) =>
        segment.CanHold(reader.Header.LastOffset)
        && (!checksCrc || reader.IsCrcValid)
        && (
            reader.Header.BaseOffset == EndOffset
            || (reader.Header.BaseOffset > EndOffset && (IsConfirmed(reader) ?? (_hasGap || IsLastOffsetSound(reader.Header))))
        );

    /// <summary>
    /// Returns whether the next batch or segment confirms that an offset gap comes from compaction rather than corruption. Null if neither
    /// exists.
    /// </summary>
    private bool? IsConfirmed(BatchReader reader)
    {
        if (nextBase != long.MaxValue)
            return reader.Header.NextOffset <= nextBase;
        return reader.PeekNext() is { LastOffsetDelta: >= 0 } next && next.SizeBytes <= fileBytes - reader.NextPosition
            ? next.BaseOffset >= reader.Header.NextOffset
            : null;
    }

    /// <summary>
    /// Returns whether a segment's first offset gap, just before the log's last batch, comes from compaction. A checkpoint that covers the
    /// batch proves it. Otherwise only a single-bit difference counts as corruption, because wider damage would also affect the checksummed
    /// bytes.
    /// </summary>
    private bool IsLastOffsetSound(in RecordBatchHeader last) =>
        last.NextOffset <= provenOffset || !BitOperations.IsPow2(last.BaseOffset ^ EndOffset);
}
