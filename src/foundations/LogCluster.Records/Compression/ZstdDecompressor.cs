using ZstdSharp.Unsafe;

namespace LogCluster.Records.Compression;

/// <summary>
/// Decompresses zstd with ZstdSharp, a port of libzstd 1.5.7. Older versions of libzstd accept damaged frames that today's clients refuse.
/// Like Kafka it accepts several frames, and treats input without frames as an empty stream.
/// </summary>
internal sealed unsafe class ZstdDecompressor : Decompressor
{
    /// <summary>
    /// Base-2 logarithm of the largest window: 128 MiB, the limit of Kafka's reader and the window of level 22. Zstd reserves address space
    /// for it, but only the part that a frame fills uses memory.
    /// </summary>
    private const int WindowLogMax = 27;

    private readonly ZstdDecompressHandle _handle = new();
    private bool _insideFrame;

    public ZstdDecompressor() =>
        Invariant.Check(
            !Methods.ZSTD_isError(Methods.ZSTD_DCtx_setParameter(_handle.Context, ZSTD_dParameter.ZSTD_d_windowLogMax, WindowLogMax))
        );

    public override CompressionCodec Codec => CompressionCodec.Zstd;

    public override long ContextBytes => (long)Methods.ZSTD_sizeof_DCtx(_handle.Context);

    protected override void Reset()
    {
        Methods.ZSTD_DCtx_reset(_handle.Context, ZSTD_ResetDirective.ZSTD_reset_session_only);
        _insideFrame = false;
    }

    protected override DecompressStatus Decompress(ReadOnlySpan<byte> source, Span<byte> destination, out int consumed, out int written)
    {
        fixed (byte* from = source)
        fixed (byte* to = destination)
        {
            var input = new ZSTD_inBuffer_s { src = from, size = (nuint)source.Length };
            var output = new ZSTD_outBuffer_s { dst = to, size = (nuint)destination.Length };
            var status = Read(&input, &output);
            GC.KeepAlive(_handle);
            consumed = (int)input.pos;
            written = (int)output.pos;
            return status;
        }
    }

    private DecompressStatus Read(ZSTD_inBuffer_s* input, ZSTD_outBuffer_s* output)
    {
        while (true)
        {
            if (!_insideFrame && input->pos == input->size)
                return DecompressStatus.Ended;
            var inputBefore = input->pos;
            var outputBefore = output->pos;
            var hint = Methods.ZSTD_decompressStream(_handle.Context, output, input);
            if (Methods.ZSTD_isError(hint))
                return DecompressStatus.Damaged;
            _insideFrame = hint != 0;
            IsPortable &= _insideFrame || input->pos == input->size;
            if (_insideFrame && output->pos == output->size)
                return DecompressStatus.DestinationFull;
            if (_insideFrame && input->pos == inputBefore && output->pos == outputBefore)
                return DecompressStatus.Truncated;
        }
    }

    public override void Dispose() => _handle.Dispose();
}
