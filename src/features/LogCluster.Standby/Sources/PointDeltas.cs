using System.Buffers;
using System.IO.Compression;

namespace LogCluster.Standby.Sources;

/// <summary>
/// Sends a sync point as its compressed difference from the previous one, which is mostly the same. The previous encoding is the prefix of
/// a zstd frame, as in <c>zstd --patch-from</c>. Both ends of a link keep one instance. Not thread-safe.
/// </summary>
internal sealed class PointDeltas
{
    /// <summary>The window must span both encodings. It is the largest that a decoder accepts by default.</summary>
    private const int WindowLog2 = 27;

    private const int PointBytesMax = 1 << 30;

    private byte[] _base = [];

    /// <summary>The id of the last sync point; zero without one.</summary>
    public Uuid BaseId { get; private set; }

    /// <summary>Encodes a sync point, and makes it the next base.</summary>
    /// <param name="receiverBaseId">The base that the receiver has. If it is another one, the point is only compressed.</param>
    public SyncPoint Compress(SyncPoint point, Uuid id, Uuid receiverBaseId)
    {
        var (encoded, baseId) = (VersionPrefix.Encode(point), receiverBaseId == BaseId ? BaseId : Uuid.Zero);
        using var encoder = new ZstandardEncoder(
            new ZstandardCompressionOptions
            {
                WindowLog2 = WindowLog2,
                EnableLongDistanceMatching = true,
                AppendChecksum = true,
            }
        );
        if (!baseId.IsZero)
            encoder.SetPrefix(_base);
        var frame = new byte[ZstandardEncoder.GetMaxCompressedLength(encoded.Length)];
        var status = encoder.Compress(encoded, frame, out _, out var length, isFinalBlock: true);
        Invariant.Check(status == OperationStatus.Done);
        (_base, BaseId) = (encoded, id);
        return new()
        {
            Delta = frame.AsSpan(0, length).ToArray(),
            DeltaId = id,
            DeltaBaseId = baseId,
        };
    }

    /// <summary>
    /// Decodes a response, and makes it the next base. An older source sends a plain sync point, which is returned unchanged. Throws
    /// <see cref="RetryLaterException"/> for a corrupt response, after which the source sends a whole point.
    /// </summary>
    public SyncPoint Expand(SyncPoint response)
    {
        if (response.Delta.IsEmpty)
            return response;
        BaseId = Uuid.Zero;
        using var decoder = new ZstandardDecoder();
        if (!response.DeltaBaseId.IsZero)
            decoder.SetPrefix(_base);
        var hasLength = ZstandardDecoder.TryGetMaxDecompressedLength(response.Delta.Span, out var bytesMax) && bytesMax <= PointBytesMax;
        var encoded = new byte[hasLength ? bytesMax : 0];
        if (
            decoder.Decompress(response.Delta.Span, encoded, out _, out var length) != OperationStatus.Done
            || length != encoded.Length
            || VersionPrefix.Decode<SyncPoint>(encoded, entriesMax: int.MaxValue) is not { } point
        )
            throw new RetryLaterException("the source has sent a corrupt sync point");
        (_base, BaseId) = (encoded, response.DeltaId);
        return point;
    }
}
