using System.Buffers;
using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;
using System.Text;
using Microsoft.AspNetCore.Http;

namespace LogCluster.RocketMq.Grpc.Wire;

/// <summary>The signature of a call: the HMAC-SHA1 of its <c>x-mq-date-time</c> header. All parts are empty for an unsigned call.</summary>
internal sealed record CallSignature(string AccessKey, string SignedText, string Hex)
{
    /// <summary>Parses <c>MQv2-HMAC-SHA1 Credential=KEY[/REGION/SERVICE], SignedHeaders=x-mq-date-time, Signature=HEX</c>.</summary>
    public static CallSignature Of(IHeaderDictionary headers)
    {
        var parts = headers.Authorization.ToString().Split([' ', ','], StringSplitOptions.RemoveEmptyEntries);
        return new(ValueOf("Credential=").Split('/')[0], headers["x-mq-date-time"].ToString(), ValueOf("Signature="));

        string ValueOf(string prefix) =>
            Array.Find(parts, part => part.StartsWith(prefix, StringComparison.Ordinal))?[prefix.Length..] ?? "";
    }

    [SuppressMessage("Security", "CA5350", Justification = "The protocol defines the algorithm.")]
    public bool IsSignedWith(string secret)
    {
        Span<byte> given = stackalloc byte[HMACSHA1.HashSizeInBytes];
        var expected = HMACSHA1.HashData(Encoding.UTF8.GetBytes(secret), Encoding.UTF8.GetBytes(SignedText));
        return Convert.FromHexString(Hex, given, out _, out var length) == OperationStatus.Done
            && CryptographicOperations.FixedTimeEquals(given[..length], expected);
    }
}
