using System.Buffers.Binary;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Records;
using LogCluster.Storage.Segments;
using LogCluster.Tiering.Objects;
using LogCluster.Tiering.Segments;

namespace LogCluster.Tiering.Reading;

/// <summary>
/// A summary of a segment's indexes for readers: the aborted transactions, and the boundaries of the pieces to download. Each boundary is
/// an offset index entry, so a piece contains whole batches and is validated once, on download. This reduces megabytes of indexes to a few
/// kilobytes. Thread-safe.
/// </summary>
public sealed class SegmentOutline : IDownloaded
{
    private const int OffsetEntryBytes = 8;
    private const int TimeEntryBytes = 12;
    private const int CutBytes = 40;

    private readonly RemoteSegment _segment;
    private readonly List<Cut> _cuts;

    /// <summary>An upper bound on the first offset of each piece. It becomes exact once the previous piece has been downloaded.</summary>
    private readonly long[] _firstOffsets;

    /// <summary>
    /// Builds the outline. Throws <see cref="InvalidDataException"/> if the indexes contradict themselves or the segment.
    /// </summary>
    public SegmentOutline(RemoteSegment segment, SegmentManifest manifest, ReadOnlySpan<byte> indexes, int pieceBytes)
    {
        (_segment, Manifest) = (segment, manifest);
        _cuts = CutAtEntries(manifest.Slice(indexes, IndexKind.Offset), pieceBytes);
        AddTimes(manifest.Slice(indexes, IndexKind.Timestamp));
        _firstOffsets = [.. _cuts.Select(cut => cut.IndexedOffset)];
        Aborted = ReadAborted(manifest.Slice(indexes, IndexKind.Transaction));
    }

    public SegmentManifest Manifest { get; }

    /// <summary>The transactions whose abort markers are in this segment, in marker order.</summary>
    public IReadOnlyList<AbortedTransaction> Aborted { get; }

    public int PieceCount => _cuts.Count;

    public long SizeBytes =>
        1_000 + (PieceCount * CutBytes) + (Aborted.Count * (long)CutBytes) + ((Manifest.CompressedPositions?.Length ?? 0) * sizeof(int));

    /// <summary>Returns the piece that contains the offset, or the piece before it.</summary>
    public int PieceFor(long offset) => Array.BinarySearch(_firstOffsets, offset) is var at && at >= 0 ? at : Math.Max(0, ~at - 1);

    /// <summary>Returns the first piece that may contain a record at or after the timestamp.</summary>
    public int PieceForTimestamp(long timestampMs) => Math.Max(0, _cuts.FindLastIndex(cut => cut.LargestTimestampMs < timestampMs));

    /// <summary>Returns the byte range of consecutive pieces in the segment file.</summary>
    public (int Position, int Length) RangeOf(int piece, int count = 1) =>
        (_cuts[piece].Position, (piece + count < PieceCount ? _cuts[piece + count].Position : _segment.SizeBytes) - _cuts[piece].Position);

    /// <summary>
    /// Validates a downloaded piece, and returns the offset that follows it. Base offsets and leader epochs have no checksum, so they are
    /// checked against adjacent batches, the index and the metadata. Throws <see cref="InvalidDataException"/>.
    /// </summary>
    public long Check(int piece, ReadOnlySpan<byte> bytes)
    {
        var isLast = piece + 1 == PieceCount;
        long? nextOffset = piece == 0 ? _segment.StartOffset : null;
        var meetsIndex = piece == 0;
        while (!bytes.IsEmpty)
        {
            if (
                RecordBatchView.TryRead(bytes, out var batch) != BatchReadStatus.Complete
                || !batch.IsCrcValid()
                || !Fits(batch.Header, nextOffset)
            )
                throw Damage(nextOffset ?? _cuts[piece].IndexedOffset);
            meetsIndex |= batch.Header.LastOffset == _cuts[piece].IndexedOffset;
            nextOffset = batch.Header.NextOffset;
            bytes = bytes[batch.SizeBytes..];
        }

        var limit = isLast ? _segment.EndOffset : _cuts[piece + 1].IndexedOffset;
        if (!meetsIndex || nextOffset > limit || (isLast && _segment.IsGapless && nextOffset != limit))
            throw Damage(_cuts[piece].IndexedOffset);
        if (!isLast)
            Volatile.Write(ref _firstOffsets[piece + 1], nextOffset!.Value);
        return nextOffset!.Value;
    }

