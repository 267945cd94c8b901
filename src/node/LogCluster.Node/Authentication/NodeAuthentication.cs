using System.Collections.Immutable;
using System.Diagnostics.Metrics;
using LogCluster.Core.Buffers;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Node.Logging;
using LogCluster.Node.Settings;
using LogCluster.Security;
using LogCluster.Security.Sasl;
using LogCluster.Security.Settings;
using LogCluster.Security.Tls;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Authentication;

/// <summary>
/// Sets up TLS and SASL for a node: the authentication that its listeners require, and the credentials that it presents to other nodes.
/// Plaintext listeners use no cryptography. Only one thread at a time may call the Open methods; the rest is thread-safe.
/// </summary>
public sealed class NodeAuthentication
{
    /// <summary>The name of the HTTP listener in prefixed keys, metrics and the log.</summary>
    public const string HttpListener = "HTTP";

    private const string ClientAuthKey = "ssl.client.auth";

    /// <summary>The memory limit for large frames, shared by all unauthenticated connections to one listener.</summary>
    private const long LoginBytesMax = 8 << 20;

    private readonly SecuritySettings _settings;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly Counter<long>? _failures;
    private readonly AuthenticationThrottle _guesses;
    private readonly RefusalLog _refusals;
    private readonly bool _nodesShareKey;
    private NodeSettings? _node;
    private volatile ImmutableSortedDictionary<string, TlsContext> _contexts = ImmutableSortedDictionary.Create<string, TlsContext>(
        StringComparer.Ordinal
    );

    /// <summary>The TLS and SASL of each listener, by its name; null for a plain listener.</summary>
    private volatile ImmutableSortedDictionary<string, ListenerSecurity?> _listeners = ImmutableSortedDictionary.Create<
        string,
        ListenerSecurity?
    >(StringComparer.Ordinal);

    public NodeAuthentication(NodeConfig config, TimeProvider time, ILogger logger, Meter? meter)
    {
        (_time, _logger) = (time, logger);
        (_guesses, _refusals, _nodesShareKey) = (new(time), new(logger, time), config.SslNodesShareKey);
        _settings = new SecuritySettings(key =>
            ConfigTable.Find(ConfigScope.Broker, key) is null ? config.OfListeners.GetValueOrDefault(key)?.Value : config.Text(key)
        );
        _failures = meter?.CreateCounter<long>(
            "logcluster.login.failures",
            null,
            "Failed TLS handshakes and authentication attempts, by listener."
        );
        meter?.CreateObservableGauge(
            "logcluster.certificate.expiration.timestamp",
            ObserveExpiries,
            "s",
            "Expiry time of a listener's certificate, as a Unix timestamp."
        );
    }

    /// <summary>True if a listener has SASL.</summary>
    public bool HasUsers => _listeners.Values.Any(listener => listener?.Sasl is not null);

    /// <summary>Whether the operator expects callers to authenticate: a listener has SASL, or all require a client certificate.</summary>
    public bool RequiresCredentials => HasUsers || (!_listeners.IsEmpty && !_listeners.Keys.Any(AdmitsStrangers));

    /// <summary>Whether any listener accepts the SCRAM users stored in the cluster metadata.</summary>
    public bool HasScram => _listeners.Values.Any(listener => listener?.Sasl?.HasScram == true);

    /// <summary>The earliest expiry time in the certificate chain of each listener that has a certificate.</summary>
    public IEnumerable<(string Listener, DateTimeOffset ExpiresAt)> CertificateExpiries =>
        from context in _contexts
        let expiry = context.Value.ExpiresAt
        where expiry is not null
        select (context.Key, expiry.Value);

    public Func<CredentialsImage> Credentials { get; set; } = () => CredentialsImage.Empty;

    /// <inheritdoc cref="IScramAccounts.DecoySecret"/>
    public Func<string> DecoySecret { get; set; } = () => "";

    internal ClientSecurity ToBrokers { get; private set; } = ClientSecurity.None;

    internal ClientSecurity ToControllers { get; private set; } = ClientSecurity.None;

