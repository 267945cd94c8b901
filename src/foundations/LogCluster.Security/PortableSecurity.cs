using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using LogCluster.Security.Settings;
using LogCluster.Security.Tls;

namespace LogCluster.Security;

/// <summary>
/// Passes the TLS and SASL properties of a Kafka client from a tool to the brokers. The tool inlines its certificates, and a broker accepts
/// no file path, because it would send its own files to the sender's address. Both sides throw <see cref="InvalidDataException"/>.
/// </summary>
public static class PortableSecurity
{
    private const string TokenUrlKey = "sasl.oauthbearer.token.endpoint.url";
    private const string TrustedKey = "ssl.truststore.certificates";
    private const string ChainKey = "ssl.keystore.certificate.chain";
    private const string PrivateKey = "ssl.keystore.key";
    private const string OrganizationOid = "2.5.4.10";

    /// <summary>The maximum length of a property value, which a Kafka string limits. A larger trust store repeats its key.</summary>
    private const int ValueLengthMax = 30_000;

    /// <summary>The size up to which <see cref="ReduceTrustStore"/> adds related certificates, as PEM text.</summary>
    private const int ReducedBytesMax = 14_000;

    private static readonly string[] CopiedKeys =
    [
        "security.protocol",
        "sasl.mechanism",
        JaasOptions.Key,
        TokenUrlKey,
        "sasl.oauthbearer.client.credentials.client.id",
        "sasl.oauthbearer.client.credentials.client.secret",
        "sasl.oauthbearer.scope",
        "ssl.cipher.suites",
        "ssl.enabled.protocols",
        "ssl.endpoint.identification.algorithm",
    ];

    /// <summary>Validates a client's settings, and returns them with the key store and the trust store as PEM text.</summary>
    public static List<(string Key, string Value)> Export(SecuritySettings settings, TimeProvider time)
    {
        var properties = CopiedKeys.Where(key => settings.Raw(key) is not null).Select(key => (key, settings.Raw(key)!)).ToList();
        if (ClientSecurity.Of(settings, time).Tls is null)
            return properties;
        var stores = new CertificateStores(settings);
        if (stores.OpenTrusted() is { } trusted)
            properties.AddRange(trusted.ExportCertificatePems().Chunk(ValueLengthMax).Select(part => (TrustedKey, new string(part))));
        if (stores.OpenOwn()?.OrderBy(link => !link.HasPrivateKey).ToList() is [var own, ..] chain)
        {
            using var key = (AsymmetricAlgorithm?)own.GetRSAPrivateKey() ?? own.GetECDsaPrivateKey()!;
            properties.Add((PrivateKey, key.ExportPkcs8PrivateKeyPem()));
            properties.Add((ChainKey, string.Join('\n', chain.Select(link => link.ExportCertificatePem()))));
        }

        return properties;
    }

    /// <summary>Reads exported properties, and rejects any that could name a file.</summary>
    public static ClientSecurity Import(List<(string Key, string Value)> properties, TimeProvider time)
    {
        var settings = new SecuritySettings(key =>
            properties.FindAll(one => one.Key == key) is [_, ..] parts ? string.Concat(parts.Select(one => one.Value)) : null
        );
        var rejected = properties
            .Select(one => one.Key)
            .Except([.. CopiedKeys, TrustedKey, ChainKey, PrivateKey], StringComparer.Ordinal)
            .FirstOrDefault()
            ?? JaasOptions.Of(settings).Keys.FirstOrDefault(key => key.EndsWith(".location", StringComparison.Ordinal))
            ?? (settings.Text(TokenUrlKey)?.Split(':')[0] is null or "http" or "https" ? null : TokenUrlKey);
        return rejected is null
            ? ClientSecurity.Of(settings, time)
            : throw new InvalidDataException($"{rejected} is not accepted, because brokers read no files for a client.");
    }

    /// <summary>
    /// Replaces a CA bundle with the certificates that have verified a server, and others of the same organizations, between which a
    /// service usually rotates. Returns the subjects of the former; none if no trust store was used, which leaves the properties unchanged.
    /// </summary>
    /// <param name="imported">The result of <see cref="Import"/>, after it has connected to all servers.</param>
    public static List<string> ReduceTrustStore(List<(string Key, string Value)> properties, ClientSecurity imported)
    {
        var anchors = (imported.Tls?.Anchors ?? []).ToLookup(anchor => anchor.WasUsed, anchor => anchor.Certificate);
        if (!anchors.Contains(true))
            return [];
        var organizations = anchors[true].SelectMany(OrganizationsOf).ToHashSet(StringComparer.Ordinal);
        var kept = anchors[true].Select(anchor => anchor.ExportCertificatePem()).ToList();
        foreach (var related in anchors[false].Where(anchor => organizations.Overlaps(OrganizationsOf(anchor))))
        {
            if (related.ExportCertificatePem() is var pem && kept.Sum(one => one.Length) + pem.Length <= ReducedBytesMax)
                kept.Add(pem);
        }

        properties.RemoveAll(one => one.Key == TrustedKey);
        properties.Add((TrustedKey, string.Join('\n', kept)));
        return [.. anchors[true].Select(anchor => anchor.GetNameInfo(X509NameType.SimpleName, forIssuer: false))];
    }

    private static IEnumerable<string?> OrganizationsOf(X509Certificate2 anchor) =>
        from part in anchor.SubjectName.EnumerateRelativeDistinguishedNames()
        where !part.HasMultipleElements && part.GetSingleElementType().Value == OrganizationOid
        select part.GetSingleElementValue();
}
