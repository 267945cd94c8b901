using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Logging;
using Microsoft.Extensions.Logging;

namespace LogCluster.Server.Containers;

/// <summary>
/// Adapts a node to the LogCluster container image, which sets LOGCLUSTER_CONTAINER. It recognizes clients on the host, and provides a
/// health check.
/// </summary>
internal static partial class Container
{
    /// <summary>
    /// The path of the readiness socket in /dev/shm, which is writable even with a read-only root. The name includes the mount namespace,
    /// because containers may share /dev/shm.
    /// </summary>
    public static string ReadinessPath => $"/dev/shm/logcluster-{new FileInfo("/proc/self/ns/mnt").LinkTarget}.sock";

    /// <summary>The host's IP addresses as seen from the Docker Desktop and Podman virtual machines.</summary>
    private static readonly string[] DesktopHosts = ["192.168.65.1", "192.168.127.1"];

    private static bool IsInside => Environment.GetEnvironmentVariable("LOGCLUSTER_CONTAINER") == "true";

    /// <summary>
    /// Sets <see cref="NodeConfig.PortForwarders"/> in a container, to recognize clients on the host. Skipped in Kubernetes, where the
    /// gateway also forwards traffic from other pods.
    /// </summary>
    public static NodeConfig Adapt(NodeConfig config, ILoggerFactory logging)
    {
        if (!IsInside || Environment.GetEnvironmentVariable("KUBERNETES_SERVICE_HOST") is not null)
            return config;
        if (!config.IsGiven("advertised.listeners"))
            LogAddressesAssumed(LoggerOf(logging));
        return config with { PortForwarders = [.. DesktopHosts, .. Forwarders().Select(address => address.ToString())] };
    }

    private static List<IPAddress> Forwarders()
    {
        try
        {
            return [.. NetworkInterface.GetAllNetworkInterfaces().SelectMany(ForwardersOf)];
        }
        catch (Exception e) when (e is NetworkInformationException or IOException or UnauthorizedAccessException)
        {
            // A sandbox may refuse netlink sockets, or hide /sys. Clients of the host then need advertised.listeners.
            return [];
        }
    }

    /// <summary>
    /// Opens the socket for the health check. Null outside a container, and where the socket is not allowed: the node then runs without it.
    /// </summary>
    public static ReadinessSocket? ServeReadiness(Func<IReadOnlyList<string>> reasonsNotReady, ILoggerFactory logging)
    {
        try
        {
            return IsInside ? new ReadinessSocket(ReadinessPath, reasonsNotReady) : null;
        }
        catch (Exception e) when (e is SocketException or IOException or UnauthorizedAccessException)
        {
            LogHealthCheckUnavailable(LoggerOf(logging), Path.GetDirectoryName(ReadinessPath)!, e.Message);
            return null;
        }
    }

    /// <summary>
    /// Returns the source addresses of connections forwarded from the host. Rootless podman forwards from the container's own address;
    /// Docker and rootful podman from the gateway of their bridge.
    /// </summary>
    private static IEnumerable<IPAddress> ForwardersOf(NetworkInterface device)
    {
        var properties = device.GetIPProperties();
        var own = properties.UnicastAddresses.Select(unicast => unicast.Address).Where(address => !IPAddress.IsLoopback(address));
        return IsPaired(device) ? own.Concat(properties.GatewayAddresses.Select(gateway => gateway.Address)) : own;
    }

    /// <summary>
    /// Returns whether a network interface is one end of a veth pair. This excludes host networking, where the gateway is another machine.
    /// </summary>
    private static bool IsPaired(NetworkInterface device)
    {
        var folder = $"/sys/class/net/{device.Name}";
        return File.Exists($"{folder}/iflink") && File.ReadAllText($"{folder}/iflink") != File.ReadAllText($"{folder}/ifindex");
    }

    private static ILogger LoggerOf(ILoggerFactory logging) => logging.CreateLogger(LogLevels.NameOf(LogArea.Node));

    [LoggerMessage(
        EventId = EventIds.AddressesAssumed,
        Level = LogLevel.Information,
        Message = "If clients connect through another host port, or from other machines, set LOGCLUSTER_ADVERTISED_LISTENERS, such as "
            + "PLAINTEXT://HOST:PORT"
    )]
    private static partial void LogAddressesAssumed(ILogger logger);

    [LoggerMessage(
        EventId = EventIds.HealthCheckUnavailable,
        Level = LogLevel.Warning,
        Message = "The health check of this container will fail, because the node cannot create a socket in {Directory}: {Reason}"
    )]
    private static partial void LogHealthCheckUnavailable(ILogger logger, string directory, string reason);
}