    /// <summary>The SASL users as which this node connects to other nodes.</summary>
    public IEnumerable<string> OwnUsers =>
        new[] { ToBrokers, ToControllers }.Select(security => security.Sasl?.Account?.User).OfType<string>();

    /// <summary>
    /// Sets up TLS for the HTTP listener. Throws <see cref="BrokerConfigurationException"/> if its settings or certificates are invalid.
    /// </summary>
    public TlsServer OpenHttps() => Explained(HttpListener, () =>
        {
            var (settings, context) = (_settings.OfListener(HttpListener), ContextOf(HttpListener));
            // Health probes have no certificate, so the node-wide setting only makes this listener request one, never require it.
            var implied = context.HasTrustStore && settings.SslClientAuth is not "none" ? "requested" : null;
            return new TlsServer(context, settings, settings.Prefixed(ClientAuthKey) ?? implied);
        });

    /// <summary>Authenticates an HTTP user against the users of all listeners. A failure is reported, and its result is delayed.</summary>
    /// <param name="aborted">Cancels the wait for the password check, which rejects the user.</param>
    public async Task<LoginOutcome> LogInOverHttpAsync(PeerAddress remote, string user, string password, CancellationToken aborted)
    {
        var servers = _listeners.Values.Select(listener => listener?.Sasl).OfType<SaslServer>().ToList();
        var isRight = false;
        try
        {
            foreach (var sasl in servers.TakeWhile(_ => !isRight))
            {
                isRight = await LoginThreads.TakeTurnAsync(() => sasl.AcceptsAsync(user, password), aborted);
                // A guess that has been checked must reach the throttle.
                aborted = CancellationToken.None;
            }
        }
        catch (OperationCanceledException)
        {
            return LoginOutcome.Refused;
        }

        var isKnown = isRight || servers.Exists(sasl => sasl.Knows(user));
        var mayLearn = await _guesses.TryWaitAsync(remote.Host, user, isWrong: !isRight, isKnown);
        if (mayLearn && isRight)
            return LoginOutcome.Admitted;
        var reason = mayLearn ? SaslNames.WrongPassword(user, isKnown).Message : AuthenticationThrottle.Refusal;
        ReportRefusal(HttpListener, remote, reason, isKnown ? user : null);
        await Task.Delay(RefusalDelay, _time, CancellationToken.None);
        return mayLearn ? LoginOutcome.Refused : LoginOutcome.Withheld;
    }

    /// <summary>Returns whether any listener's configuration defines this SASL/PLAIN user.</summary>
    public bool HasPlainUser(string user) => _listeners.Values.Any(listener => listener?.Sasl?.HasPlainUser(user) == true);

    public bool HasTls(string listener) => _listeners[listener]?.Tls is not null;

    /// <summary>Returns whether the listener accepts anonymous clients: it requires neither SASL nor a client certificate.</summary>
    public bool AdmitsStrangers(string listener) => _listeners[listener] is not { AdmitsStrangers: false };

    /// <inheritdoc cref="SaslServer.PasswordMechanisms"/>
    public IEnumerable<string> PasswordMechanismsOf(string listener) => _listeners[listener]?.Sasl?.PasswordMechanisms ?? [];

    /// <inheritdoc cref="SaslServer.OAuth"/>
    public OAuthServer? OAuthOf(string listener) => _listeners[listener]?.Sasl?.OAuth;

    /// <summary>
    /// Returns the security settings with which an in-process client connects to a listener on behalf of a user. The client never presents
    /// the node's certificate, which may belong to a super user.
    /// </summary>
    public ClientSecurity AsClientOf(string listener, SaslLogin? login)
    {
        var own = _settings.OfListener(listener);
        var withoutKey = new SecuritySettings(key => key.StartsWith("ssl.key", StringComparison.Ordinal) ? null : own.Raw(key));
        return new(_listeners[listener]?.Tls is null ? null : new TlsContext(withoutKey, _time), login);
    }

