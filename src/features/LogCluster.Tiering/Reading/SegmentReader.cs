using System.Text;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Records;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Producers;
using LogCluster.Storage.Segments;
using LogCluster.Tiering.Objects;
using LogCluster.Tiering.Segments;

namespace LogCluster.Tiering.Reading;

/// <summary>Reads the segments of one partition from the bucket, through the node's <see cref="DownloadCache"/>. Thread-safe.</summary>
/// <param name="downloaded">Called after each download with its exception, or with null on success.</param>
public sealed class SegmentReader(Bucket bucket, DownloadCache cache, Action<RemoteSegment, Exception?> downloaded)
{
    /// <summary>The maximum piece size, which protects the node's memory. Only a nearly empty offset index yields larger pieces.</summary>
    private const int PieceBytesMax = 256 << 20;

    /// <summary>The ratio of segment size to index size at the default <c>index.interval.bytes</c>.</summary>
    private const int BytesPerIndexByte = 200;

    private const int OutlinePiece = -1;

    /// <summary>The initial read-ahead window, in pieces.</summary>
    private const int WindowMin = 4;

    /// <summary>The maximum read-ahead window, in pieces. A 64 MiB window sustains 640 MB/s at 100 ms latency.</summary>
    private const int WindowMax = 64;

    /// <summary>The number of pieces per request for a large window. Grouping reduces CPU usage and request charges.</summary>
    private const int GroupPieces = 4;

    private readonly ReaderPositions _positions = new();

    /// <summary>The read-ahead window, in pieces. It is a heuristic, so concurrent readers may overwrite each other's updates.</summary>
    private volatile int _window = WindowMin;

    /// <summary>Converts a cache miss to a pending or failed read result.</summary>
    public static ReadResult ResultOf(in Lookup missing) =>
        missing.Fault switch
        {
            null => ReadResult.Pending(missing.Loading),
            InvalidDataException => ReadResult.Failed(ErrorCode.CorruptMessage),
            _ => ReadResult.Failed(ErrorCode.KafkaStorageError),
        };

    /// <summary>
    /// Returns a segment's cached outline, which needs no pin. On a miss, returns null with the reason in <paramref name="missing"/>.
    /// </summary>
    public SegmentOutline? FindOutline(RemoteSegment segment, Principal? user, out Lookup missing)
    {
        using var lookup = cache.Find(OutlineOf(segment), user);
        missing = lookup with { Pin = null };
        return (SegmentOutline?)lookup.Pin?.Value;
    }

    /// <summary>
    /// Reads from one piece, and prefetches the following pieces for a sequential reader. If the extent has no more batches, the result is
    /// empty and its next offset is the extent's end. The aborted transaction list is empty if no batch is transactional, and null
    /// otherwise.
    /// </summary>
    /// <param name="following">The later extents, up to the local start offset.</param>
    public ReadResult Read(Extent extent, IEnumerable<Extent> following, in LogRead read)
    {
        // A reader that wants one batch, such as the search for the age of a backlog, does not stream.
        if (read.MaxBytes <= RecordBatchLayout.HeaderSizeBytes)
            return Read(extent, following, read, readsAhead: false);
        var isSequential = _positions.Contains(read.Offset);
        var result = Read(extent, following, read, readsAhead: isSequential);
        if (result.Error == ErrorCode.None && (isSequential || result.Slice is not null))
            _positions.Advance(read.Offset, result.NextOffset);
        return result;
    }

