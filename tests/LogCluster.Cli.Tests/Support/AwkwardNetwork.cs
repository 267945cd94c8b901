using System.Net.Sockets;
using LogCluster.Core.Buffers;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;

namespace LogCluster.Cli.Tests.Support;

/// <summary>The real network of a client whose name server is slow, and whose firewall turns refusals into timeouts. Thread-safe.</summary>
internal sealed class AwkwardNetwork(TimeSpan lookUpTime) : INetwork
{
    private readonly PortableNetwork _real = new(new());
    private readonly HostNames _names = new(
        async _ =>
        {
            await Task.Delay(lookUpTime);
            return ["127.0.0.1"];
        },
        TimeProvider.System
    );

    public INetwork WithReceiveBudget(MemoryBudget budget) => throw new NotSupportedException();

    public IFrameListener Listen(PeerAddress address) => throw new NotSupportedException();

    public Task<IReadOnlyList<string>> AddressesOfAsync(string host, CancellationToken cancellation) =>
        _names.AddressesOfAsync(host, cancellation);

    public async ValueTask<IFrameChannel> ConnectAsync(PeerAddress peer, CancellationToken cancellation)
    {
        try
        {
            return await _names.ConnectAsync(
                peer.Host,
                (host, lost) => _real.ConnectAsync(new(host, peer.Port), lost).AsTask(),
                cancellation
            );
        }
        catch (Exception e) when (e is IOException or SocketException)
        {
            throw ConnectFailures.Of(peer, new SocketException((int)SocketError.TimedOut));
        }
    }
}
