using System.Globalization;
using System.Net.Sockets;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking.Tcp;
using LogCluster.Rules;
using LogCluster.Server.Http;

namespace LogCluster.Server.Development;

/// <summary>
/// Gives <c>logcluster dev</c> AMQP, its management API and the schema registry, unless the user has other plans or a port is taken.
/// </summary>
internal static class DevPorts
{
    public static DevLayout AddTo(DevLayout layout, NodeConfig config, TextWriter warnings)
    {
        if (ushort.TryParse(Environment.GetEnvironmentVariable("RABBITMQ_NODE_PORT"), CultureInfo.InvariantCulture, out var port))
            layout = layout with { GivenAmqpPort = port };
        if (config.IsGiven(DevLayout.AmqpKey))
            layout = layout with { AmqpListener = config.Text(DevLayout.AmqpKey) };
        else if (config.List("listeners").Any(listener => listener.StartsWith("PLAINTEXT:", StringComparison.Ordinal)))
            layout = layout with { AmqpIds = WithFreePort(layout.Ids, layout.AmqpPortOf, "AMQP clients", warnings) };
        layout = config.IsGiven(RegistryCall.ListenerKey)
            ? layout with
            {
                RegistryListener = config.SchemaRegistryListener,
            }
            : layout with
            {
                RegistryIds = WithFreePort(layout.Ids, layout.RegistryPortOf, "schema registry", warnings),
            };
        return config.IsGiven(ManagementPort.ListenerKey)
            ? layout with
            {
                ManagementListener = config.AmqpManagementListener,
            }
            : layout with
            {
                ManagementIds = WithFreePort(layout.AmqpIds, layout.ManagementPortOf, "management API", warnings),
            };
    }

    private static List<int> WithFreePort(IEnumerable<int> ids, Func<int, int> portOf, string service, TextWriter warnings)
    {
        var byIsFree = ids.ToLookup(id => IsFree(portOf(id)));
        foreach (var id in byIsFree[false])
            warnings.WriteLine(
                $"Warning: node {id} serves no {service}, because port {portOf(id)} is not available. Use --port to change all ports."
            );
        return [.. byIsFree[true]];
    }

    private static bool IsFree(int port)
    {
        if (port is <= 0 or > ushort.MaxValue)
            return false;
        try
        {
            foreach (var socket in ListeningSockets.Open(new("localhost", port), backlog: 1))
                socket.Dispose();
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }
}