    private ReadResult Read(Extent extent, IEnumerable<Extent> following, in LogRead read, bool readsAhead)
    {
        if (FindOutline(extent.Segment, read.User, out var missing) is not { } outline)
        {
            Adapt(missing.Miss);
            return ResultOf(missing);
        }

        for (var index = outline.PieceFor(read.Offset); index < outline.PieceCount; )
        {
            var group = GroupOf(extent.Segment, outline, index);
            var key = cache.Contains(group) ? group : new(extent.Segment.Id, index);
            var skippedBytes = outline.RangeOf(index).Position - outline.RangeOf(key.Piece).Position;
            var lookup = cache.Find(PiecesOf(extent.Segment, outline, key), read.User);
            index = key.Piece + key.Count;

            // The first piece of a segment cannot be prefetched before its outline arrives, so that miss is no reason to shrink.
            if (key.Piece > 0 || lookup.Miss == MissKind.LatePrefetch)
                Adapt(lookup.Miss);

            if (readsAhead && (lookup.Pin is not null || (_window > WindowMin && lookup.Fault is null)))
                Prefetch(extent.Segment, outline, index, following, read.User);
            if (lookup.Pin is not { Value: Piece piece } pin)
                return ResultOf(lookup);
            if (read.Offset >= piece.NextOffset)
            {
                pin.IsPassed = true;
                pin.Dispose();
                continue;
            }

            return Slice(pin, piece, skippedBytes, extent.EndOffset, read);
        }

        return ReadResult.Empty(extent.EndOffset);
    }

    /// <summary>
    /// Resizes the read-ahead window. It grows when a reader catches up with prefetching, and shrinks after a seek or under memory
    /// pressure.
    /// </summary>
    private void Adapt(MissKind miss)
    {
        if (miss != MissKind.None)
            _window = Math.Clamp(miss == MissKind.LatePrefetch ? _window * GroupPieces : _window / GroupPieces, WindowMin, WindowMax);
    }

    /// <summary>Schedules the downloads of the read-ahead window, which may span several segments.</summary>
    private void Prefetch(RemoteSegment segment, SegmentOutline outline, int index, IEnumerable<Extent> following, Principal? user)
    {
        var window = Math.Max(WindowMin, Math.Min(_window, cache.ReadAheadPiecesMax));
        var left = window;
        PrefetchPieces(segment, outline, index);
        foreach (var (next, fromOffset, _) in following.TakeWhile(_ => left > 0))
        {
            if (cache.PeekOutline(new(next.Id, OutlinePiece)) is { } known)
            {
                PrefetchPieces(next, known, known.PieceFor(fromOffset));
                continue;
            }

            cache.Find(OutlineOf(next), user, isPrefetch: true);
            left -= 1 + (next.SizeBytes / cache.PieceBytes);
        }

        void PrefetchPieces(RemoteSegment owner, SegmentOutline pieces, int at)
        {
            while (left > 0 && at < pieces.PieceCount)
            {
                var (key, group) = (new DownloadKey(owner.Id, at), GroupOf(owner, pieces, at));
                var startsGroup =
                    window >= 4 * GroupPieces
                    && at == group.Piece
                    && pieces.RangeOf(at, group.Count).Length <= GroupPieces * cache.PieceBytes;
                if (cache.Contains(group) || (startsGroup && !cache.Contains(key)))
                    key = group;
                if (!cache.Contains(key))
                    cache.Find(PiecesOf(owner, pieces, key), user, isPrefetch: true);
                left -= Math.Max(key.Count, pieces.RangeOf(key.Piece, key.Count).Length / cache.PieceBytes);
                at = key.Piece + key.Count;
            }
        }
    }

    /// <summary>Returns the key of the aligned group of pieces that contains a piece.</summary>
    private static DownloadKey GroupOf(RemoteSegment segment, SegmentOutline outline, int index)
    {
        var first = index - (index % GroupPieces);
        return new(segment.Id, first, Math.Min(GroupPieces, outline.PieceCount - first));
    }

    /// <summary>Returns the batches of a piece that satisfy the read. Takes ownership of the pin.</summary>
    private static ReadResult Slice(IPin pin, Piece piece, int skippedBytes, long endOffset, in LogRead read)
    {
        var (from, to, nextOffset, hasTransaction) = (skippedBytes, skippedBytes, read.Offset, false);
        foreach (var batch in new RecordBatchEnumerator(piece.Bytes.Span[skippedBytes..]))
        {
            var header = batch.Header;
            if (header.NextOffset <= read.Offset)
            {
                from = to += header.SizeBytes;
                continue;
            }

            if (header.BaseOffset >= endOffset && to == from)
                nextOffset = endOffset;
            var fits = to - from + header.SizeBytes <= read.MaxBytes || (read.MinOneBatch && to == from);
            if (!fits || header.BaseOffset >= endOffset || header.NextOffset > read.UpToOffset)
                break;
            (to, nextOffset) = (to + header.SizeBytes, header.NextOffset);
            hasTransaction |= header.IsTransactional;
        }

        pin.IsPassed = to == piece.Bytes.Length;
        if (to > from)
            return new(ErrorCode.None, new LogSlice(piece.Bytes.Memory[from..to], pin), nextOffset, hasTransaction ? null : []);
        pin.Dispose();
        return ReadResult.Empty(nextOffset);
    }

