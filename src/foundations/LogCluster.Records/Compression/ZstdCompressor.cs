using System.Buffers;
using System.IO.Compression;

namespace LogCluster.Records.Compression;

/// <summary>Compresses a stream into one zstd frame with the runtime's libzstd.</summary>
internal sealed class ZstdCompressor : Compressor
{
    private static int OutputStepBytes => Knob.Of(16 * 1024);

    private int _level = CompressionLevels.ZstdDefault;
    private ZstandardEncoder _encoder = new(CompressionLevels.ZstdDefault);

    public override CompressionCodec Codec => CompressionCodec.Zstd;

    public override void Begin(int? level)
    {
        var wanted = level ?? CompressionLevels.ZstdDefault;
        if (wanted == _level)
        {
            _encoder.Reset();
            return;
        }

        // The level of an encoder is fixed.
        var encoder = new ZstandardEncoder(wanted);
        _encoder.Dispose();
        (_encoder, _level) = (encoder, wanted);
    }

    public override void Write(ReadOnlySpan<byte> input, ByteBuffer output) => Run(input, output, isFinalBlock: false);

    public override void End(ByteBuffer output) => Run([], output, isFinalBlock: true);

    private void Run(ReadOnlySpan<byte> input, ByteBuffer output, bool isFinalBlock)
    {
        OperationStatus status;
        do
        {
            status = _encoder.Compress(input, output.GetSpan(OutputStepBytes), out var consumed, out var written, isFinalBlock);
            Invariant.Check(status != OperationStatus.InvalidData);
            input = input[consumed..];
            output.Advance(written);
        } while (isFinalBlock ? status != OperationStatus.Done : !input.IsEmpty);
    }

    public override void Dispose() => _encoder.Dispose();
}
