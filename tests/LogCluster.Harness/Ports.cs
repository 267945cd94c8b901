using System.Net;
using System.Net.Sockets;

namespace LogCluster.Harness;

/// <summary>Finds ports on loopback for the nodes of tests. Thread-safe.</summary>
public static class Ports
{
    // Below the range for outgoing connections. Otherwise a client that reconnects while its node is down could get the node's own port,
    // connect to itself, and keep the node from listening.
    private const int PortMin = 10_000;
    private const int PortMax = 31_000;

    private const int ReservationsMax = 1_000;

    /// <summary>
    /// The most recently assigned ports. Their nodes may not listen yet, or may be restarting. Each reservation is a UDP socket on the same
    /// port number, which excludes other test processes, but not the node's TCP listener.
    /// </summary>
    private static readonly Queue<UdpClient> Reservations = new();

    /// <summary>Reserves a port that is not in use.</summary>
    /// <param name="offsets">For a program that derives more ports from the first one: these are reserved, too.</param>
    public static int Free(params IEnumerable<int> offsets)
    {
        lock (Reservations)
        {
            while (true)
            {
                var first = Random.Shared.Next(PortMin, PortMax);
                if (offsets.Append(0).Distinct().All(offset => first + offset <= PortMax && TryReserve(first + offset)))
                    return first;
            }
        }
    }

    private static bool TryReserve(int port)
    {
        try
        {
            Reservations.Enqueue(new UdpClient(new IPEndPoint(IPAddress.Loopback, port)));
            if (Reservations.Count > ReservationsMax)
                Reservations.Dequeue().Dispose();
            using var probe = new TcpListener(IPAddress.Loopback, port);
            probe.Start();
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }
}
