using System.Numerics;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Storage.Segments;

/// <summary>
/// Recovery's pass over a segment file, which ends before the first batch that is torn, damaged or out of order. It reads a sound file
/// once. Only a batch that does not fit makes it look for changed headers (<see cref="HeaderRepair"/>). Used once, by one thread.
/// </summary>
/// <param name="nextBase">Where the next segment starts; <see cref="long.MaxValue"/> for the last one.</param>
/// <param name="provenOffset">The checkpoints say that the log had all offsets below this one.</param>
internal sealed class SegmentScan(LogSegment segment, int fileBytes, long nextBase, long provenOffset, bool checksCrc)
{
    private int _position;
    private LeaderEpoch? _epoch;
    private bool _hasGap;

    /// <summary>The offset after the last sound batch.</summary>
    public long EndOffset { get; private set; } = segment.BaseOffset;

    public int HeadersCorrected { get; private set; }

    /// <param name="epochs">The epoch history of the log, as far as it is known.</param>
    /// <param name="use">Gets the reader at each sound batch.</param>
    public void Run(IReadOnlyList<EpochStart> epochs, Action<BatchReader> use)
    {
        if (TryReadToEnd(use, areHeadersCorrected: false))
            return;
        var changes = HeaderRepair.Find(segment.File, fileBytes, segment.BaseOffset, nextBase == long.MaxValue ? null : nextBase, epochs);
        HeaderRepair.Apply(segment.File, changes);
        HeadersCorrected = changes.Count;
        TryReadToEnd(use, areHeadersCorrected: true);
    }

    /// <summary>Reads the remaining batches. False if it stops before a whole batch.</summary>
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
        return new(EndOffset, _epoch, next?.BaseOffset ?? nextBase, next?.LeaderEpoch);
    }

    private bool IsSound(BatchReader reader) =>
        segment.CanHold(reader.Header.LastOffset)
        && (!checksCrc || reader.IsCrcValid)
        && (
            reader.Header.BaseOffset == EndOffset
            || (reader.Header.BaseOffset > EndOffset && (IsConfirmed(reader) ?? (_hasGap || IsLastOffsetSound(reader.Header))))
        );

    /// <summary>
    /// Compaction leaves a gap before a batch, and so does a disk that changes its offset. The next batch or segment can tell; null without
    /// one.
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
    /// Whether the first gap of a segment, before the last batch of the log, comes from compaction. A checkpoint that has the end of the
    /// batch proves it. Otherwise a disk may have changed the offset, but then by a single bit: more damage would reach the bytes that the
    /// checksum covers.
    /// </summary>
    private bool IsLastOffsetSound(in RecordBatchHeader last) =>
        last.NextOffset <= provenOffset || !BitOperations.IsPow2(last.BaseOffset ^ EndOffset);
}
