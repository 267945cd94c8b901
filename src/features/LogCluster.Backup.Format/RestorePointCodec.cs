using System.Buffers.Binary;
using System.IO.Compression;

namespace LogCluster.Backup.Format;

/// <summary>
/// Encodes a restore point or an index: a magic number, the payload length and CRC-32C (big-endian), then the payload. After "LCB1", for an
/// index or an <see cref="OlderPointFormat"/>, the payload is the gzipped message. After "LCB2", for a restore point, a signature follows;
/// it is zero without a key.
/// </summary>
internal static class RestorePointCodec
{
    public const int HeaderBytes = 12;
    public const int SignatureBytes = 32;
    private const int LengthAt = 4;
    private const int ChecksumAt = 8;

    /// <summary>The maximum payload size; a larger length means corruption. A million committed offsets need about 10 MB.</summary>
    private const int BytesMax = 128 << 20;

    /// <summary>The maximum message size after decompression, which is enough for about three million committed offsets.</summary>
    private const int PlainBytesMax = 256 << 20;

    private static ReadOnlySpan<byte> Magic => "LCB1"u8;

    private static ReadOnlySpan<byte> SignedMagic => "LCB2"u8;

    /// <summary>Encodes a restore point or an index as a stored object.</summary>
    /// <param name="sign">Returns the signature of the gzipped message; null for an index.</param>
    public static byte[] Encode(RestorePoint point, Func<ReadOnlyMemory<byte>, byte[]>? sign = null)
    {
        var plain = VersionPrefix.Encode(point);
        using var output = new MemoryStream();
        output.Position = HeaderBytes;
        using (var packing = new GZipStream(output, CompressionLevel.Fastest, leaveOpen: true))
            packing.Write(plain);
        output.Write(sign?.Invoke(output.GetBuffer().AsMemory(HeaderBytes..(int)output.Length)));
        var bytes =
            output.Length <= BytesMax && plain.Length <= PlainBytesMax
                ? output.ToArray()
                : throw new IOException("the cluster state is too large for a restore point");
        (sign is null ? Magic : SignedMagic).CopyTo(bytes);
        BinaryPrimitives.WriteInt32BigEndian(bytes.AsSpan(LengthAt), bytes.Length - HeaderBytes);
        BinaryPrimitives.WriteUInt32BigEndian(bytes.AsSpan(ChecksumAt), Crc32C.Compute(bytes.AsSpan(HeaderBytes)));
        return bytes;
    }

    /// <summary>Returns the payload length in bytes; null if the header is corrupt.</summary>
    public static int? LengthOf(ReadOnlySpan<byte> header) =>
        (header.StartsWith(Magic) || header.StartsWith(SignedMagic))
        && BinaryPrimitives.ReadInt32BigEndian(header[LengthAt..]) is > 0 and <= BytesMax and var length
            ? length
            : null;

    /// <summary>Verifies the checksum of an object, and decodes it; null if it is corrupt.</summary>
    public static (RestorePoint Point, ReadOnlyMemory<byte> Signed, byte[] Signature)? Decode(ReadOnlySpan<byte> header, byte[] rest)
    {
        var length = rest.Length - (header.StartsWith(SignedMagic) ? SignatureBytes : 0);
        if (length < sizeof(uint) || Crc32C.Compute(rest) != BinaryPrimitives.ReadUInt32BigEndian(header[ChecksumAt..]))
            return null;
        return VersionPrefix.Decode<RestorePoint>(Decompress(rest, length), entriesMax: int.MaxValue) is { } point
            ? (point, rest.AsMemory(0, length), rest[length..])
            : null;
    }

    /// <summary>Decompresses exactly the size that the gzip trailer states (RFC 1952); empty if that is wrong or too large.</summary>
    private static byte[] Decompress(byte[] payload, int length)
    {
        var sizeBytes = BinaryPrimitives.ReadUInt32LittleEndian(payload.AsSpan(length - sizeof(uint)));
        if (sizeBytes > PlainBytesMax)
            return [];
        using var unpacking = new GZipStream(new MemoryStream(payload, 0, length), CompressionMode.Decompress);
        var plain = new byte[sizeBytes];
        try
        {
            unpacking.ReadExactly(plain);
            return unpacking.ReadByte() < 0 ? plain : [];
        }
        catch (Exception e) when (e is InvalidDataException or EndOfStreamException)
        {
            return [];
        }
    }
}
