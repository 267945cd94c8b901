using LogCluster.Admin.Connections;
using LogCluster.Broker;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Node.Logging;
using LogCluster.Node.Settings;
using LogCluster.Security.Sasl;
using LogCluster.WebConsole.Sessions;
using Microsoft.Extensions.Logging;

namespace LogCluster.Server.Http;

/// <summary>
/// Makes the console a client of this node, with the password of each user. So every call meets the same authorizer, quotas and audit log
/// as that user's other clients. Thread-safe.
/// </summary>
internal sealed partial class NodeConsoleAccess : IConsoleAccess
{
    private static readonly TimeSpan CallTimeout = TimeSpan.FromSeconds(10);

    private readonly PortableNetwork _network = new(new());
    private readonly BrokerNode _node;
    private readonly List<(string Name, PeerAddress Address)> _listeners;

    /// <summary>
    /// Chooses the listeners through which the console calls. Throws <see cref="BrokerConfigurationException"/> if a browser has no way to
    /// say who it is.
    /// </summary>
    public NodeConsoleAccess(BrokerNode node, NodeConfig config)
    {
        var security = node.Authentication;
        _node = node;
        _listeners = [.. node.Addresses.Where(listener => security.PasswordMechanismsOf(listener.Name).Any())];
        Kind = _listeners.Count > 0 ? LoginKind.Password : LoginKind.None;
        if (Kind == LoginKind.Password)
            return;
        // An open listener beside a guarded one is for the nodes, and its anonymous user may be a super user.
        if (!node.Addresses.All(listener => security.AdmitsStrangers(listener.Name)))
            throw new BrokerConfigurationException(
                "This node asks for certificates or tokens, and the console needs a listener with SCRAM or PLAIN. Use logctl console."
            );
        // Brokers can always reach each other on their own listener; others may advertise addresses outside.
        _listeners =
        [
            .. node.Addresses.OrderByDescending(listener =>
                listener.Name.Equals(config.InterBrokerListenerName, StringComparison.OrdinalIgnoreCase)
            ),
        ];
    }

    public LoginKind Kind { get; }

    public async Task<ClusterAccess> OpenAsync(Caller caller, string password)
    {
        if (Kind == LoginKind.None)
            return AccessTo(_listeners[0], login: null);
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
                var audit = _node.LogOf(LogArea.Audit);
                LogConsoleLogin(audit, caller.Principal, caller.Host);
                return access;
            }
            catch (IOException fault)
            {
                faults.Add(fault);
            }
        }

        throw new NoBrokerException(faults);
    }

    public string? RefusalOf(Caller caller) =>
        _node.AccessOf(caller, "console").MayDoMoreElsewhere()
            ? $"ACLs limit {caller.Principal.Name} by host, and the console would call from the node's address. "
                + "Use logctl console on your machine."
            : null;

    public void OnFailure(Exception failure) => NodeConsole.Report(_node, failure);

    private ClusterAccess AccessTo((string Name, PeerAddress Address) listener, SaslLogin? login) =>
        new(
            _network,
            TimeProvider.System,
            "console",
            [_node.Authentication.ReachableAddressOf(listener.Name, listener.Address)],
            CallTimeout
        )
        {
            Dialer = _node.Authentication.AsClientOf(listener.Name, login).Over(_network),
        };

    [LoggerMessage(
        EventId = EventIds.ConsoleLogin,
        Level = LogLevel.Information,
        Message = "{Principal} at {Host} logged in to the console"
    )]
    private static partial void LogConsoleLogin(ILogger logger, Principal principal, string host);
}
