using System.Diagnostics.CodeAnalysis;
using System.IO.Hashing;
using System.Security.Cryptography;

namespace LogCluster.RocketMq.Grpc.Wire;

/// <summary>Computes and verifies the checksums of message bodies, as they are transmitted.</summary>
internal static class BodyDigests
{
    /// <summary>Returns the MD5 digest, which is the only one that all clients format alike.</summary>
    public static V2.Digest Of(ReadOnlySpan<byte> body) =>
        new() { Type = V2.DigestType.Md5, Checksum = ChecksumOf(V2.DigestType.Md5, body) };

    /// <summary>Throws <see cref="StatusException"/> if a body contradicts its digest. Most producers send none.</summary>
    public static void Verify(V2.Digest? digest, ReadOnlySpan<byte> body)
    {
        if (digest is null or { Type: V2.DigestType.Unspecified })
            return;
        if (
            !ChecksumOf(digest.Type, body)
                .AsSpan()
                .TrimStart('0')
                .Equals(digest.Checksum.AsSpan().TrimStart('0'), StringComparison.OrdinalIgnoreCase)
        )
            throw new StatusException(V2.Code.MessageCorrupted, $"The body does not match its {digest.Type} digest.");
    }

    [SuppressMessage("Security", "CA5350", Justification = "A checksum that the protocol defines.")]
    [SuppressMessage("Security", "CA5351", Justification = "A checksum that the protocol defines.")]
    private static string ChecksumOf(V2.DigestType type, ReadOnlySpan<byte> body) =>
        type switch
        {
            V2.DigestType.Crc32 => $"{Crc32.HashToUInt32(body):X}",
            V2.DigestType.Md5 => Convert.ToHexString(MD5.HashData(body)),
            V2.DigestType.Sha1 => Convert.ToHexString(SHA1.HashData(body)),
            _ => throw StatusException.Unsupported($"the digest type {type}"),
        };
}