    /// <summary>Returns the extent's first record at or after the timestamp, or null. Throws <see cref="IOException"/>.</summary>
    public async Task<FoundRecord?> FindByTimestampAsync(
        Extent extent,
        long timestampMs,
        LookupClient? user,
        CancellationToken cancellation
    )
    {
        var outline = await LoadOutlineAsync(extent.Segment, user, cancellation);
        var first = Math.Max(outline.PieceForTimestamp(timestampMs), outline.PieceFor(extent.FromOffset));
        for (var index = first; index < outline.PieceCount; index++)
        {
            using var pin = await LoadPieceAsync(extent.Segment, outline, index, user, cancellation);
            var piece = (Piece)pin.Value!;
            pin.IsPassed = true;
            var found = Search(piece.Bytes.Span, extent.FromOffset, timestampMs);
            if (found is not null || piece.NextOffset >= extent.EndOffset)
                return found?.Offset < extent.EndOffset ? found : null;
        }

        return null;
    }

    private static FoundRecord? Search(ReadOnlySpan<byte> batches, long offsetMin, long timestampMs)
    {
        foreach (var batch in new RecordBatchEnumerator(batches))
        {
            if (FoundRecord.FirstIn(batch, timestampMs, offsetMin) is { } found)
                return found;
        }

        return null;
    }

    /// <summary>
    /// Returns the largest timestamp in an extent, or -1. Scans the whole extent if the segment's maximum lies outside it, as after
    /// DeleteRecords. Throws <see cref="IOException"/>.
    /// </summary>
    public async Task<long> FindMaxTimestampAsync(Extent extent, LookupClient? user, CancellationToken cancellation)
    {
        var segment = extent.Segment;
        var isWhole = extent.FromOffset == segment.StartOffset && extent.EndOffset == segment.EndOffset;
        if (isWhole || await FindByTimestampAsync(extent, segment.MaxTimestampMs, user, cancellation) is not null)
            return segment.MaxTimestampMs;
        var outline = await LoadOutlineAsync(segment, user, cancellation);
        var (largestMs, nextOffset) = (-1L, extent.FromOffset);
        for (var index = outline.PieceFor(nextOffset); index < outline.PieceCount && nextOffset < extent.EndOffset; index++)
        {
            using var pin = await LoadPieceAsync(segment, outline, index, user, cancellation);
            var piece = (Piece)pin.Value!;
            pin.IsPassed = true;
            nextOffset = piece.NextOffset;
            foreach (var batch in new RecordBatchEnumerator(piece.Bytes.Span))
            {
                if (batch.Header.BaseOffset < extent.EndOffset)
                    largestMs = Math.Max(largestMs, FoundRecord.LargestTimestampIn(batch, extent.FromOffset));
            }
        }

        return largestMs;
    }

    /// <summary>Downloads the leader epochs and the producer snapshot at the end of a segment. Throws <see cref="IOException"/>.</summary>
    public async Task<ReplicaStart> LoadStartAsync(RemoteSegment segment)
    {
        var download = OutlineOf(segment) with { Key = new(segment.Id, OutlinePiece - 1), Run = () => ReportAsync(segment, RunAsync) };
        using var pin = await LoadAsync(download, user: null, CancellationToken.None);
        pin.IsPassed = true;
        return ((LoadedStart)pin.Value!).Start;

        async Task<IDownloaded> RunAsync()
        {
            var (manifest, indexes) = await bucket.ReadIndexesAsync(segment);
            using var _ = indexes;
            var epochs = LeaderEpochCheckpoint.TryParse(Encoding.UTF8.GetString(manifest.Slice(indexes.Span, IndexKind.LeaderEpoch)));
            var producers = manifest.Slice(indexes.Span, IndexKind.ProducerSnapshot).ToArray();
            if (epochs is null || (producers.Length > 0 && ProducerSnapshot.TryDecode(producers) is null))
                throw new InvalidDataException("its leader epoch checkpoint or producer snapshot is damaged");
            return new LoadedStart(new(segment.EndOffset, epochs.FindAll(entry => entry.StartOffset < segment.EndOffset), producers));
        }
    }

