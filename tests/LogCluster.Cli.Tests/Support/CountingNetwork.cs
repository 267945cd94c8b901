using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;

namespace LogCluster.Cli.Tests.Support;

/// <summary>The real network of a client, which counts the requests. Thread-safe.</summary>
internal sealed class CountingNetwork : INetwork
{
    private readonly TcpNetwork _real = new(new TcpNetworkOptions { FrameBytesMax = 100 << 20 });
    private int _requestCount;

    public int RequestCount => Volatile.Read(ref _requestCount);

    public INetwork WithReceiveBudget(MemoryBudget budget) => throw new NotSupportedException();

    public IFrameListener Listen(PeerAddress address) => throw new NotSupportedException();

    public async ValueTask<IFrameChannel> ConnectAsync(PeerAddress peer, CancellationToken cancellation) =>
        new Channel(this, await _real.ConnectAsync(peer, cancellation));

    private sealed class Channel(CountingNetwork network, IFrameChannel real) : IFrameChannel
    {
        public PeerAddress Local => real.Local;
        public PeerAddress Remote => real.Remote;
        public IncomingFrame Incoming => real.Incoming;
        public long SentBytes => real.SentBytes;
        public bool HasPeerClosed => real.HasPeerClosed;

        public ValueTask<PooledBuffer?> ReceiveAsync() => real.ReceiveAsync();

        public void Dispose() => real.Dispose();

        public void UseFraming(Framing framing) => real.UseFraming(framing);

        public void UseReceiveBudget(MemoryBudget budget) => real.UseReceiveBudget(budget);

        public ValueTask SendAsync(WireWriter frame, bool hasMore = false)
        {
            Interlocked.Increment(ref network._requestCount);
            return real.SendAsync(frame, hasMore);
        }
    }
}
