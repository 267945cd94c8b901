using System.Net.Security;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Security.Settings;

namespace LogCluster.Security.Tls;

/// <summary>Performs server-side TLS handshakes for one listener, and maps client certificates to principals. Thread-safe.</summary>
public sealed class TlsServer
{
    private readonly TlsContext _context;
    private readonly PrincipalRules _rules;
    private readonly bool _asksForCertificate;

    /// <summary>
    /// Configures client certificate authentication and the principal mapping rules. Throws <see cref="InvalidDataException"/> with one
    /// plain sentence.
    /// </summary>
    /// <param name="clientAuth">A value of <c>ssl.client.auth</c>; null for none.</param>
    public TlsServer(TlsContext context, SecuritySettings settings, string? clientAuth)
    {
        (_context, _asksForCertificate, RequiresCertificate) = (context, clientAuth is not (null or "none"), clientAuth is "required");
        _rules = new PrincipalRules(settings.Text(PrincipalRules.Key) ?? "DEFAULT");
        if (context.ExpiresAt is null)
            throw new InvalidDataException("TLS requires a certificate: set ssl.keystore.location.");
        if (_asksForCertificate && !context.HasTrustStore)
            throw new InvalidDataException(
                "ssl.client.auth requires ssl.truststore.location, or any public certificate would be accepted."
            );
    }

    public bool RequiresCertificate { get; }

    /// <summary>Runs the server's side of a handshake. Throws <see cref="LoginException"/>.</summary>
    /// <param name="applicationProtocol">The protocol id to negotiate (ALPN); null for none.</param>
    public Task AcceptAsync(SslStream stream, string? applicationProtocol = null) =>
        _context.AcceptAsync(stream, _asksForCertificate, RequiresCertificate, applicationProtocol);

    /// <summary>
    /// Maps a client certificate to its principal; anonymous without a certificate. Throws <see cref="LoginException"/> if no mapping rule
    /// matches.
    /// </summary>
    public Principal PrincipalOf(PeerCertificate? certificate) =>
        certificate is null ? Principal.Anonymous : Principal.User(_rules.Apply(DistinguishedName.Of(certificate.Subject)));
}
