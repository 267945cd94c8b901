using System.Formats.Asn1;
using System.Security.Cryptography.X509Certificates;
using LogCluster.Networking;

namespace LogCluster.Security.Tls;

/// <summary>
/// Formats certificate subjects according to RFC 2253, exactly as Java does, so that ACLs migrated from Kafka still match.
/// </summary>
public static class DistinguishedName
{
    /// <summary>
    /// Formats a distinguished name as the input for principal mapping rules. Throws <see cref="LoginException"/> for a malformed name.
    /// </summary>
    public static string Of(X500DistinguishedName name)
    {
        try
        {
            var parts = new Stack<string>();
            for (var sequence = new AsnReader(name.RawData, AsnEncodingRules.BER).ReadSequence(); sequence.HasData; )
            {
                var attributes = new List<string>();
                for (var set = sequence.ReadSetOf(); set.HasData; )
                    attributes.Add(ReadAttribute(set.ReadSequence()));
                parts.Push(string.Join('+', attributes));
            }

            return string.Join(',', parts);
        }
        catch (AsnContentException e)
        {
            throw new LoginException("The subject of the certificate is malformed.", e);
        }
    }

    private static string ReadAttribute(AsnReader attribute)
    {
        var oid = attribute.ReadObjectIdentifier();
        var (keyword, tag) = (KeywordOf(oid), (UniversalTagNumber)attribute.PeekTag().TagValue);
        var isText =
            tag
            is UniversalTagNumber.UTF8String
                or UniversalTagNumber.PrintableString
                or UniversalTagNumber.IA5String
                or UniversalTagNumber.T61String
                or UniversalTagNumber.BMPString;
        return keyword is not null && isText
            ? $"{keyword}={Escape(attribute.ReadCharacterString(tag))}"
            : $"{keyword ?? oid}=#{Convert.ToHexStringLower(attribute.ReadEncodedValue().Span)}";
    }

    private static string Escape(string value)
    {
        var (start, end) = (value.Length - value.TrimStart(' ').Length, value.TrimEnd(' ').Length);
        return string.Concat(
            value.Select(
                (letter, at) =>
                    letter switch
                    {
                        '\0' => @"\00",
                        _ when at < start || at >= end || ",=+<>#;\"\\".Contains(letter, StringComparison.Ordinal) => $@"\{letter}",
                        _ => $"{letter}",
                    }
            )
        );
    }

    private static string? KeywordOf(string oid) =>
        oid switch
        {
            "2.5.4.3" => "CN",
            "2.5.4.6" => "C",
            "2.5.4.7" => "L",
            "2.5.4.8" => "ST",
            "2.5.4.9" => "STREET",
            "2.5.4.10" => "O",
            "2.5.4.11" => "OU",
            "0.9.2342.19200300.100.1.1" => "UID",
            "0.9.2342.19200300.100.1.25" => "DC",
            _ => null,
        };
}
