using LogCluster.Networking;
using LogCluster.Node.Settings;

namespace LogCluster.Node.Clients;

/// <summary>Selects the host by which a client of any protocol reaches this node.</summary>
public static class AdvertisedHost
{
    /// <summary>
    /// Returns the host of the connection's listener in <c>advertised.listeners</c>. Without one, a TLS client gets the name in the
    /// certificate, and any other client the address that it connected to, which also works through port forwarding.
    /// </summary>
    public static string For(Connection connection, NodeSettings settings)
    {
        if (settings.ProtocolOf(connection.Listener).HasTls)
            return settings.CertifiedHostOf(connection.Listener, connection.Local);
        if (settings.Advertised.FirstOrDefault(spec => spec.Name == connection.Listener)?.Address.Host is { Length: > 0 } host)
            return host;
        return IsForwarded(connection, settings) ? "127.0.0.1" : connection.Local.Host;
    }

    /// <summary>
    /// Returns whether a client connected through a container's published port. Such a client runs on the host, which may have no route to
    /// the container's address.
    /// </summary>
    private static bool IsForwarded(Connection connection, NodeSettings settings) =>
        settings.PortForwarders.Contains(connection.Remote.Host, StringComparer.Ordinal)
        && settings.Listeners.Any(spec => spec.Name == connection.Listener && !spec.NamesHost);
}
