using LogCluster.Broker;
using LogCluster.Core;
using LogCluster.Http;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Node.Logging;
using LogCluster.Node.Settings;
using LogCluster.Rules;
using Microsoft.Extensions.Logging;

namespace LogCluster.Server.Http;

/// <summary>Opens the schema registry's HTTP port once the broker is ready. A failure affects only that port.</summary>
internal static partial class RegistryPort
{
    /// <summary>
    /// Returns the schema registry's listener address; null if the registry is disabled. Throws <see cref="BrokerConfigurationException"/>
    /// if the address is invalid.
    /// </summary>
    public static PeerAddress? AddressOf(NodeConfig config) =>
        config.SchemaRegistryListener is { Length: > 0 } text ? HttpListenerAddress.Parse(text, RegistryCall.ListenerKey) : null;

    /// <summary>
    /// Starts the schema registry's HTTP server. Returns null if it is disabled or fails. The caller disposes the result.
    /// </summary>
    public static async Task<RegistryServer?> StartAsync(BrokerNode node, NodeConfig config)
    {
        if (AddressOf(config) is not { } address || node.Addresses.Count == 0)
            return null;
        if (address.Host.Length == 0 && ManagementPort.AdmitsGuest(node))
            address = address with { Host = "127.0.0.1" };
        var log = node.LogOf(LogArea.Node);
        RegistryServer? server = null;
        try
        {
            var endpoint = NodeLogin.EndpointOf(node.Authentication, RegistryCall.ListenerKey, config.SchemaRegistryListener!);
            server = new(
                endpoint with
                {
                    Address = address,
                },
                () => ManagementPort.AdmitsGuest(node),
                new([address.Host, .. config.ConsoleHosts]),
                node.CallRegistryAsync
            );
            var bound = (address with { Port = await server.StartAsync() }).ToString();
            LogRegistryStarted(log, bound);
            return server;
        }
        catch (Exception e) when (e is IOException or BrokerConfigurationException)
        {
            LogRegistryFailed(log, e.Message);
            if (server is not null)
                await server.DisposeAsync();
            return null;
        }
    }

    [LoggerMessage(EventId = EventIds.RegistryStarted, Level = LogLevel.Information, Message = "The schema registry listens on {Listener}")]
    private static partial void LogRegistryStarted(ILogger logger, string listener);

    [LoggerMessage(EventId = EventIds.RegistryFailed, Level = LogLevel.Warning, Message = "The schema registry listener failed: {Reason}")]
    private static partial void LogRegistryFailed(ILogger logger, string reason);
}
