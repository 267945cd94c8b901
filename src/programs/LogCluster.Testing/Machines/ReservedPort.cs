using System.Threading.Channels;
using LogCluster.Networking;

namespace LogCluster.Testing.Machines;

/// <summary>
/// Reserves a port for the lifetime of a test cluster, so that no other test can bind it while the node is down. Connections that arrive
/// while the node is down are closed immediately. Thread-safe.
/// </summary>
internal sealed class ReservedPort : IDisposable
{
    private readonly IFrameListener _socket;
    private volatile Listener? _listener;

    public ReservedPort(INetwork network, string host = "127.0.0.1", int port = 0)
    {
        _socket = network.Listen(new PeerAddress(host, port));
        _ = AcceptAsync();
    }

    public PeerAddress Address => _socket.Address;

    public bool IsListening => _listener is { IsOpen: true };

    /// <summary>Returns a listener that receives this port's connections.</summary>
    /// <param name="adopt">Transfers ownership of a new connection to the node before the node accepts it.</param>
    public IFrameListener Listen(Func<IFrameChannel, IFrameChannel> adopt) => _listener = new Listener(Address, adopt);

    private async Task AcceptAsync()
    {
        while (await _socket.AcceptAsync() is { } channel)
        {
            if (_listener is { } listener)
                listener.Offer(channel);
            else
                channel.Dispose();
        }
    }

    public void Dispose() => _socket.Dispose();

    private sealed class Listener(PeerAddress address, Func<IFrameChannel, IFrameChannel> adopt) : IFrameListener
    {
        private const int Backlog = 4096;

        private readonly Channel<IFrameChannel> _waiting = Channel.CreateBounded<IFrameChannel>(Backlog);

        public PeerAddress Address => address;

        public bool IsOpen => !_waiting.Reader.Completion.IsCompleted;

        public void Offer(IFrameChannel channel)
        {
            var adopted = adopt(channel);
            if (!_waiting.Writer.TryWrite(adopted))
                adopted.Dispose();
        }

        public async ValueTask<IFrameChannel?> AcceptAsync()
        {
            try
            {
                return await _waiting.Reader.ReadAsync();
            }
            catch (ChannelClosedException)
            {
                return null;
            }
        }

        public void Dispose()
        {
            _waiting.Writer.TryComplete();
            while (_waiting.Reader.TryRead(out var channel))
                channel.Dispose();
        }
    }
}