    private bool Fits(in RecordBatchHeader batch, long? expectedOffset)
    {
        var epoch = _segment.EpochAt(batch.BaseOffset);
        return batch.BaseOffset >= (expectedOffset ?? _segment.StartOffset)
            && (!_segment.IsGapless || batch.BaseOffset == (expectedOffset ?? batch.BaseOffset))
            && (batch.LeaderEpoch == epoch || epoch == LeaderEpoch.None || batch.LeaderEpoch == LeaderEpoch.None);
    }

    private static InvalidDataException Damage(long offset) => new($"its records are damaged near offset {offset}");

    /// <summary>
    /// Splits the segment at offset index entries into pieces of up to <c>pieceBytes</c>. A slightly larger piece would double the pooled
    /// buffer size.
    /// </summary>
    private List<Cut> CutAtEntries(ReadOnlySpan<byte> entries, int pieceBytes)
    {
        var last = new Cut(0, _segment.StartOffset, long.MinValue);
        List<Cut> cuts = [last];
        for (; entries.Length >= OffsetEntryBytes; entries = entries[OffsetEntryBytes..])
        {
            var offset = _segment.StartOffset + BinaryPrimitives.ReadInt32BigEndian(entries);
            var position = BinaryPrimitives.ReadInt32BigEndian(entries[sizeof(int)..]);

            // Kafka fills the file of an index that it has not trimmed with zeros.
            if (position == 0)
                continue;
            if (position <= last.Position || position >= _segment.SizeBytes || offset <= last.IndexedOffset || offset >= _segment.EndOffset)
                throw new InvalidDataException("its offset index is damaged");
            CutBefore(position);
            last = new(position, offset, long.MaxValue);
        }

        CutBefore(_segment.SizeBytes);
        return cuts;

        void CutBefore(int position)
        {
            if (position - cuts[^1].Position > pieceBytes && last != cuts[^1])
                cuts.Add(last);
        }
    }

    /// <summary>
    /// Sets the largest timestamp before each piece. The time index provides it, because both indexes get their entries together.
    /// </summary>
    private void AddTimes(ReadOnlySpan<byte> entries)
    {
        var largestMs = long.MinValue;
        for (var i = 1; i < _cuts.Count && (!entries.IsEmpty || largestMs != long.MinValue); i++)
        {
            while (
                entries.Length >= TimeEntryBytes
                && _segment.StartOffset + BinaryPrimitives.ReadInt32BigEndian(entries[sizeof(long)..]) <= _cuts[i].IndexedOffset
            )
            {
                largestMs = Math.Max(largestMs, BinaryPrimitives.ReadInt64BigEndian(entries));
                entries = entries[TimeEntryBytes..];
            }

            _cuts[i] = _cuts[i] with { LargestTimestampMs = largestMs };
        }
    }

    private List<AbortedTransaction> ReadAborted(ReadOnlySpan<byte> entries)
    {
        var found = new List<AbortedTransaction>();
        for (var markerMin = _segment.StartOffset; !entries.IsEmpty; entries = entries[AbortedTransaction.EntryBytes..])
        {
            if (
                entries.Length < AbortedTransaction.EntryBytes
                || AbortedTransaction.TryRead(entries) is not { } entry
                || entry.FirstOffset > entry.LastOffset
                || entry.LastOffset < markerMin
                || entry.LastOffset >= _segment.EndOffset
            )
                throw new InvalidDataException("its transaction index is damaged");
            found.Add(entry);
            markerMin = entry.LastOffset + 1;
        }

        return found;
    }

    public void Dispose() { }

    /// <summary>The start of a piece.</summary>
    /// <param name="IndexedOffset">
    /// The offset of the index entry: the last offset of a batch near the piece's start. For the first piece, the segment's start offset.
    /// </param>
    /// <param name="LargestTimestampMs">An upper bound on the timestamps before the piece.</param>
    private readonly record struct Cut(int Position, long IndexedOffset, long LargestTimestampMs);
}

/// <summary>A downloaded part of a segment that consists of whole, validated batches.</summary>
/// <param name="NextOffset">The offset after the last batch.</param>
public sealed record Piece(PooledBuffer Bytes, long NextOffset) : IDownloaded
{
    public long SizeBytes => Bytes.Length;

    public void Dispose() => Bytes.Dispose();
}
