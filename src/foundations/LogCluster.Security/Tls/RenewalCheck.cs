using System.Net.Security;
using System.Security.Cryptography.X509Certificates;

namespace LogCluster.Security.Tls;

/// <summary>
/// Validates reloaded key and trust stores: they must pass every test that the current stores pass. Tests that the current stores fail are
/// skipped, because peers evidently do not require them. Immutable.
/// </summary>
/// <param name="Host">The advertised host of the listener; null if it has none.</param>
/// <param name="ServesNodes">Whether other nodes, which probably use the same trust store, connect to this listener.</param>
/// <param name="LogsInToNodes">Whether other nodes require this node's certificate for mTLS.</param>
public sealed record RenewalCheck(string? Host = null, bool ServesNodes = false, bool LogsInToNodes = false)
{
    /// <summary>
    /// The minimum RSA key size. At its usual security level, 2, OpenSSL fails every handshake with a shorter key, or with a weak
    /// signature.
    /// </summary>
    private const int RsaBitsMin = 2048;

    /// <summary>Validates new stores, and throws <see cref="InvalidDataException"/> if they must not replace the current stores.</summary>
    internal void Check(TlsMaterial current, TlsMaterial next, DateTimeOffset now)
    {
        if (current.Chain is not [var working, ..])
            return;
        // Where the certificate lacks the advertised host, clients use another of its names.
        string[] hosts = Host is not null && IsFor(working, Host) ? [Host] : [.. NamesOf(working)];
        Func<TlsMaterial, string?>[] tests =
        [
            stores => FaultOfDates(stores.Chain[..1], now),
            stores => FaultOfDates(stores.Chain[1..], now),
            stores =>
                hosts.Any(host => IsFor(stores.Chain[0], host)) ? null : $"The new certificate is not for {string.Join(" or ", hosts)}.",
            stores => IsForServers(stores.Chain[0]) ? null : "The new certificate lacks the extended key usage serverAuth.",
            stores => stores.Chain.Any(HasShortKey) ? $"A new certificate has an RSA key of fewer than {RsaBitsMin} bits." : null,
            stores => stores.Chain.Any(HasWeakSignature) ? "A new certificate is signed with MD5 or SHA-1." : null,
            stores => ServesNodes ? FaultAtOtherNode(stores, isOfServer: true) : null,
            stores => LogsInToNodes ? FaultAtOtherNode(stores, isOfServer: false) : null,
        ];
        foreach (var test in tests)
        {
            if (test(next) is { } fault && test(current) is null)
                throw new InvalidDataException(fault);
        }
    }

    private static string? FaultOfDates(X509Certificate2[] links, DateTimeOffset now)
    {
        foreach (var link in links)
        {
            var (from, until) = (link.NotBefore.ToUniversalTime(), link.NotAfter.ToUniversalTime());
            if (until < now.UtcDateTime)
                return $"The new certificate {link.Subject} expired at {until:u}.";
            if (from > now.UtcDateTime)
                return $"The new certificate {link.Subject} is not valid before {from:u}.";
        }

        return null;
    }

    private static bool HasShortKey(X509Certificate2 certificate)
    {
        using var key = certificate.GetRSAPublicKey();
        return key?.KeySize < RsaBitsMin;
    }

    /// <summary>
    /// Returns whether a certificate is signed using RSA with MD5 or SHA-1, or ECDSA with SHA-1 (RFC 3279). The signature of a root does
    /// not matter.
    /// </summary>
    private static bool HasWeakSignature(X509Certificate2 certificate) =>
        certificate.Subject != certificate.Issuer
        && certificate.SignatureAlgorithm.Value is "1.2.840.113549.1.1.4" or "1.2.840.113549.1.1.5" or "1.2.840.10045.4.1";

    private static IEnumerable<string> NamesOf(X509Certificate2 certificate) =>
        PeerCheck.HostsOf(certificate).DefaultIfEmpty(certificate.GetNameInfo(X509NameType.SimpleName, forIssuer: false));

    /// <summary>Returns whether a certificate is valid for a host name.</summary>
    /// <param name="host">May be a wildcard, which only the same wildcard matches.</param>
    private static bool IsFor(X509Certificate2 certificate, string host) =>
        NamesOf(certificate).Contains(host, StringComparer.OrdinalIgnoreCase)
        || (Uri.CheckHostName(host) != UriHostNameType.Unknown && certificate.MatchesHostname(host));

    private static bool IsForServers(X509Certificate2 certificate) =>
        certificate
            .Extensions.OfType<X509EnhancedKeyUsageExtension>()
            .All(limit => limit.EnhancedKeyUsages[PeerCheck.ServerUsage] is not null);

    private static string? FaultAtOtherNode(TlsMaterial stores, bool isOfServer)
    {
        var check = new PeerCheck(stores.Trusted, isOfServer);
        using var chain = new X509Chain { ChainPolicy = check.CreatePolicy() };
        chain.ChainPolicy.ExtraStore.AddRange(stores.Chain[1..]);
        var errors = chain.Build(stores.Chain[0]) ? SslPolicyErrors.None : SslPolicyErrors.RemoteCertificateChainErrors;
        return check.Judge(stores, stores.Chain[0], chain, errors)
            ? null
            : $"Nodes with the new stores would reject each other. {check.Fault}";
    }
}
