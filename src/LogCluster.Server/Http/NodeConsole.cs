using LogCluster.Broker;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Node.Logging;
using LogCluster.Node.Settings;
using LogCluster.WebConsole;
using LogCluster.WebConsole.Sessions;
using Microsoft.Extensions.Logging;

namespace LogCluster.Server.Http;

/// <summary>Runs the web console of a broker that is ready. A failure costs only the console.</summary>
internal static partial class NodeConsole
{
    public const string ListenerKey = "logcluster.console.listener";

    /// <summary>
    /// Reads the address of the console. Null without a console. Throws <see cref="BrokerConfigurationException"/> with one plain sentence.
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
            var name = config.ConsoleName is { Length: > 0 } given ? given : ConsoleSettings.NameFor(node.ClusterId);
            server = new(
                endpoint,
                access,
                new(name, $"LogCluster {version}", config.ConsoleReadOnly, [address.Host, .. config.ConsoleHosts])
            );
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
