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

    private const int RecentPortsMax = 1_000;

    /// <summary>The ports that were given out last. Their nodes may not listen yet, or may be restarting.</summary>
    private static readonly Queue<int> Recent = new();

    /// <summary>A port that is not in use.</summary>
    /// <param name="offsets">For a program that derives more ports from the first one: these are free, too.</param>
    public static int Free(params IEnumerable<int> offsets)
    {
        lock (Recent)
        {
            while (true)
            {
                var first = Random.Shared.Next(PortMin, PortMax);
                var ports = offsets.Select(offset => first + offset).Append(first).ToList();
                if (ports.Exists(port => port > PortMax || Recent.Contains(port)) || !ports.TrueForAll(IsFree))
                    continue;
                ports.ForEach(Recent.Enqueue);
                while (Recent.Count > RecentPortsMax)
                    Recent.Dequeue();
                return first;
            }
        }
    }

    private static bool IsFree(int port)
    {
        try
        {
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
