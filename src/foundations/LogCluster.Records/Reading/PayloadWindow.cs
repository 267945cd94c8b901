using LogCluster.Core.Buffers;
using LogCluster.Records.Compression;

namespace LogCluster.Records;

/// <summary>
/// A sliding window that decompresses a batch's records incrementally, so only the window occupies memory. Without compression the window
/// is the payload itself.
/// </summary>
internal ref struct PayloadWindow
{
    /// <summary>The window size: large enough to make refills cheap, and small enough for a core's L2 cache.</summary>
    public static int CapacityBytes => Knob.Of(64 * 1024, min: Varint.Int64SizeBytesMax);

    private readonly Decompressor? _decompressor;
    private readonly long _producedBytesMax;
    private readonly long _contextBytesMax;
    private ReadOnlySpan<byte> _source;
    private byte[]? _rented;
    private ReadOnlySpan<byte> _bytes;
    private int _position;
    private bool _ended;

    /// <summary>Opens a window at the first record of a batch.</summary>
    /// <param name="producedBytesMax">More decompressed bytes lead to <see cref="RecordFault.TooLargeDecompressed"/>.</param>
    /// <param name="contextBytesMax">The same limit for the codec's own memory, whose size a zstd frame can choose.</param>
    public PayloadWindow(scoped in RecordBatchView batch, long producedBytesMax, long contextBytesMax = long.MaxValue)
    {
        _producedBytesMax = producedBytesMax;
        _contextBytesMax = contextBytesMax;
        _source = batch.Payload;
        if (!batch.Header.IsCompressed)
        {
            _bytes = batch.Payload;
            _ended = true;
            ProducedBytes = _bytes.Length;
        }
        else if (CodecSupport.FindProblem(batch.Header.Codec) is not null)
        {
            Fault = RecordFault.CodecUnavailable;
        }
        else
        {
            _decompressor = Decompressor.Rent(batch.Header.Codec);
            _rented = BytePool.Rent(CapacityBytes);
        }
    }

    /// <summary>The error that stopped decompression, if any. Bytes before the error remain readable.</summary>
    public RecordFault Fault { get; private set; }

    /// <summary>Decompressed bytes so far.</summary>
    public long ProducedBytes { get; private set; }

    /// <inheritdoc cref="Decompressor.IsPortable"/>
    public readonly bool IsPortable => _decompressor?.IsPortable ?? true;

    public readonly ReadOnlySpan<byte> Available => _bytes[_position..];

    /// <summary>The window size in bytes, which is the most that <see cref="TryFill"/> can make available.</summary>
    public readonly int Capacity => _rented?.Length ?? _bytes.Length;

    public void Consume(int count) => _position += count;

    /// <summary>
    /// Slides until <paramref name="count"/> bytes are available; false when the stream ends earlier or the window is too small.
    /// </summary>
    public bool TryFill(int count)
    {
        while (_bytes.Length - _position < count)
        {
            if (_ended || Fault != RecordFault.None || count > Capacity)
                return false;
            Slide();
        }

        return true;
    }

    /// <summary>Skips any number of bytes; false when the stream ends earlier.</summary>
    public bool TrySkip(int count)
    {
        while (count > 0)
        {
            if (!TryFill(1))
                return false;
            var piece = Math.Min(count, _bytes.Length - _position);
            _position += piece;
            count -= piece;
        }

        return true;
    }

    /// <summary>True when no byte remains. Reads a compressed stream to its end, which also verifies its checksum.</summary>
    public bool IsAtEnd() => !TryFill(1) && Fault == RecordFault.None;

    /// <summary>Enlarges the window for one large record of a compressed batch.</summary>
    public void Grow(int capacity)
    {
        Invariant.Check(_rented is not null);
        var larger = BytePool.Rent(capacity);
        var kept = Available;
        kept.CopyTo(larger);
        BytePool.Return(_rented);
        _rented = larger;
        _bytes = larger.AsSpan(0, kept.Length);
        _position = 0;
    }

    private void Slide()
    {
        Invariant.Check(_decompressor is not null && _rented is not null);
        var kept = Available;
        kept.CopyTo(_rented);
        var free = _rented.AsSpan(kept.Length);
        var status = _decompressor.Read(_source, free, out var consumed, out var written);
        _source = _source[consumed..];
        _bytes = _rented.AsSpan(0, kept.Length + written);
        _position = 0;
        ProducedBytes += written;
        _ended = status == DecompressStatus.Ended;
        Fault = status switch
        {
            DecompressStatus.TooLarge => RecordFault.TooLargeDecompressed,
            _ when ProducedBytes > _producedBytesMax => RecordFault.TooLargeDecompressed,
            _ when ProducedBytes > _contextBytesMax && _decompressor.ContextBytes > _contextBytesMax => RecordFault.TooLargeDecompressed,
            DecompressStatus.Truncated => RecordFault.CompressedDataTruncated,
            DecompressStatus.Damaged => RecordFault.CompressedDataDamaged,
            _ => RecordFault.None,
        };
    }

    public void Dispose()
    {
        if (_decompressor is not null)
            Decompressor.Return(_decompressor);
        if (_rented is not null)
            BytePool.Return(_rented);
        this = default;
    }
}
