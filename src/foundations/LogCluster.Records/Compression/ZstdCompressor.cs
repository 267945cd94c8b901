using ZstdSharp.Unsafe;

namespace LogCluster.Records.Compression;

/// <summary>Compresses a stream into one zstd frame with ZstdSharp.</summary>
internal sealed unsafe class ZstdCompressor : Compressor
{
    private static int OutputStepBytes => Knob.Of(16 * 1024);

    private readonly ZstdCompressHandle _handle = new();

    public override CompressionCodec Codec => CompressionCodec.Zstd;

    public override void Begin(int? level)
    {
        Methods.ZSTD_CCtx_reset(_handle.Context, ZSTD_ResetDirective.ZSTD_reset_session_only);
        var result = Methods.ZSTD_CCtx_setParameter(
            _handle.Context,
            ZSTD_cParameter.ZSTD_c_compressionLevel,
            level ?? CompressionLevels.ZstdDefault
        );
        Invariant.Check(!Methods.ZSTD_isError(result));
    }

    public override void Write(ReadOnlySpan<byte> input, ByteBuffer output) => Run(input, output, ZSTD_EndDirective.ZSTD_e_continue);

    public override void End(ByteBuffer output) => Run([], output, ZSTD_EndDirective.ZSTD_e_end);

    private void Run(ReadOnlySpan<byte> input, ByteBuffer output, ZSTD_EndDirective operation)
    {
        fixed (byte* from = input)
        {
            var source = new ZSTD_inBuffer_s { src = from, size = (nuint)input.Length };
            nuint left;
            do
            {
                var room = output.GetSpan(OutputStepBytes);
                fixed (byte* to = room)
                {
                    var destination = new ZSTD_outBuffer_s { dst = to, size = (nuint)room.Length };
                    left = Methods.ZSTD_compressStream2(_handle.Context, &destination, &source, operation);
                    Invariant.Check(!Methods.ZSTD_isError(left));
                    output.Advance((int)destination.pos);
                }
            } while (operation == ZSTD_EndDirective.ZSTD_e_end ? left != 0 : source.pos < source.size);
        }

        GC.KeepAlive(_handle);
    }

    public override void Dispose() => _handle.Dispose();
}
