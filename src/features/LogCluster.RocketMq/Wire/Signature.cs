using System.Security.Cryptography;
using System.Text;

namespace LogCluster.RocketMq.Wire;

/// <summary>Verifies request signatures: the HMAC-SHA1 of the field values, sorted by field name, and the body.</summary>
internal static class Signature
{
    public const string AccessKeyField = "AccessKey";
    public const string SignatureField = "Signature";

    /// <summary>The field that Java clients up to 4.9.3 add to a lookup after signing it. The node does not read it.</summary>
    private const string LateField = "_UNIQUE_KEY_QUERY";

    public static bool IsSignedWith(this Command request, string secret) =>
        Matches(request, secret, unsignedField: null) || (request.Fields.ContainsKey(LateField) && Matches(request, secret, LateField));

    private static bool Matches(Command request, string secret, string? unsignedField)
    {
        using var hmac = IncrementalHash.CreateHMAC(HashAlgorithmName.SHA1, Encoding.UTF8.GetBytes(secret));
        var signed = request.Fields.Where(field => field.Key != SignatureField && field.Key != unsignedField);
        hmac.AppendData(
            Encoding.UTF8.GetBytes(string.Concat(signed.OrderBy(field => field.Key, StringComparer.Ordinal).Select(field => field.Value)))
        );
        hmac.AppendData(request.Body.Span);
        Span<byte> given = stackalloc byte[hmac.HashLengthInBytes];
        return Convert.TryFromBase64String(request.Optional(SignatureField) ?? "", given, out var length)
            && CryptographicOperations.FixedTimeEquals(given[..length], hmac.GetHashAndReset());
    }
}
