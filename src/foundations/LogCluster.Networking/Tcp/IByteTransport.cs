using Microsoft.Win32.SafeHandles;

namespace LogCluster.Networking.Tcp;

/// <summary>
/// The byte stream that carries one connection's frames. Calls throw <see cref="IOException"/>, and after the disposal
/// <see cref="ObjectDisposedException"/>. One reader and one writer at a time; any thread may dispose it.
/// </summary>
internal interface IByteTransport : IDisposable
{
    const int NotReady = -1;

    /// <summary>
    /// Receives what has arrived, and never waits. Returns the number of bytes, <see cref="NotReady"/>, or 0 when the peer has closed the
    /// connection.
    /// </summary>
    int Receive(Span<byte> destination);

    /// <summary>Waits until <see cref="Receive"/> may make progress, regardless of its previous result. Never fails.</summary>
    ValueTask WaitToReceiveAsync();

    /// <summary>Sends bytes, and returns how many were sent. The count may be zero after a wait.</summary>
    /// <param name="hasMore">Another call follows at once, whose bytes may share a packet with these.</param>
    ValueTask<int> SendAsync(ReadOnlyMemory<byte> bytes, bool hasMore);
}

/// <summary>A transport directly on a socket.</summary>
internal interface ISocketTransport : IByteTransport
{
    /// <inheritdoc cref="IFrameChannel.HasPeerClosed"/>
    bool HasPeerClosed { get; }

    /// <summary>The number of bytes in the socket's receive buffer. Throws if the socket is closed.</summary>
    int UnreadBytes { get; }

    /// <summary>Shuts down the sending direction. Throws if the socket is closed.</summary>
    void EndSending();
}

/// <summary>A transport that sends from a file without a copy.</summary>
internal interface IFileTransport : ISocketTransport
{
    /// <summary>Sends a file range, and returns the number of bytes sent. The count may be zero after a wait.</summary>
    ValueTask<int> SendAsync(SafeFileHandle file, long position, int length);
}
