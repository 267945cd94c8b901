using LogCluster.Admin.Connections;
using LogCluster.Broker;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Node.Authentication;
using LogCluster.Node.Logging;
using LogCluster.Node.Settings;
using LogCluster.Security;
using LogCluster.Security.Sasl;
using LogCluster.WebConsole.Sessions;
using Microsoft.Extensions.Logging;

namespace LogCluster.Server.Http;

/// <summary>
/// Connects the console to this node with each user's own password or token. Console calls are therefore subject to the same authorization,
/// quotas and audit logging as that user's other clients. Thread-safe.
/// </summary>
internal sealed partial class NodeConsoleAccess : IConsoleAccess
{
    private const string IssuerKey = "logcluster.console.oidc.issuer";
    private static readonly TimeSpan CallTimeout = TimeSpan.FromSeconds(10);

    private readonly PortableNetwork _network = new(new());
    private readonly BrokerNode _node;
    private readonly List<(string Name, PeerAddress Address)> _listeners;
    private readonly bool _isAnonymous;

    /// <summary>
    /// Selects the listeners that the console connects to. Throws <see cref="BrokerConfigurationException"/> if no authentication method is
    /// usable from a browser.
    /// </summary>
    public NodeConsoleAccess(BrokerNode node, NodeConfig config)
    {
        var security = node.Authentication;
        _node = node;
        _listeners = [.. node.Addresses];
        OpenId = OpenIdOf(config);
        Kind =
            _listeners.Exists(listener => security.PasswordMechanismsOf(listener.Name).Any()) ? LoginKind.Password
            : OpenId is null ? LoginKind.None
            : LoginKind.OpenId;
        // An open listener beside a guarded one is for the nodes, and its anonymous user may be a super user.
        _isAnonymous = _listeners.TrueForAll(listener => security.AdmitsStrangers(listener.Name));
        if (!_isAnonymous && Kind == LoginKind.None)
            throw new BrokerConfigurationException(
                $"This node authenticates with certificates or tokens, but the console requires SCRAM, PLAIN or {IssuerKey}. Use "
                    + "logctl console."
            );
        if (!_isAnonymous && OpenId is not null && _listeners.TrueForAll(listener => security.OAuthOf(listener.Name) is null))
            throw new BrokerConfigurationException(
                $"{IssuerKey} requires a listener with OAUTHBEARER: the console has no permissions of its own."
            );
        if (!_isAnonymous)
            return;
        // Brokers can always reach each other on their own listener; others may advertise addresses outside.
        _listeners =
        [
            .. node.Addresses.OrderByDescending(listener =>
                listener.Name.Equals(
                    config.InterBrokerListenerName ?? config.SecurityInterBrokerProtocol,
                    StringComparison.OrdinalIgnoreCase
                )
            ),
        ];
    }

    public LoginKind Kind { get; }

    public OpenIdClient? OpenId { get; }

    public async Task<ClusterAccess> OpenAsync(Caller caller, string password)
    {
        if (Kind == LoginKind.None)
            return AccessTo(_listeners[0], login: null);
        await _node.CompletePasswordAsync(caller, password);
        var faults = new List<IOException>();
        foreach (
            var access in _listeners.SelectMany(
                listener => _node.Authentication.PasswordMechanismsOf(listener.Name),
                (listener, mechanism) => AccessTo(listener, new(mechanism, caller.Principal.Name, password))
            )
        )
        {
            try
            {
                using var probe = await BrokerConnection.OpenAsync(access, access.Bootstrap[0], CallTimeout);
                Audit(caller.Principal, caller.Host);
                return access;
            }
            catch (IOException fault)
            {
                faults.Add(fault);
            }
        }

        throw new NoBrokerException(faults);
    }

    public async Task<(string User, ClusterAccess Access)> OpenAsync(OpenIdGrant grant, string host)
    {
        if (_isAnonymous)
        {
            Audit(Principal.User(grant.Subject), host);
            return (grant.DisplayName, AccessTo(_listeners[0], login: null));
        }

        var refusals = new List<string>();
        foreach (var listener in _listeners)
        {
            if (_node.Authentication.OAuthOf(listener.Name) is not { } tokens)
                continue;
            try
            {
                var user = (await tokens.IdentifyAsync(grant.IdToken)).Principal;
                Audit(user, host);
                return (user.Name, AccessTo(listener, new(() => grant.IdToken)));
            }
            catch (LoginException e)
            {
                refusals.Add($"The listener {listener.Name} rejected this login. {e.Message}");
            }
        }

        throw new LoginException(string.Join(' ', refusals));
    }

    public void OnRefusedLogin(PeerAddress peer, string reason) =>
        _node.Authentication.ReportRefusal(NodeAuthentication.HttpListener, peer, reason);

    public string? RefusalOf(Caller caller) =>
        !_isAnonymous && _node.AccessOf(caller, "console").LacksManagementTag(_node.Authentication.HasPlainUser)
            ? $"The console requires a management tag, and {caller.Principal.Name} has none. Use logctl, or ask an administrator to run: "
                + $"logctl amqp users set {caller.Principal.Name} --tags management"
        : _node.AccessOf(_isAnonymous ? Caller.Anonymous(caller.Host) : caller, "console").MayDoMoreElsewhere()
            ? $"ACLs restrict {caller.Principal.Name} by host, and the console would connect from the node's address. Use logctl "
                + "console on your machine."
        : null;

    public void OnFailure(Exception failure) => NodeConsole.Report(_node, failure);

    private static OpenIdClient? OpenIdOf(NodeConfig config)
    {
        if (config.ConsoleOidcIssuer is not { Length: > 0 } issuer)
            return null;
        if (!Uri.TryCreate(issuer, UriKind.Absolute, out var address) || address.Scheme is not ("https" or "http"))
            throw new BrokerConfigurationException($"{IssuerKey} must begin with https: or http:.");
        OpenSsl.Require();
        return new(new(issuer, config.ConsoleOidcClientId!, config.ConsoleOidcClientSecret, config.ConsoleOidcScopes), TimeProvider.System);
    }

    private void Audit(Principal user, string host)
    {
        var audit = _node.LogOf(LogArea.Audit);
        LogConsoleLogin(audit, user, host);
    }

    private ClusterAccess AccessTo((string Name, PeerAddress Address) listener, SaslLogin? login)
    {
        var (local, named) = _node.Authentication.OwnAddressOf(listener.Name, listener.Address);
        return new(_network, TimeProvider.System, "console", [named], CallTimeout)
        {
            Dialer = _node.Authentication.AsClientOf(listener.Name, login).Over(new Shortcut(_network, named, local)),
            LocalBroker = _node.Self,
        };
    }

    /// <summary>
    /// Redirects connections for this node's advertised address to its local address. TLS still verifies the certificate against the
    /// advertised name.
    /// </summary>
    private sealed class Shortcut(IDialer network, PeerAddress named, PeerAddress local) : IDialer
    {
        public ValueTask<IFrameChannel> ConnectAsync(PeerAddress peer, CancellationToken cancellation) =>
            network.ConnectAsync(peer == named ? local : peer, cancellation);
    }

    [LoggerMessage(
        EventId = EventIds.ConsoleLogin,
        Level = LogLevel.Information,
        Message = "{Principal} at {Host} logged in to the console"
    )]
    private static partial void LogConsoleLogin(ILogger logger, Principal principal, string host);
}
