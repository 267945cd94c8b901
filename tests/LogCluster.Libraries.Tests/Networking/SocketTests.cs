using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text;
using LogCluster.Networking.Tcp;

namespace LogCluster.Networking.Tests;

public sealed class SocketTests
{
    /// <summary>Reserved for documentation (RFC 5737), so no machine has it.</summary>
    private static readonly IPAddress Foreign = IPAddress.Parse("203.0.113.1");

    private readonly TcpNetwork _network = new(new());

    /// <summary>Containers often have no IPv6.</summary>
    private static string[] Loopbacks =>
        Socket.OSSupportsIPv6 && File.ReadAllText("/proc/net/if_inet6").Contains(" lo", StringComparison.Ordinal)
            ? ["::1", "127.0.0.1", "127.0.0.2"]
            : ["127.0.0.1", "127.0.0.2"];

    [Fact]
    public async Task A_listener_takes_each_address_of_its_name_that_the_machine_has()
    {
        var sockets = ListeningSockets.Open([Foreign, .. Loopbacks.Select(IPAddress.Parse)], port: 0, backlog: 5);
        var listener = new TcpFrameListener(SocketNetwork.AddressOf(sockets[0].LocalEndPoint), sockets, _network);
        using (listener)
            await AssertAcceptsOnLoopbacksAsync(listener);
        Assert.Null(await listener.AcceptAsync());
    }

    [Theory]
    [InlineData("")]
    [InlineData("0.0.0.0")]
    public async Task A_listener_on_any_address_takes_both_families(string host)
    {
        using var listener = _network.Listen(new(host, 0));
        await AssertAcceptsOnLoopbacksAsync(listener);
    }

    [Fact]
    public void A_listener_fails_without_an_address_of_the_machine_or_if_one_is_taken()
    {
        using var other = _network.Listen(new("127.0.0.2", 0));
        Assert.Equal(SocketError.AddressNotAvailable, ErrorOf(Foreign));
        Assert.Equal(SocketError.AddressAlreadyInUse, ErrorOf(IPAddress.Parse("127.0.0.3"), IPAddress.Parse("127.0.0.2")));

        SocketError ErrorOf(params IPAddress[] addresses) =>
            Assert.Throws<SocketException>(() => ListeningSockets.Open(addresses, other.Address.Port, backlog: 5)).SocketErrorCode;
    }

    /// <summary>.NET alone would add all interfaces, and a listener on the name would be open on each.</summary>
    [Fact]
    public async Task The_name_of_the_machine_has_only_the_addresses_that_the_system_gives_it()
    {
        var name = Dns.GetHostName();
        using var getent = Process.Start(
            new ProcessStartInfo("getent", ["ahosts", name]) { UseShellExecute = false, RedirectStandardOutput = true }
        )!;
        var lines = (await getent.StandardOutput.ReadToEndAsync()).Split('\n', StringSplitOptions.RemoveEmptyEntries);
        Assert.Equal(
            lines.Select(line => line.Split(' ')[0]).ToHashSet(),
            (await _network.AddressesOfAsync(name, CancellationToken.None)).ToHashSet()
        );
    }

    [Fact]
    public async Task Both_ends_of_a_connection_have_keepalive()
    {
        using var listener = ListeningSockets.Open(new PeerAddress("127.0.0.1", 0), backlog: 5).Single();
        using var outgoing = await OutgoingSockets.ConnectAsync((IPEndPoint)listener.LocalEndPoint!, CancellationToken.None);
        using var accepted = await listener.AcceptAsync();
        Assert.All([outgoing, accepted], socket =>
            Assert.Equal(1, socket.GetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive))
        );
        Assert.Equal(30, outgoing.GetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime));
    }

    [Theory]
    [InlineData("127.0.0.1", true)]
    [InlineData("0.0.0.0", false)]
    public async Task Only_a_loopback_listener_overrides_the_congestion_control(string host, bool isOverridden)
    {
        const int TcpCongestion = 13;
        using var listener = ListeningSockets.Open(new PeerAddress(host, 0), backlog: 5).Single();
        var address = new IPEndPoint(IPAddress.Loopback, ((IPEndPoint)listener.LocalEndPoint!).Port);
        using var outgoing = await OutgoingSockets.ConnectAsync(address, CancellationToken.None);
        using var accepted = await listener.AcceptAsync();
        Assert.Equal(isOverridden ? "reno" : AlgorithmOf(outgoing), AlgorithmOf(accepted));

        static string AlgorithmOf(Socket socket)
        {
            var name = new byte[16];
            socket.GetRawSocketOption((int)SocketOptionLevel.Tcp, TcpCongestion, name);
            return Encoding.ASCII.GetString(name).TrimEnd('\0');
        }
    }

    private async Task AssertAcceptsOnLoopbacksAsync(IFrameListener listener)
    {
        foreach (var address in Loopbacks.Concat(Loopbacks).Select(host => listener.Address with { Host = host }))
        {
            using var outgoing = await _network.ConnectAsync(address, CancellationToken.None);
            using var accepted = await listener.AcceptAsync();
            Assert.Equal(address, accepted!.Local);
        }
    }
}
