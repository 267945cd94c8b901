using System.Net;
using System.Net.Sockets;

namespace LogCluster.Networking.Tcp;

/// <summary>
/// Opens a listener's sockets. An empty host, <c>0.0.0.0</c> and <c>::</c> bind all IPv4 and IPv6 addresses, as in Java. A host name binds
/// all of its local addresses, because clients may choose any of them.
/// </summary>
public static class ListeningSockets
{
    /// <summary>
    /// The name that binds both loopback addresses, even if the hosts file lists only one. Some clients ignore that file (RFC 6761).
    /// </summary>
    private const string Localhost = "localhost";

    /// <summary>The maximum number of attempts to find a port that is free on all of a listener's addresses.</summary>
    private const int PortDrawsMax = 10;

    /// <summary>
    /// Opens one or more listening sockets on the same port, IPv4 first. The caller disposes them. Blocks during DNS lookup. Throws
    /// <see cref="SocketException"/>.
    /// </summary>
    public static IReadOnlyList<Socket> Open(PeerAddress address, int backlog) =>
        Open(
            address.Host is "" or "0.0.0.0" ? [Socket.OSSupportsIPv6 ? IPAddress.IPv6Any : IPAddress.Any]
                : IPAddress.TryParse(address.Host, out var numeric) ? [numeric]
                : address.Host == Localhost ? [IPAddress.Loopback, IPAddress.IPv6Loopback]
                : SystemResolver.LookUp(address.Host),
            address.Port,
            backlog
        );

    /// <summary>Opens listening sockets on one port for the resolved addresses of a host.</summary>
    public static IReadOnlyList<Socket> Open(IReadOnlyList<IPAddress> addresses, int port, int backlog)
    {
        for (var draws = 1; ; draws++)
        {
            var sockets = new List<Socket>();
            try
            {
                foreach (var address in addresses.OrderBy(address => address.AddressFamily))
                {
                    var endPoint = new IPEndPoint(address, sockets is [{ LocalEndPoint: IPEndPoint first }, ..] ? first.Port : port);
                    if (TryOpen(endPoint, backlog) is { } socket)
                        sockets.Add(socket);
                }

                return sockets.Count > 0 ? sockets : throw new SocketException((int)SocketError.AddressNotAvailable);
            }
            catch (SocketException e)
            {
                sockets.ForEach(socket => socket.Dispose());
                if (port != 0 || e.SocketErrorCode != SocketError.AddressAlreadyInUse || draws == PortDrawsMax)
                    throw;
            }
        }
    }

    /// <summary>Opens one listening socket. Returns null if this machine does not have the address.</summary>
    private static Socket? TryOpen(IPEndPoint endPoint, int backlog)
    {
        Socket? socket = null;
        try
        {
            socket = new Socket(endPoint.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            if (endPoint.Address.Equals(IPAddress.IPv6Any))
                socket.DualMode = true;
            // Accepted connections inherit it. As in Kafka, the operating system decides when to probe them.
            socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, optionValue: true);
            if (OperatingSystem.IsLinux() && IPAddress.IsLoopback(endPoint.Address))
                DisablePacing(socket);
            socket.Bind(endPoint);
            socket.Listen(backlog);
            return socket;
        }
        catch (SocketException e)
        {
            socket?.Dispose();
            // The last one is for a link-local address without its interface.
            if (
                e.SocketErrorCode is SocketError.AddressNotAvailable or SocketError.AddressFamilyNotSupported or SocketError.InvalidArgument
            )
                return null;
            throw;
        }
    }

    /// <summary>
    /// Selects Reno as the congestion control of a loopback listener, whose connections have no link to congest. If the system default is
    /// BBR, its pacing timers add half to the CPU time of a large fetch. A fixed send buffer would also avoid them, but limits throughput
    /// on links with high latency. Changing the algorithm after the accept does not stop the pacing.
    /// </summary>
    private static void DisablePacing(Socket listener)
    {
        const int TcpCongestion = 13;
        try
        {
            listener.SetRawSocketOption((int)SocketOptionLevel.Tcp, TcpCongestion, "reno"u8);
        }
        catch (SocketException)
        {
            // net.ipv4.tcp_allowed_congestion_control can forbid it, and the system default also works.
        }
    }
}
