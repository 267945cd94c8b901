using System.Collections.Concurrent;
using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Security.Settings;

namespace LogCluster.Security.Tls;

/// <summary>
/// The certificates and TLS settings of one listener or client. Handshakes reload the key and trust stores at most once per second. Reloads
/// do not affect open connections, and an invalid store never replaces the current store. Thread-safe.
/// </summary>
public sealed class TlsContext
{
    private static readonly TimeSpan ReloadInterval = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly SecuritySettings _settings;
    private readonly TimeProvider _time;
    private readonly SslProtocols _protocols;
    private readonly CipherSuitesPolicy? _ciphers;
    private readonly ConcurrentDictionary<string, bool> _usedAnchors = new(StringComparer.Ordinal);
    private CertificateStores _stores;
    private TlsMaterial _material;

    /// <summary>
    /// The reloaded stores that <see cref="Renewal"/> has rejected. They are checked again, because they may become valid later.
    /// </summary>
    private TlsMaterial? _candidate;
    private string? _fault;
    private long _readAt;

    /// <summary>
    /// Reads the certificates and the settings of TLS. Throws <see cref="InvalidDataException"/> with one plain sentence.
    /// </summary>
    public TlsContext(SecuritySettings settings, TimeProvider time)
    {
        OpenSsl.Require();
        (_settings, _time, _readAt) = (settings, time, time.GetTimestamp());
        _protocols = ProtocolsOf(settings.SslEnabledProtocols);
        if (settings.SslCipherSuites is [_, ..] suites)
        {
            _ciphers = OperatingSystem.IsLinux()
                ? new CipherSuitesPolicy(suites.Select(SuiteOf))
                : throw new InvalidDataException("ssl.cipher.suites works only on Linux.");
            // A version without a suite fails every handshake, also those of the other version.
            _protocols &= ProtocolsOf([.. suites.Select(name => VersionOf(SuiteOf(name)))]);
            if (_protocols == SslProtocols.None)
                throw new InvalidDataException("ssl.cipher.suites has no suite for a version in ssl.enabled.protocols.");
        }

        _stores = new CertificateStores(settings);
        _material = TlsMaterial.Of(_stores);
    }

    /// <summary>Called after each change of the stores, with null if the change was applied, or else the rejection reason.</summary>
    public Action<string?>? Reloaded { get; init; }

    /// <summary>The validation that reloaded key and trust stores must pass before they replace the current stores.</summary>
    public RenewalCheck Renewal { get; init; } = new();

    /// <summary>The shared key that identifies nodes; null if the certificate authority alone vouches for them.</summary>
    public SharedNodeKey? NodeKey { get; init; }

    internal X509Certificate2? Certificate => Refresh().Own?.TargetCertificate;

    /// <summary>The earliest expiry time of the local certificate and its intermediate certificates; null without a key store.</summary>
    public DateTimeOffset? ExpiresAt => Refresh().Chain.Min(link => (DateTimeOffset?)link.NotAfter.ToUniversalTime());

    public bool HasTrustStore => _material.Trusted is not null;

    /// <summary>The certificates of the trust store, each with whether it has verified a server so far.</summary>
    internal IEnumerable<(X509Certificate2 Certificate, bool WasUsed)> Anchors =>
        (_material.Trusted ?? []).Select(anchor => (anchor, _usedAnchors.ContainsKey(anchor.Thumbprint)));

    /// <summary>Creates the client side of a TLS handshake. Running it throws <see cref="LoginException"/> on failure.</summary>
    public TlsHandshake HandshakeWith(PeerAddress server)
    {
        var isAboutCertificate = false;
        return new(IsServer: false, stream => ConnectAsync(stream, server, () => isAboutCertificate = true))
        {
            IsUndecided = () => isAboutCertificate,
        };
    }

    /// <summary>Performs the client side of a TLS handshake.</summary>
    /// <param name="onCertificateMatters">Called if this client has a certificate, or the server asks for one.</param>
    private async Task ConnectAsync(SslStream stream, PeerAddress server, Action onCertificateMatters)
    {
        var (options, check) = ForClient(server.Host);
        if (options.ClientCertificateContext is not null)
            onCertificateMatters();
        else
            options.LocalCertificateSelectionCallback = (_, _, _, ofServer, _) =>
            {
                // The first call comes before the handshake.
                if (ofServer is not null)
                    onCertificateMatters();
                return null!;
            };
        try
        {
            await stream.AuthenticateAsClientAsync(options);
        }
        catch (Exception e) when (e is IOException || IsRefusal(e))
        {
            var reason = e is IOException ? "It closed the connection, as a listener without TLS does." : e.GetBaseException().Message;
            throw new LoginException($"No TLS with {server}: {check.Fault ?? reason}", e)
            {
                IsUnanswered = e is IOException && check.Fault is null,
            };
        }
    }

    /// <summary>Returns the options with which an HTTP client connects to this host.</summary>
    public SslClientAuthenticationOptions OptionsFor(string host) => ForClient(host).Options;

