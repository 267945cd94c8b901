using System.Net.Sockets;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking.Tcp;

namespace LogCluster.Server.Development;

/// <summary>Gives the nodes of <c>logcluster dev</c> an AMQP listener, unless the user has other plans or its port is taken.</summary>
internal static class DevAmqp
{
    public static DevLayout AddTo(DevLayout layout, NodeConfig config, TextWriter warnings)
    {
        if (config.IsGiven(DevLayout.AmqpKey))
            return layout with { AmqpListener = config.Text(DevLayout.AmqpKey) };
        if (!config.List("listeners").Any(listener => listener.StartsWith("PLAINTEXT:", StringComparison.Ordinal)))
            return layout;
        var served = layout.Ids.Where(id => IsFree(layout.AmqpPortOf(id))).ToList();
        foreach (var id in layout.Ids.Except(served))
            warnings.WriteLine(
                $"Warning: node {id} serves no AMQP clients, because port {layout.AmqpPortOf(id)} is not available. --port moves all ports."
            );
        return layout with { AmqpIds = served };
    }

    private static bool IsFree(int port)
    {
        if (port <= 0)
            return false;
        try
        {
            foreach (var socket in ListeningSockets.Open(new("127.0.0.1", port), backlog: 1))
                socket.Dispose();
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }
}