    private async Task<SegmentOutline> LoadOutlineAsync(RemoteSegment segment, LookupClient? user, CancellationToken cancellation)
    {
        if (!cache.Contains(new(segment.Id, OutlinePiece)))
            user?.Charge(segment.SizeBytes / BytesPerIndexByte);
        using var pin = await LoadAsync(OutlineOf(segment), user, cancellation);
        return (SegmentOutline)pin.Value!;
    }

    private Task<IPin> LoadPieceAsync(
        RemoteSegment segment,
        SegmentOutline outline,
        int index,
        LookupClient? user,
        CancellationToken cancellation
    )
    {
        if (!cache.Contains(new(segment.Id, index)))
            user?.Charge(outline.RangeOf(index).Length);
        return LoadAsync(PiecesOf(segment, outline, new(segment.Id, index)), user, cancellation);
    }

    private async Task<IPin> LoadAsync(Download download, LookupClient? user, CancellationToken cancellation)
    {
        while (true)
        {
            cancellation.ThrowIfCancellationRequested();
            var lookup = cache.Find(download, user?.Principal);
            if (lookup.Pin is { } pin)
                return pin;
            if (lookup.Fault is { } fault)
                throw new IOException(fault.Message, fault);
            await lookup.Loading!.WaitForAsync(1, TimeSpan.FromMilliseconds(250));
        }
    }

    private Download OutlineOf(RemoteSegment segment) =>
        new(
            new(segment.Id, OutlinePiece),
            segment.Partition.Id,
            SegmentManifest.SizeBytesMax + (segment.SizeBytes / BytesPerIndexByte),
            () => ReportAsync(segment, async () =>
                {
                    var (manifest, indexes) = await bucket.ReadIndexesAsync(segment);
                    using var _ = indexes;
                    // A compressed chunk can only be downloaded as a whole.
                    var pieceBytes = Math.Max(cache.PieceBytes, manifest.CompressedPositions is null ? 0 : manifest.ChunkSize);
                    return new SegmentOutline(segment, manifest, indexes.Span, pieceBytes);
                })
        );

    private Download PiecesOf(RemoteSegment segment, SegmentOutline outline, DownloadKey key)
    {
        var (position, length) = outline.RangeOf(key.Piece, key.Count);
        var unpackingBytes = outline.Manifest.CompressedPositions is null
            ? 0
            : 2L * Math.Min(outline.Manifest.ChunkSize, segment.SizeBytes);
        var isTooLarge = length + unpackingBytes > PieceBytesMax;
        return new(key, segment.Partition.Id, isTooLarge ? 0 : length + unpackingBytes, () => ReportAsync(segment, RunAsync));

        async Task<IDownloaded> RunAsync()
        {
            if (isTooLarge)
                throw new InvalidDataException("its offset index has too few entries to read it in pieces");
            var bytes = new PooledBuffer(length);
            try
            {
                await bucket.ReadLogAsync(segment, outline.Manifest, position, bytes.Memory);
                var nextOffset = 0L;
                for (var index = key.Piece; index < key.Piece + key.Count; index++)
                {
                    var range = outline.RangeOf(index);
                    nextOffset = outline.Check(index, bytes.Span.Slice(range.Position - position, range.Length));
                }

                return new Piece(bytes, nextOffset);
            }
            catch
            {
                bytes.Dispose();
                throw;
            }
        }
    }

    private async Task<IDownloaded> ReportAsync(RemoteSegment segment, Func<Task<IDownloaded>> download)
    {
        try
        {
            var value = await download();
            downloaded(segment, null);
            return value;
        }
        catch (Exception e)
        {
            downloaded(segment, e);
            throw;
        }
    }

    private sealed record LoadedStart(ReplicaStart Start) : IDownloaded
    {
        public long SizeBytes => Start.Producers.Length;

        public void Dispose() { }
    }
}
