using System.Buffers;
using System.Buffers.Binary;
using System.IO.Compression;

namespace LogCluster.Records.Compression;

/// <summary>
/// Decompresses zstd with the runtime's libzstd. Versions before 1.5.7, such as Debian 12's, accept damaged frames that today's clients
/// refuse. Like Kafka it accepts several frames, and treats input without frames as an empty stream.
/// </summary>
internal sealed class ZstdDecompressor : Decompressor
{
    /// <summary>
    /// Base-2 logarithm of the largest window: 128 MiB, the limit of Kafka's reader and the window of level 22. Zstd reserves address space
    /// for it, but only the part that a frame fills uses memory.
    /// </summary>
    private const int WindowLogMax = 27;

    /// <summary>The memory that a context needs besides its window: three blocks, and the entropy tables.</summary>
    private const int OverheadBytes = 512 * 1024;

    private readonly ZstandardDecoder _decoder = new(WindowLogMax);
    private long _windowBytes;
    private bool _insideFrame;

    public override CompressionCodec Codec => CompressionCodec.Zstd;

    public override long ContextBytes => _windowBytes + OverheadBytes;

    protected override void Reset() => (_insideFrame, _windowBytes) = (false, 0);

    protected override DecompressStatus Decompress(ReadOnlySpan<byte> source, Span<byte> destination, out int consumed, out int written)
    {
        (consumed, written) = (0, 0);
        while (_insideFrame || consumed < source.Length)
        {
            if (!_insideFrame)
            {
                _decoder.Reset();
                _windowBytes = Math.Max(_windowBytes, WindowBytesOf(source[consumed..]));
            }

            var status = Decode(source[consumed..], destination[written..], out var read, out var produced);
            (consumed, written) = (consumed + read, written + produced);
            _insideFrame = status != OperationStatus.Done;
            IsPortable &= _insideFrame || consumed == source.Length;
            if (status == OperationStatus.InvalidData)
                return DecompressStatus.Damaged;
            if (status == OperationStatus.DestinationTooSmall)
                return DecompressStatus.DestinationFull;
            if (_insideFrame && read == 0 && produced == 0)
                return DecompressStatus.Truncated;
        }

        return DecompressStatus.Ended;
    }

    private OperationStatus Decode(ReadOnlySpan<byte> source, Span<byte> destination, out int consumed, out int written)
    {
        try
        {
            return _decoder.Decompress(source, destination, out consumed, out written);
        }
        catch (Exception e) when (e is IOException or InvalidDataException)
        {
            // The frame requires a dictionary, or a window above the limit.
            (consumed, written) = (0, 0);
            return OperationStatus.InvalidData;
        }
    }

    /// <summary>
    /// Returns the window size that a frame header declares (RFC 8878, section 3.1.1.1), because the decoder does not report its memory.
    /// Returns zero for a skippable or invalid frame, and for a single segment whose size fits in two bytes.
    /// </summary>
    private static long WindowBytesOf(ReadOnlySpan<byte> frame)
    {
        if (frame is not [0x28, 0xB5, 0x2F, 0xFD, var descriptor, _, ..])
            return 0;
        var fields = frame[5..];
        var isSingleSegment = (descriptor & 0x20) != 0;
        if (!isSingleSegment)
            return (8L + (fields[0] & 7)) << (7 + (fields[0] >> 3));
        // The window is then the content size, which follows the dictionary id. The decoder rejects a size above its limit.
        var dictionaryIdBytes = (1 << (descriptor & 3)) >> 1;
        var hasLongSize = descriptor >> 6 >= 2 && fields.Length >= dictionaryIdBytes + sizeof(uint);
        return hasLongSize ? BinaryPrimitives.ReadUInt32LittleEndian(fields[dictionaryIdBytes..]) : 0;
    }

    public override void Dispose() => _decoder.Dispose();
}