    /// <summary>
    /// Returns the address that this process connects to for one of its listeners, and the address that it uses as the server name. With
    /// TLS, the name must be the advertised address, because the certificate contains it.
    /// </summary>
    public (PeerAddress Local, PeerAddress Named) OwnAddressOf(string listener, PeerAddress bound)
    {
        var local = bound.Host is "" or "::" or "0.0.0.0" ? bound with { Host = "127.0.0.1" } : bound;
        if (_listeners[listener]?.Tls is null)
            return (local, local);
        var advertised = _node!.Configured(_node.Listeners.First(spec => spec.Name == listener));
        return (local, advertised.NamesHost ? advertised.Address : local with { Host = "localhost" });
    }

    /// <summary>Counts and logs a failed TLS handshake or authentication attempt.</summary>
    /// <param name="knownUser">The existing user whose password the client has tried.</param>
    public void ReportRefusal(string listener, PeerAddress remote, string reason, string? knownUser = null)
    {
        _failures?.Add(1, LabelOf(listener));
        _refusals.Add(listener, remote, reason, knownUser);
    }

    /// <summary>
    /// Loads the certificates and secrets of all listeners. Throws <see cref="BrokerConfigurationException"/> if one is invalid or
    /// unreadable.
    /// </summary>
    public void Open(NodeSettings node)
    {
        _node = node;
        _ = InitialUsers.Parse(_settings.Text(InitialUsers.Key), InitialUsers.Key);
        if (node.Quorum is { IsAlone: false, ListenerNames: [var first, ..] })
            ToControllers = OpenClient(node, first, "sasl.mechanism.controller.protocol");
        foreach (var listener in node.AllListeners)
            _listeners = _listeners.Add(listener.Name, Explained(listener.Name, () => OpenListener(node, listener)));
        try
        {
            ToBrokers = OpenClient(node, node.InterBrokerListener, "sasl.mechanism.inter.broker.protocol");
        }
        catch (BrokerConfigurationException e) when (!node.IsBroker || node.Quorum.IsAlone)
        {
            // A single node never calls a broker, and a controller does so only after a quorum recovery. Kafka configuration files contain
            // no credentials for these cases.
            if (!node.IsBroker)
                _logger.LogOwnLoginFailed(node.InterBrokerListener, e.Message);
        }

        var open = node
            .AllListeners.Concat(node.ProtocolListeners.Select(listener => listener.Spec))
            .Where(own => !ListenerSpec.IsLoopback(own.Address.Host) && _listeners[own.Name] is not { AdmitsStrangers: false });
        if (string.Join(", ", open.Select(own => $"{own.Name}://{own.Address}").Concat(UnguardedHttp())) is { Length: > 0 } names)
            _logger.LogListenersOpen(names);
    }

    internal IConnectionGuard? GuardOf(string listener, IFrameChannel channel) => _listeners[listener]?.GuardOf(channel);

    private TimeSpan RefusalDelay => _settings.ConnectionFailedAuthenticationDelay;

    /// <summary>
    /// Returns the HTTP listener's address if anonymous remote clients can read all its pages, because the node has neither an
    /// authorizer nor users.
    /// </summary>
    private string[] UnguardedHttp()
    {
        if (_settings.Text(HttpListenerAddress.Key) is not { } text || _settings.AuthorizerClassName is not null || RequiresCredentials)
            return [];
        var address = HttpListenerAddress.Parse(text);
        var requiresCertificate =
            HttpListenerAddress.HasTls(text) && _settings.OfListener(HttpListener).Prefixed(ClientAuthKey) is "required";
        return requiresCertificate || ListenerSpec.IsLoopback(address.Host) ? [] : [$"{HttpListener}://{address}"];
    }

    private ListenerSecurity? OpenListener(NodeSettings node, ListenerSpec listener)
    {
        var (name, protocol, settings) = (listener.Name, node.ProtocolOf(listener.Name), _settings.OfListener(listener.Name));
        settings.RefuseJavaClasses();
        _failures?.Add(0, LabelOf(name));
        if (protocol == SecurityProtocol.Plaintext)
            return null;
        var accounts = new NodeAccounts(
            () => Credentials(),
            () => DecoySecret(),
            settings.DelegationTokenSecretKey,
            node.ControllerListeners.Contains(listener) ? ToControllers.Sasl : null
        );
        return new(
            protocol.HasTls ? new TlsServer(ContextOf(name), settings, ClientAuthOf(node, name)) : null,
            protocol.HasSasl ? new SaslServer(settings, accounts, _time) : null,
            _time
        )
        {
            LoginTimeMax = settings.LoginTimeout,
            RefusalDelay = RefusalDelay,
            BeforeLogin = new(settings.SaslServerMaxReceiveSize, new MemoryBudget("logins", LoginBytesMax)),
            Guesses = _guesses,
            Refused = (remote, reason, user) => ReportRefusal(name, remote, reason, user),
        };
    }

