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
            properties.Add((TrustedKey, trusted.ExportCertificatePems()));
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
        var settings = new SecuritySettings(key => properties.Find(property => property.Key == key).Value);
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
}
