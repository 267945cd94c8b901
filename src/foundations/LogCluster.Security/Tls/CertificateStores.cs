using System.Security.Cryptography;
using System.Security.Cryptography.Pkcs;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.RegularExpressions;
using LogCluster.Security.Settings;
using Org.BouncyCastle.Pkcs;
using Org.BouncyCastle.Security;

namespace LogCluster.Security.Tls;

/// <summary>
/// A snapshot of a key store and a trust store. The format of each store (PEM, PKCS12 or JKS) is detected from its contents. Failures throw
/// <see cref="InvalidDataException"/> with a one-sentence message. Immutable.
/// </summary>
internal sealed partial class CertificateStores
{
    private const string KeyStore = "ssl.keystore";
    private const string TrustStore = "ssl.truststore";
    private const string JavaTrustedKeyUsage = "2.16.840.1.113894.746875.1.1";

    private readonly SecuritySettings _settings;
    private readonly byte[]? _own;
    private readonly byte[]? _trusted;

    public CertificateStores(SecuritySettings settings)
    {
        _settings = settings;
        _own = Read(KeyStore, "key", "certificate.chain");
        _trusted = Read(TrustStore, "certificates");
        // cert-manager and many others write the key into a file of its own.
        if (IsPem(_own) && _own.AsSpan().IndexOf("PRIVATE KEY-----"u8) < 0 && settings.Text($"{KeyStore}.location") is { } path)
            _own = [.. _own!, .. ReadFile(settings.SslKeyLocation ?? Path.ChangeExtension(path, "key"), $"the private key of {path}")];
    }

    public bool HasSameContent(CertificateStores other) =>
        _own.AsSpan().SequenceEqual(other._own) && _trusted.AsSpan().SequenceEqual(other._trusted);

    /// <summary>Reads the key store's certificates; null without a key store. Throws if no certificate has a private key.</summary>
    public X509Certificate2Collection? OpenOwn()
    {
        var own = Open(KeyStore, _own);
        return own is null || own.Any(certificate => certificate.HasPrivateKey)
            ? own
            : throw new InvalidDataException($"{NameOf(KeyStore)} has no certificate with a private key.");
    }

    /// <summary>Reads the trusted certificates; null without a trust store.</summary>
    public X509Certificate2Collection? OpenTrusted() => Open(TrustStore, _trusted);

    private byte[]? Read(string store, params string[] inlineKeys)
    {
        if (_settings.Text($"{store}.type")?.ToUpperInvariant() is { } type and not ("PEM" or "PKCS12" or "JKS"))
            throw new InvalidDataException($"{store}.type is {type}; valid values are PEM, PKCS12 and JKS.");
        var (inline, path) = (
            string.Concat(inlineKeys.Select(key => _settings.Text($"{store}.{key}"))),
            _settings.Text($"{store}.location")
        );
        if (inline.Length == 0)
            return path is null ? null : ReadFile(path, $"{store}.location");
        return path is null
            ? Encoding.UTF8.GetBytes(inline)
            : throw new InvalidDataException($"Only one of {store}.location and {store}.{inlineKeys[0]} can be set.");
    }

    private static byte[] ReadFile(string path, string purpose)
    {
        try
        {
            return File.ReadAllBytes(path);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new InvalidDataException($"Cannot read {purpose}: {e.Message}", e);
        }
    }

    private X509Certificate2Collection? Open(string store, byte[]? content)
    {
        var password = _settings.Text($"{store}.password");
        try
        {
            var certificates = content switch
            {
                null => null,
                [0xFE, 0xED, 0xFE, 0xED, ..] => OpenJks(content, password, withKey: store == KeyStore),
                _ when IsPem(content) => OpenPem(Encoding.UTF8.GetString(content), withKey: store == KeyStore),
                _ => OpenPkcs12(content, password, withKey: store == KeyStore),
            };
            return certificates is [] ? throw new InvalidDataException($"{NameOf(store)} has no certificate.") : certificates;
        }
        catch (Exception e) when (e is not InvalidDataException)
        {
            // BouncyCastle has no common type for the faults of a damaged file.
            throw new InvalidDataException(
                $"{NameOf(store)} cannot be opened: its password is wrong, or it is not a valid PEM, PKCS12 or JKS file.",
                e
            );
        }
    }