    internal async Task AcceptAsync(SslStream stream, bool asksForCertificate, bool requiresCertificate, string? applicationProtocol)
    {
        var material = Refresh();
        var check = new PeerCheck(material.Trusted, isOfServer: false) { IsOptional = !requiresCertificate, NodeKey = NodeKey };
        try
        {
            await stream.AuthenticateAsServerAsync(
                new SslServerAuthenticationOptions
                {
                    ServerCertificateContext = material.Own,
                    ApplicationProtocols = applicationProtocol is null ? null : [new(applicationProtocol)],
                    ClientCertificateRequired = asksForCertificate,
                    CertificateChainPolicy = check.CreatePolicy(),
                    RemoteCertificateValidationCallback = check.Judge,
                    EnabledSslProtocols = _protocols,
                    CipherSuitesPolicy = _ciphers,
                    AllowRenegotiation = false,
                    // A resumed session would lack the intermediate certificates of its client.
                    AllowTlsResume = false,
                }
            );
        }
        catch (Exception e) when (e is IOException || IsRefusal(e))
        {
            throw new LoginException(check.Fault ?? Explain(e), e);
        }
    }

    private static string Explain(Exception failure) =>
        failure.GetBaseException().Message switch
        {
            _ when failure is IOException =>
                "The client disconnected during the TLS handshake; it may not accept the certificate of this node.",
            var text when text.Contains("alert", StringComparison.Ordinal) =>
                $"The client refused the certificate or the TLS settings of this node ({text}).",
            var text => $"The TLS handshake failed ({text}).",
        };

    /// <summary>
    /// Returns whether an exception means a failed handshake. The parser of a malformed hello throws more than the documented type.
    /// </summary>
    private static bool IsRefusal(Exception e) =>
        e is AuthenticationException or CryptographicException or ArgumentException or IndexOutOfRangeException or NotSupportedException;

    internal (SslClientAuthenticationOptions Options, PeerCheck Check) ForClient(string host)
    {
        var material = Refresh();
        var check = new PeerCheck(material.Trusted, isOfServer: true)
        {
            Host = _settings.SslEndpointIdentificationAlgorithm is "" ? null : host,
            Anchored = anchor => _usedAnchors[anchor.Thumbprint] = true,
            NodeKey = NodeKey,
        };
        var options = new SslClientAuthenticationOptions
        {
            TargetHost = host,
            ClientCertificateContext = material.Own,
            CertificateChainPolicy = check.CreatePolicy(),
            RemoteCertificateValidationCallback = check.Judge,
            EnabledSslProtocols = _protocols,
            CipherSuitesPolicy = _ciphers,
            AllowRenegotiation = false,
            AllowTlsResume = false,
        };
        return (options, check);
    }

    private TlsMaterial Refresh()
    {
        lock (_lock)
        {
            if (_time.GetElapsedTime(_readAt) < ReloadInterval)
                return _material;
            _readAt = _time.GetTimestamp();
            try
            {
                // By content: Kubernetes swaps a link above the files, and tools keep times.
                var stores = new CertificateStores(_settings);
                if (!stores.HasSameContent(_stores))
                {
                    (_stores, _candidate) = (stores, null);
                    _candidate = TlsMaterial.Of(stores);
                }

                if (_candidate is null)
                    return _material;
                Renewal.Check(_material, _candidate, _time.GetUtcNow());
                (_material, _candidate, _fault) = (_candidate, null, null);
                Reloaded?.Invoke(null);
            }
            catch (Exception e) when (e is InvalidDataException or CryptographicException)
            {
                if (e.Message != _fault)
                    Reloaded?.Invoke(e.Message);
                _fault = e.Message;
            }

            return _material;
        }
    }

    private static SslProtocols ProtocolsOf(string[] names)
    {
        var protocols = IfNamed("TLSv1.2", SslProtocols.Tls12) | IfNamed("TLSv1.3", SslProtocols.Tls13);
        return protocols != SslProtocols.None
            ? protocols
            : throw new InvalidDataException("ssl.enabled.protocols must include TLSv1.2 or TLSv1.3.");

        SslProtocols IfNamed(string name, SslProtocols protocol) =>
            names.Length == 0 || names.Contains(name, StringComparer.Ordinal) ? protocol : SslProtocols.None;
    }

    /// <summary>Returns the TLS version of a cipher suite. The numbers of the suites of TLS 1.3 begin with 0x13 (RFC 8446, B.4).</summary>
    private static string VersionOf(TlsCipherSuite suite) => (int)suite >> 8 == 0x13 ? "TLSv1.3" : "TLSv1.2";

    private static TlsCipherSuite SuiteOf(string name) =>
        Enum.TryParse<TlsCipherSuite>(name, out var suite)
            ? suite
            : throw new InvalidDataException($"ssl.cipher.suites contains the unknown suite {name}.");
}