    /// <summary>Returns a listener's <c>ssl.client.auth</c>. A SASL listener uses only the listener-prefixed setting (KIP-684).</summary>
    private string? ClientAuthOf(NodeSettings node, string listener)
    {
        var settings = _settings.OfListener(listener);
        return node.ProtocolOf(listener).HasSasl ? settings.Prefixed(ClientAuthKey) : settings.SslClientAuth;
    }

    private ClientSecurity OpenClient(NodeSettings node, string listener, string mechanismKey) => Explained(listener, () =>
        {
            var protocol = node.ProtocolOf(listener);
            var login = protocol.HasSasl ? new SaslLogin(_settings.OfListener(listener), mechanismKey, _time) { Refused = Report } : null;
            return new ClientSecurity(protocol.HasTls ? ContextOf(listener) : null, login) { Refused = Report };

            void Report(string reason) => _logger.LogOwnLoginFailed(listener, reason);
        });

    private TlsContext ContextOf(string listener)
    {
        if (_contexts.TryGetValue(listener, out var known))
            return known;
        var context = new TlsContext(_settings.OfListener(listener), _time)
        {
            Reloaded = fault => OnReloaded(listener, fault),
            Renewal = RenewalOf(listener),
            NodeKey = _nodesShareKey ? new(() => NodeContextFor(listener), IsBetweenNodes(listener)) : null,
        };
        if (context.ExpiresAt is { } expiry && expiry < _time.GetUtcNow())
            _logger.LogCertificateExpired(listener, new Duration(_time.GetUtcNow() - expiry));
        _contexts = _contexts.Add(listener, context);
        return context;
    }

    private bool IsBetweenNodes(string listener) =>
        _node is { } node && (listener == node.InterBrokerListener || node.Quorum.ListenerNames.Contains(listener, StringComparer.Ordinal));

    /// <summary>
    /// Returns the TLS context with which nodes authenticate to each other. A client listener may use a different certificate.
    /// </summary>
    private TlsContext NodeContextFor(string listener) =>
        !IsBetweenNodes(listener) && _node is { } node && _contexts.TryGetValue(node.InterBrokerListener, out var ofNodes)
            ? ofNodes
            : _contexts[listener];

    private RenewalCheck RenewalOf(string listener)
    {
        if (_node is not { } node)
            return new();
        var advertised = node.AllListeners.Where(own => own.Name == listener).Select(node.Configured).FirstOrDefault(own => own.NamesHost);
        var servesNodes = IsBetweenNodes(listener) && !node.Quorum.IsAlone;
        return new(
            advertised?.Address.Host,
            servesNodes,
            LogsInToNodes: servesNodes && ClientAuthOf(node, listener) is not (null or "none")
        );
    }

    private void OnReloaded(string listener, string? fault)
    {
        if (fault is null)
            _logger.LogCertificatesReloaded(listener);
        else
            _logger.LogCertificatesKept(listener, fault);
    }

    private IEnumerable<Measurement<long>> ObserveExpiries() =>
        CertificateExpiries.Select(one => new Measurement<long>(one.ExpiresAt.ToUnixTimeSeconds(), LabelOf(one.Listener)));

    private static KeyValuePair<string, object?> LabelOf(string listener) => new("listener", listener);

    private static T Explained<T>(string listener, Func<T> open)
    {
        try
        {
            return open();
        }
        catch (Exception e) when (e is InvalidDataException or IOException)
        {
            throw new BrokerConfigurationException($"The listener {listener}: {e.Message}");
        }
    }
}