    private X509Certificate2Collection OpenPem(string text, bool withKey)
    {
        // In a properties file PEM loses its line breaks.
        var pem = Boundary().Replace(text, "\n$0\n");
        var certificates = new X509Certificate2Collection();
        certificates.ImportFromPem(pem);
        if (!withKey || certificates.Count == 0)
            return certificates;
        var isEncrypted = pem.Contains("BEGIN ENCRYPTED", StringComparison.Ordinal);
        try
        {
            certificates[0] = isEncrypted
                ? X509Certificate2.CreateFromEncryptedPem(pem, pem, _settings.RequiredSslKeyPassword)
                : X509Certificate2.CreateFromPem(pem, pem);
            // The TLS of Windows cannot use a key that exists only in memory.
            if (OperatingSystem.IsWindows())
                certificates[0] = X509CertificateLoader.LoadPkcs12(certificates[0].Export(X509ContentType.Pkcs12), password: null);
            return certificates;
        }
        catch (Exception e) when (e is CryptographicException or ArgumentException)
        {
            var otherCause = isEncrypted ? ", or ssl.key.password is wrong" : "";
            throw new InvalidDataException($"{NameOf(KeyStore)} has no private key that belongs to its first certificate{otherCause}.", e);
        }
    }

    private static X509Certificate2Collection OpenPkcs12(byte[] content, string? password, bool withKey)
    {
        var limits = new Pkcs12LoaderLimits(Pkcs12LoaderLimits.Defaults) { MaxCertificates = null };
        var all = X509CertificateLoader.LoadPkcs12Collection(content, password, loaderLimits: limits);
        if (withKey || !all.Any(certificate => certificate.HasPrivateKey))
            return all;
        // The issuers in the chain of a key are not trusted. Only an attribute, which the loader hides, tells trusted entries from them.
        var store = Pkcs12Info.Decode(content, out _);
        // PKCS12 derives different keys from an absent and an empty password.
        var lacksPassword = store.IntegrityMode == Pkcs12IntegrityMode.Password && store.VerifyMac(password: (string?)null);
        foreach (var safe in store.AuthenticatedSafe.Where(safe => safe.ConfidentialityMode == Pkcs12ConfidentialityMode.Password))
            safe.Decrypt(lacksPassword ? null : password ?? "");
        var marked =
            from safe in store.AuthenticatedSafe
            from bag in safe.GetBags().OfType<Pkcs12CertBag>()
            where bag.Attributes.Cast<CryptographicAttributeObject>().Any(attribute => attribute.Oid.Value == JavaTrustedKeyUsage)
            select bag.GetCertificate();
        return [.. all.Where(certificate => certificate.HasPrivateKey), .. marked];
    }

    private X509Certificate2Collection OpenJks(byte[] content, string? password, bool withKey)
    {
        var store = new JksStore();
        using var stream = new MemoryStream(content);
        if (password is null)
            store.LoadUnchecked(stream);
        else
            store.Load(stream, password.AsSpan());
        if (!withKey || store.Aliases.FirstOrDefault(store.IsKeyEntry) is not { } alias)
            return [.. store.Aliases.Select(name => X509CertificateLoader.LoadCertificate(store.GetCertificate(name).GetEncoded()))];
        var key = PrivateKeyInfoFactory.CreatePrivateKeyInfo(store.GetKey(alias, (_settings.SslKeyPassword ?? password).AsSpan()));
        var chain = store.GetCertificateChain(alias).Select(link => PemEncoding.WriteString("CERTIFICATE", link.GetEncoded()));
        return OpenPem(string.Concat(chain) + PemEncoding.WriteString("PRIVATE KEY", key.GetEncoded()), withKey);
    }

    private string NameOf(string store) => _settings.Text($"{store}.location") ?? $"The text of {store}.*";

    private static bool IsPem(ReadOnlySpan<byte> content) => content.IndexOf("-----BEGIN "u8) >= 0;

    [GeneratedRegex("-----(?:BEGIN|END) [A-Z ]+-----")]
    private static partial Regex Boundary();
}
