using System.Buffers.Binary;
using System.IO.Compression;

namespace LogCluster.Backup.Format;

/// <summary>Encodes a restore point or an index: "LCB1", the payload length and CRC-32C (big-endian), then the gzipped message.</summary>
internal static class RestorePointCodec
{
    public const int HeaderBytes = 12;
    private const int LengthAt = 4;
    private const int ChecksumAt = 8;

    /// <summary>The maximum payload size; a larger length means corruption. A million committed offsets need about 10 MB.</summary>
    private const int BytesMax = 128 << 20;

    private static ReadOnlySpan<byte> Magic => "LCB1"u8;

    public static byte[] Encode(RestorePoint point)
    {
        using var output = new MemoryStream();
        output.Position = HeaderBytes;
        using (var packing = new GZipStream(output, CompressionLevel.Fastest, leaveOpen: true))
            packing.Write(VersionPrefix.Encode(point));
        var bytes =
            output.Length <= BytesMax ? output.ToArray() : throw new IOException("the state of the cluster is too large for a point");
        Magic.CopyTo(bytes);
        BinaryPrimitives.WriteInt32BigEndian(bytes.AsSpan(LengthAt), bytes.Length - HeaderBytes);
        BinaryPrimitives.WriteUInt32BigEndian(bytes.AsSpan(ChecksumAt), Crc32C.Compute(bytes.AsSpan(HeaderBytes)));
        return bytes;
    }

    /// <summary>Returns the payload length in bytes; null if the header is corrupt.</summary>
    public static int? LengthOf(ReadOnlySpan<byte> header) =>
        header.StartsWith(Magic) && BinaryPrimitives.ReadInt32BigEndian(header[LengthAt..]) is > 0 and <= BytesMax and var length
            ? length
            : null;

    /// <summary>Verifies and decodes an object; null if it is corrupt.</summary>
    public static RestorePoint? Decode(ReadOnlySpan<byte> header, byte[] rest)
    {
        if (Crc32C.Compute(rest) != BinaryPrimitives.ReadUInt32BigEndian(header[ChecksumAt..]))
            return null;
        using var unpacking = new GZipStream(new MemoryStream(rest), CompressionMode.Decompress);
        using var plain = new MemoryStream();
        unpacking.CopyTo(plain);
        return VersionPrefix.Decode<RestorePoint>(plain.GetBuffer().AsMemory(0, (int)plain.Length));
    }
}
