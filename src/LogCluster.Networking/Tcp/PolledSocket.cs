using System.Net.Sockets;
using Microsoft.Win32.SafeHandles;

namespace LogCluster.Networking.Tcp;

/// <summary>
/// A socket that an <see cref="EventLoop"/> watches. No call waits for the peer: it returns <see cref="NotReady"/>, and the caller awaits
/// <see cref="WaitToReceiveAsync"/> or <see cref="Writable"/>. Calls throw <see cref="IOException"/>, and after the disposal
/// <see cref="ObjectDisposedException"/>. One reader and one writer at a time; any thread may dispose it.
/// </summary>
internal sealed class PolledSocket : IDisposable
{
    public const int NotReady = -1;

    private const int NoSignalFlag = 0x4000;
    private const int MoreFlag = 0x8000;

    private readonly Socket _socket;
    private readonly SafeSocketHandle _handle;
    private readonly SocketPoller _poller;
    private readonly uint _key;
    private readonly Readiness _readable = new();

    /// <summary>The last receive filled its destination. The system reports only new bytes, not those that did not fit.</summary>
    private bool _mayHaveMore;

    /// <summary>
    /// Takes over a socket that is connected or connecting. After an asynchronous call on it, each of its events would also wake a thread
    /// of the runtime.
    /// </summary>
    public PolledSocket(Socket socket, SocketPoller poller)
    {
        socket.Blocking = false;
        (_socket, _handle, _poller) = (socket, socket.SafeHandle, poller);
        _key = poller.Add((int)_handle.DangerousGetHandle(), _readable, Writable);
    }

    public Readiness Writable { get; } = new();

    /// <summary>True when the peer has closed or reset the connection, also while bytes of it are unread.</summary>
    public bool HasPeerClosed => _readable.IsSignalledForever;

    /// <summary>Returns the number of bytes; 0 when the peer has closed the connection.</summary>
    public int Receive(Span<byte> destination)
    {
        var count = CountOf(LinuxCalls.Receive(_handle, destination, destination.Length, 0), _readable);
        _mayHaveMore = count == destination.Length;
        return count;
    }

    /// <summary>Completes when another <see cref="Receive"/> is worthwhile, whatever the last one returned.</summary>
    public ValueTask WaitToReceiveAsync()
    {
        if (_mayHaveMore)
            _readable.Signal();
        return _readable.WaitAsync();
    }

    /// <param name="hasMore">Another call follows at once, whose bytes may share a packet with these.</param>
    public int Send(ReadOnlySpan<byte> bytes, bool hasMore) =>
        CountOf(LinuxCalls.Send(_handle, bytes, bytes.Length, NoSignalFlag | (hasMore ? MoreFlag : 0)), Writable);

    /// <summary>Returns the number of bytes; 0 at the end of the file.</summary>
    public int Send(SafeFileHandle file, long position, int length) =>
        CountOf(LinuxCalls.SendFile(_handle, file, ref position, length), Writable);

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
