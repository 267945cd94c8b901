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

    /// <summary>The number of pieces to prefetch. Overlapping downloads hide the first-byte latency.</summary>
    private const int PrefetchCount = 4;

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
    /// Reads from one piece and prefetches the following pieces. If the extent has no more batches, the result is empty and its next offset
    /// is the extent's end. The aborted transaction list is empty if no batch is transactional, and null otherwise.
    /// </summary>
    /// <param name="next">The next remote segment; null if the local log follows.</param>
    public ReadResult Read(Extent extent, RemoteSegment? next, in LogRead read)
    {
        if (FindOutline(extent.Segment, read.User, out var missing) is not { } outline)
            return ResultOf(missing);
        for (var index = outline.PieceFor(read.Offset); index < outline.PieceCount; index++)
        {
            var lookup = cache.Find(PieceOf(extent.Segment, outline, index), read.User);
            if (lookup.Pin is not { Value: Piece piece } pin)
                return ResultOf(lookup);
            if (read.Offset >= piece.NextOffset)
            {
                pin.IsPassed = true;
                pin.Dispose();
                continue;
            }

            // A reader that wants one batch, such as the search for the age of a backlog, will not go on.
            if (read.MaxBytes > RecordBatchLayout.HeaderSizeBytes)
                Prefetch(extent.Segment, outline, index + 1, next, read.User);
            return Slice(pin, piece, extent.EndOffset, read);
        }

        return ReadResult.Empty(extent.EndOffset);
    }

    private void Prefetch(RemoteSegment segment, SegmentOutline outline, int index, RemoteSegment? next, Principal? user)
    {
        for (var ahead = index; ahead < Math.Min(index + PrefetchCount, outline.PieceCount); ahead++)
            cache.Find(PieceOf(segment, outline, ahead), user, isPrefetch: true);
        if (index + PrefetchCount > outline.PieceCount && next is not null)
            cache.Find(OutlineOf(next), user, isPrefetch: true);
    }

    /// <summary>Returns the batches of a piece that satisfy the read. Takes ownership of the pin.</summary>
    private static ReadResult Slice(IPin pin, Piece piece, long endOffset, in LogRead read)
    {
        var (from, to, nextOffset, hasTransaction) = (0, 0, read.Offset, false);
        foreach (var batch in new RecordBatchEnumerator(piece.Bytes.Span))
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
    public async Task<FoundRecord?> FindByTimestampAsync(Extent extent, long timestampMs, Principal? user, CancellationToken cancellation)
    {
        var outline = await LoadOutlineAsync(extent.Segment, user, cancellation);
        var first = Math.Max(outline.PieceForTimestamp(timestampMs), outline.PieceFor(extent.FromOffset));
        for (var index = first; index < outline.PieceCount; index++)
        {
            using var pin = await LoadAsync(PieceOf(extent.Segment, outline, index), user, cancellation);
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
    public async Task<long> FindMaxTimestampAsync(Extent extent, Principal? user, CancellationToken cancellation)
    {
        var segment = extent.Segment;
        var isWhole = extent.FromOffset == segment.StartOffset && extent.EndOffset == segment.EndOffset;
        if (isWhole || await FindByTimestampAsync(extent, segment.MaxTimestampMs, user, cancellation) is not null)
            return segment.MaxTimestampMs;
        var outline = await LoadOutlineAsync(segment, user, cancellation);
        var (largestMs, nextOffset) = (-1L, extent.FromOffset);
        for (var index = outline.PieceFor(nextOffset); index < outline.PieceCount && nextOffset < extent.EndOffset; index++)
        {
            using var pin = await LoadAsync(PieceOf(segment, outline, index), user, cancellation);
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
                throw new InvalidDataException("its leader epochs or its producers are damaged");
            return new LoadedStart(new(segment.EndOffset, epochs.FindAll(entry => entry.StartOffset < segment.EndOffset), producers));
        }
    }

    private async Task<SegmentOutline> LoadOutlineAsync(RemoteSegment segment, Principal? user, CancellationToken cancellation)
    {
        using var pin = await LoadAsync(OutlineOf(segment), user, cancellation);
        return (SegmentOutline)pin.Value!;
    }

    private async Task<IPin> LoadAsync(Download download, Principal? user, CancellationToken cancellation)
    {
        while (true)
        {
            cancellation.ThrowIfCancellationRequested();
            var lookup = cache.Find(download, user);
            if (lookup.Pin is { } pin)
                return pin;
            if (lookup.Fault is { } fault)
                throw new IOException(fault.Message, fault);
            await lookup.Loading!.WaitForAsync(1, TimeSpan.FromMilliseconds(250));
        }
    }

    private Download OutlineOf(RemoteSegment segment) =>
        new(new(segment.Id, OutlinePiece), SegmentManifest.SizeBytesMax + (segment.SizeBytes / BytesPerIndexByte), () =>
            ReportAsync(segment, async () =>
            {
                var (manifest, indexes) = await bucket.ReadIndexesAsync(segment);
                using var _ = indexes;
                // A compressed chunk can only be downloaded as a whole.
                var pieceBytes = Math.Max(cache.PieceBytes, manifest.CompressedPositions is null ? 0 : manifest.ChunkSize);
                return new SegmentOutline(segment, manifest, indexes.Span, pieceBytes);
            })
        );

    private Download PieceOf(RemoteSegment segment, SegmentOutline outline, int index)
    {
        var (position, length) = outline.RangeOf(index);
        var unpackingBytes = outline.Manifest.CompressedPositions is null
            ? 0
            : 2L * Math.Min(outline.Manifest.ChunkSize, segment.SizeBytes);
        var isTooLarge = length + unpackingBytes > PieceBytesMax;
        return new(new(segment.Id, index), isTooLarge ? 0 : length + unpackingBytes, () => ReportAsync(segment, RunAsync));

        async Task<IDownloaded> RunAsync()
        {
            if (isTooLarge)
                throw new InvalidDataException("its offset index has too few entries to read it in pieces");
            var bytes = new PooledBuffer(length);
            try
            {
                await bucket.ReadLogAsync(segment, outline.Manifest, position, bytes.Memory);
                return new Piece(bytes, outline.Check(index, bytes.Span));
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
        catch (Exception e) when (e is IOException or InvalidDataException)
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
