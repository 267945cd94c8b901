using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using LogCluster.Core;

namespace LogCluster.Security.Tls;

/// <summary>Validates the peer's certificate in one handshake, and records the reason for any rejection.</summary>
/// <param name="trusted">The trusted certificates; null to use the system trust store.</param>
internal sealed class PeerCheck(X509Certificate2Collection? trusted, bool isOfServer)
{
    public const string ServerUsage = "1.3.6.1.5.5.7.3.1";
    public const string ClientUsage = "1.3.6.1.5.5.7.3.2";

    private const X509ChainStatusFlags Unanchored = X509ChainStatusFlags.PartialChain | X509ChainStatusFlags.UntrustedRoot;

    /// <summary>The host name that the certificate must match; null skips host name verification.</summary>
    public string? Host { get; init; }

    public bool IsOptional { get; init; }

    public SharedNodeKey? NodeKey { get; init; }

    /// <summary>Receives the trust store's certificates that are in the chain of an accepted peer.</summary>
    public Action<X509Certificate2>? Anchored { get; init; }

    /// <summary>The reason for rejecting the peer's certificate, as one sentence; null if it was not rejected.</summary>
    public string? Fault { get; private set; }

    /// <summary>Creates the chain validation policy. Downloads are disabled, because an untrusted peer would choose the URLs.</summary>
    public X509ChainPolicy CreatePolicy()
    {
        var policy = new X509ChainPolicy
        {
            RevocationMode = X509RevocationMode.NoCheck,
            DisableCertificateDownloads = true,
            TrustMode = trusted is null ? X509ChainTrustMode.System : X509ChainTrustMode.CustomRootTrust,
        };
        policy.CustomTrustStore.AddRange(trusted ?? []);
        policy.ApplicationPolicy.Add(new Oid(isOfServer ? ServerUsage : ClientUsage));
        return policy;
    }

    public bool Judge(object _, X509Certificate? certificate, X509Chain? chain, SslPolicyErrors errors)
    {
        if (certificate is not X509Certificate2 shown || chain is null)
            Fault = IsOptional && certificate is null ? null : "The peer presented no certificate, but mTLS requires one.";
        else if ((FaultOf(shown, chain, errors) ?? NodeKey?.FaultOf(shown)) is { } fault)
            Fault = $"The certificate {Printable(shown.Subject)} {fault}.";
        else if (Anchored is not null)
            chain.ChainElements.Select(link => link.Certificate).Where(IsTrusted).ToList().ForEach(Anchored);
        return Fault is null;
    }

    private string? FaultOf(X509Certificate2 shown, X509Chain chain, SslPolicyErrors errors)
    {
        if (errors.HasFlag(SslPolicyErrors.RemoteCertificateChainErrors) && FaultOfChain(shown, chain) is { } fault)
            return fault;
        if (Host is null || !errors.HasFlag(SslPolicyErrors.RemoteCertificateNameMismatch))
            return null;
        return $"is not for {Host}, but for {Printable(string.Join(", ", HostsOf(shown).DefaultIfEmpty("its common name")))}";
    }

    /// <summary>Returns the DNS names and IP addresses in a certificate's subject alternative names.</summary>
    public static IEnumerable<string> HostsOf(X509Certificate2 certificate) =>
        certificate
            .Extensions.OfType<X509SubjectAlternativeNameExtension>()
            .SelectMany(all => all.EnumerateDnsNames().Concat(all.EnumerateIPAddresses().Select(address => $"{address}")));

    private string? FaultOfChain(X509Certificate2 shown, X509Chain chain)
    {
        var flags = chain.ChainStatus.Aggregate(X509ChainStatusFlags.NoError, (all, one) => all | one.Status);
        if ((flags & Unanchored) != X509ChainStatusFlags.NoError)
        {
            // As in Java, each certificate of a trust store is an anchor, not only a root.
            if (!chain.ChainElements.Any(link => IsTrusted(link.Certificate)))
                return $"was issued by {Printable(shown.Issuer)}, which is not trusted here (ssl.truststore.location)";
            flags &= ~Unanchored;
            if (flags == X509ChainStatusFlags.NoError)
                return null;
        }

        return flags switch
        {
            X509ChainStatusFlags.NotTimeValid when shown.NotAfter < DateTime.Now => $"expired at {shown.NotAfter.ToUniversalTime():u}",
            X509ChainStatusFlags.NotTimeValid when shown.NotBefore > DateTime.Now =>
                $"is not valid before {shown.NotBefore.ToUniversalTime():u}",
            X509ChainStatusFlags.NotTimeValid => "has an issuer that has expired or is not valid yet",
            X509ChainStatusFlags.NotValidForUsage => $"lacks the extended key usage {(isOfServer ? "serverAuth" : "clientAuth")}",
            _ => $"is invalid: {flags}",
        };
    }

    private bool IsTrusted(X509Certificate2 link) =>
        trusted is not null && trusted.Any(anchor => anchor.RawDataMemory.Span.SequenceEqual(link.RawDataMemory.Span));

    private static string Printable(string text) => string.Concat(Excerpt.Of(text).Where(letter => !char.IsControl(letter)));
}
