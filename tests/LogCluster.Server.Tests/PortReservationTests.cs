using System.Net;
using System.Net.Sockets;

namespace LogCluster.Server.Tests;

/// <summary>Several test processes run at once, and must not assign the same port to their nodes.</summary>
public sealed class PortReservationTests
{
    [Fact]
    public void A_port_is_reserved_in_the_kernel_and_remains_available_to_its_node()
    {
        var first = Ports.Free(1);
        foreach (var port in new[] { first, first + 1 })
        {
            Assert.Throws<SocketException>(() => new UdpClient(new IPEndPoint(IPAddress.Loopback, port)));
            using var node = new TcpListener(IPAddress.Loopback, port);
            node.Start();
        }
    }
}
