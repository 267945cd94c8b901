using System.Globalization;
using System.Net.Sockets;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking.Tcp;
using LogCluster.Node.Settings;

namespace LogCluster.Server.Development;

/// <summary>Adds the listeners of all modules to <c>logcluster dev</c>, unless the user configures them or a port is in use.</summary>
internal static class DevPorts
{
    public static DevLayout AddTo(DevLayout layout, IReadOnlyList<ListenerKind> kinds, NodeConfig config, TextWriter warnings)
    {
        var hasPlaintext = config.List("listeners").Any(listener => listener.StartsWith("PLAINTEXT:", StringComparison.Ordinal));
        var listeners = new List<DevListener>();
        foreach (var kind in kinds.Where(kind => !config.IsGiven(kind.Key) && (kind.IsHttp || hasPlaintext)))
        {
            if (kind.IsForClusters && layout.NodeCount == 1)
                continue;
            var ids = kind.Requires is null ? layout.Ids : listeners.Find(other => other.Kind == kind.Requires)?.Ids ?? [];
            var listener = new DevListener(kind, FirstPortOf(kind, layout), Ids: []);
            listeners.Add(listener with { Ids = WithFreePort(ids, listener.PortOf, kind.Purpose, warnings) });
        }

        var given = kinds.Select(kind => kind.Key).Where(config.IsGiven);
        return layout with { Listeners = listeners, GivenListeners = [.. given.Select(key => (key, config.Text(key)))] };
    }

    private static int FirstPortOf(ListenerKind kind, DevLayout layout) =>
        kind.PortVariable is { } name
        && ushort.TryParse(Environment.GetEnvironmentVariable(name), CultureInfo.InvariantCulture, out var port)
            ? port
            : kind.DefaultPort + layout.Port - DevLayout.DefaultPort;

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
