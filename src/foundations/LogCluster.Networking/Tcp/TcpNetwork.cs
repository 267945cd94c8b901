using System.Net;
using System.Net.Sockets;
using LogCluster.Core.Buffers;

namespace LogCluster.Networking.Tcp;

/// <summary>The network of a node on Linux: TCP sockets on an <see cref="EventLoop"/>.</summary>
public sealed class TcpNetwork(TcpNetworkOptions options) : SocketNetwork(options), INetwork
{
    private Lazy<EventLoop> Loop { get; init; } = EventLoop.DataPlane;

    public override INetwork WithReceiveBudget(MemoryBudget budget) =>
        new TcpNetwork(Options with { ReceiveBudget = budget }) { Loop = Loop };

    public INetwork ForControllers() => new TcpNetwork(Options) { Loop = EventLoop.ControlPlane };

    public SynchronizationContext LoopContext => Loop.Value;

    public Task RunOnLoopAsync(Func<Task> work) => Loop.Value.RunAsync(work);

    public Task GiveWayAsync() => EventLoop.YieldAfterSlowCallbackAsync();

    public Task<T> OffloadAsync<T>(Func<T> step) => EventLoop.Bulk.Value.OffloadAsync(step);

    public Task<T> RunBlockingAsync<T>(Func<T> step) => Task.Run(step);

    public bool CanWatch => true;

    public IDisposable Watch(int descriptor, Action signalled) => new EventWatch(Loop.Value, descriptor, signalled);

    public override IFrameListener Listen(PeerAddress address)
    {
        // Starts the loop while there are still free file descriptors.
        _ = Loop.Value;
        return base.Listen(address);
    }

    private protected override ISocketTransport TransportOf(Socket connected) => new PolledSocket(connected, Loop.Value.Poller);

    private protected override async Task<IFrameChannel> ConnectAsync(IPEndPoint endPoint, CancellationToken cancellation)
    {
        cancellation.ThrowIfCancellationRequested();
        var socket = OutgoingSockets.Create(endPoint);
        socket.Blocking = false;
        PolledSocket? polled = null;
        try
        {
            BeginConnect(socket, endPoint);
            polled = new PolledSocket(socket, Loop.Value.Poller);
            await using (cancellation.Register(polled.Writable.Signal))
                await polled.Writable.WaitAsync();
            cancellation.ThrowIfCancellationRequested();
            if (socket.GetSocketOption(SocketOptionLevel.Socket, SocketOptionName.Error) is int error and not 0)
                throw new SocketException(error);
            return ChannelOf(socket, polled, endPoint, Options.ForResponses());
        }
        catch
        {
            ((IDisposable?)polled ?? socket).Dispose();
            throw;
        }
    }

    private static void BeginConnect(Socket socket, IPEndPoint endPoint)
    {
        try
        {
            socket.Connect(endPoint);
        }
        catch (SocketException e) when (e.SocketErrorCode is SocketError.WouldBlock or SocketError.InProgress)
        {
            // The socket becomes writable when the attempt has ended.
        }
    }
}
