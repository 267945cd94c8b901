using System.Net.Sockets;
using Microsoft.Win32.SafeHandles;

namespace LogCluster.Networking.Tcp;

/// <summary>A socket that an <see cref="EventLoop"/> watches: the transport of plain connections.</summary>
internal sealed class PolledSocket : IFileTransport
{
    private const int NotReady = IByteTransport.NotReady;

    private const int NoSignalFlag = 0x4000;
    private const int MoreFlag = 0x8000;

    private readonly Socket _socket;
    private readonly SafeSocketHandle _handle;
    private readonly SocketPoller _poller;
    private readonly uint _key;
    private readonly Readiness _readable = new();

    /// <summary>
    /// Whether the last receive filled its buffer, so unread bytes may remain. The kernel signals only newly arrived bytes.
    /// </summary>
    private bool _mayHaveMore;

    /// <summary>
    /// Takes ownership of a connected or connecting socket. Avoid .NET asynchronous calls on the socket, or each event will also wake a
    /// runtime thread.
    /// </summary>
    public PolledSocket(Socket socket, SocketPoller poller)
    {
        socket.Blocking = false;
        (_socket, _handle, _poller) = (socket, socket.SafeHandle, poller);
        _key = poller.Add((int)_handle.DangerousGetHandle(), _readable, Writable);
    }

    public Readiness Writable { get; } = new();

    /// <summary>Whether the peer has closed or reset the connection, even if unread bytes remain.</summary>
    public bool HasPeerClosed => _readable.IsSignalledForever;

    public int UnreadBytes => _socket.Available;

    public void EndSending() => _socket.Shutdown(SocketShutdown.Send);

    public int Receive(Span<byte> destination)
    {
        var count = CountOf(LinuxCalls.Receive(_handle, destination, destination.Length, 0), _readable);
        _mayHaveMore = count == destination.Length;
        return count;
    }

    public ValueTask WaitToReceiveAsync()
    {
        if (_mayHaveMore)
            _readable.Signal();
        return _readable.WaitAsync();
    }

    public ValueTask<int> SendAsync(ReadOnlyMemory<byte> bytes, bool hasMore)
    {
        var sent = CountOf(LinuxCalls.Send(_handle, bytes.Span, bytes.Length, NoSignalFlag | (hasMore ? MoreFlag : 0)), Writable);
        return sent == NotReady ? WaitToSendAsync() : new(sent);
    }

    public ValueTask<int> SendAsync(SafeFileHandle file, long position, int length)
    {
        var sent = CountOf(LinuxCalls.SendFile(_handle, file, ref position, length), Writable);
        if (sent == 0)
            throw new EndOfStreamException("A file ends before the bytes that a response has announced.");
        return sent == NotReady ? WaitToSendAsync() : new(sent);
    }

    private async ValueTask<int> WaitToSendAsync()
    {
        await Writable.WaitAsync();
        return 0;
    }

    private static int CountOf(nint result, Readiness readiness)
    {
        if (result >= 0)
            return (int)result;
        if (LinuxCalls.WasInterrupted)
            readiness.Signal();
        else if (!LinuxCalls.WouldBlock)
            throw new IOException($"The connection broke: {LinuxCalls.Error}");
        return NotReady;
    }

    public void Dispose()
    {
        _poller.Remove(_key);
        _socket.Dispose();
        _readable.SignalForever();
        Writable.SignalForever();
    }
}
