using System.Buffers.Binary;
using System.IO.Compression;
using LogCluster.Records;
using LogCluster.Records.Compression;

namespace LogCluster.RocketMq.Wire;

/// <summary>Decompresses message bodies, which clients compress from 4 kB, so that Kafka consumers can read them.</summary>
internal static class BodyCompression
{
    private const int CompressedFlag = 1;

    private static int StepBytes => Knob.Of(64 << 10);

    /// <summary>Returns the uncompressed body. Throws <see cref="RemotingException"/> if it is corrupt or exceeds the limit.</summary>
    /// <param name="systemFlags">Bit 0 marks a compressed body, and bits 8 to 10 select the codec.</param>
    /// <param name="reserve">Called with each part's size before the output grows further.</param>
    public static ReadOnlyMemory<byte> Decompress(ReadOnlyMemory<byte> body, int systemFlags, int bytesMax, Action<long> reserve)
    {
        if ((systemFlags & CompressedFlag) == 0)
            return body;
        using var output = new ByteBuffer();
        var isComplete = ((systemFlags >> 8) & 7) switch
        {
            0 or 3 => TryInflate(body, output, Advance),
            1 => TryDecompress(CompressionCodec.Lz4, body.Span, output, Advance),
            2 => TryDecompress(CompressionCodec.Zstd, body.Span, output, Advance),
            var other => throw RemotingException.Unsupported($"the compression type {other}"),
        };
        return isComplete
            ? output.Written.ToArray()
            : throw new RemotingException(ResponseCode.MessageIllegal, "The compressed body is corrupt.");

        void Advance(int count)
        {
            output.Advance(count);
            if (output.Length > bytesMax)
                throw RemotingException.Of(ErrorCode.MessageTooLarge, "decompress the message");
            reserve(count);
        }
    }

    private static bool TryInflate(ReadOnlyMemory<byte> body, ByteBuffer output, Action<int> advance)
    {
        try
        {
            using var stream = new ZLibStream(new MemoryStream(body.ToArray()), CompressionMode.Decompress);
            while (stream.Read(output.GetSpan(StepBytes)) is > 0 and var count)
                advance(count);
        }
        catch (Exception e) when (e is InvalidDataException or IOException)
        {
            return false;
        }

        // ZLibStream reports no error for a truncated stream, so compare the trailer (RFC 1950, section 2.2).
        return body.Length > sizeof(uint) && BinaryPrimitives.ReadUInt32BigEndian(body.Span[^sizeof(uint)..]) == Adler32(output.Written);
    }

    private static uint Adler32(ReadOnlySpan<byte> bytes)
    {
        const uint Modulus = 65_521;
        // These sums cannot overflow below 256 MiB.
        var (low, high) = (1UL, 0UL);
        foreach (var value in bytes)
        {
            low += value;
            high += low;
        }

        return (uint)(((high % Modulus) << 16) | (low % Modulus));
    }

    private static bool TryDecompress(CompressionCodec codec, ReadOnlySpan<byte> body, ByteBuffer output, Action<int> advance)
    {
        if (CodecSupport.FindProblem(codec) is { } problem)
            throw new RemotingException(ResponseCode.SystemError, problem);
        var decompressor = Decompressor.Rent(codec);
        try
        {
            while (true)
            {
                var status = decompressor.Read(body, output.GetSpan(StepBytes), out var consumed, out var written);
                advance(written);
                if (status != DecompressStatus.DestinationFull)
                    return status == DecompressStatus.Ended;
                body = body[consumed..];
            }
        }
        finally
        {
            Decompressor.Return(decompressor);
        }
    }
}
