using LogCluster.Broker;
using LogCluster.Core;
using LogCluster.Http;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Node.Logging;
using LogCluster.Node.Settings;
using LogCluster.WebConsole;
using LogCluster.WebConsole.Sessions;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Logging;

namespace LogCluster.Server.Http;

/// <summary>Runs the web console once the broker is ready. A console failure does not affect the broker.</summary>
internal static partial class NodeConsole
{
    public const string ListenerKey = "logcluster.console.listener";

    /// <summary>
    /// Returns the console's listener address; null if the console is disabled. Throws <see cref="BrokerConfigurationException"/> if the
    /// address is invalid.
    /// </summary>
    public static PeerAddress? AddressOf(NodeConfig config) =>
        config.ConsoleListener is { Length: > 0 } text ? HttpListenerAddress.Parse(text, ListenerKey) : null;

    /// <summary>Starts the console. Null if it is off or has failed. The caller disposes it.</summary>
    public static async Task<ConsoleServer?> StartAsync(BrokerNode node, NodeConfig config, string version)
    {
        if (AddressOf(config) is not { } address || node.Addresses.Count == 0)
            return null;
        ConsoleServer? server = null;
        try
        {
            var access = new NodeConsoleAccess(node, config);
            if (address.Host.Length == 0 && access.Kind == LoginKind.None)
                address = address with { Host = "127.0.0.1" };
            var endpoint = NodeLogin.EndpointOf(node.Authentication, ListenerKey, config.ConsoleListener!) with { Address = address };
            server = new(endpoint, access, SettingsOf(node, config, version, address));
            var bound = (address with { Port = await server.StartAsync() }).ToString();
            var log = node.LogOf(LogArea.Node);
            LogConsoleStarted(log, bound);
            return server;
        }
        catch (Exception e)
        {
            Report(node, e);
            if (server is not null)
                await server.DisposeAsync();
            return null;
        }
    }

    /// <summary>
    /// Prepares a console that shares the port of the management API. Null if that would open it to more machines than the operator has
    /// chosen, or if a browser has no way to log in.
    /// </summary>
    public static ConsoleServer? TryShare(BrokerNode node, NodeConfig config, HttpEndpoint endpoint, Action<IApplicationBuilder> mapApi)
    {
        try
        {
            var access = new NodeConsoleAccess(node, config);
            var hasLogin = access.Kind != LoginKind.None;
            var isForAll = AddressOf(config) is { } own ? (own.Host.Length == 0 ? hasLogin : !ListenerSpec.IsLoopback(own.Host)) : hasLogin;
            var isOff = config.IsGiven(ListenerKey) && AddressOf(config) is null;
            var losesTls = endpoint.Tls is null && HttpListenerAddress.HasTls(config.ConsoleListener ?? "");
            if (isOff || losesTls || !(isForAll || ListenerSpec.IsLoopback(endpoint.Address.Host)))
                return null;
            // As for the API, a page that has rebound its name still lacks the password.
            var settings = SettingsOf(node, config, node.Version, endpoint.Address) with { ServesAnyHost = node.Authentication.HasUsers };
            return new(endpoint, access, settings, mapApi);
        }
        catch (BrokerConfigurationException)
        {
            return null;
        }
    }

    private static ConsoleSettings SettingsOf(BrokerNode node, NodeConfig config, string version, PeerAddress address) =>
        new(
            config.ConsoleName is { Length: > 0 } given ? given : ConsoleSettings.NameFor(node.ClusterId),
            $"LogCluster {version}",
            config.ConsoleReadOnly,
            [address.Host, .. config.ConsoleHosts]
        );

    public static void Report(BrokerNode node, Exception failure) =>
        LogConsoleFailed(
            node.LogOf(LogArea.Node),
            failure is IOException or BrokerConfigurationException ? null : failure,
            failure.Message
        );

    [LoggerMessage(EventId = EventIds.ConsoleStarted, Level = LogLevel.Information, Message = "The console listens on {Listener}")]
    private static partial void LogConsoleStarted(ILogger logger, string listener);

    [LoggerMessage(EventId = EventIds.ConsoleFailed, Level = LogLevel.Warning, Message = "The console failed: {Reason}")]
    private static partial void LogConsoleFailed(ILogger logger, Exception? failure, string reason);
}
