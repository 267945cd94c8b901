using LogCluster.Core;

namespace LogCluster.Networking.Tcp;

/// <summary>
/// Receives more than its reader asks for, so that one system call brings the size field, the body, and often the next frames. It has a
/// buffer only while bytes are left in it, so an idle connection has none. Belongs to the reader of the socket.
/// </summary>
internal sealed class ReadAhead(PolledSocket socket)
{
    /// <summary>Larger pieces go straight to their destination, because the copy would cost more than a system call.</summary>
    private const int BufferBytes = 16 * 1024;

    private ArraySegment<byte> _left;

    public bool IsEmpty => _left.Count == 0;

    /// <summary>As <see cref="PolledSocket.Receive"/>.</summary>
    public int Receive(Span<byte> destination)
    {
        if (IsEmpty)
        {
            if (destination.Length >= BufferBytes)
                return socket.Receive(destination);
            var buffer = BytePool.Rent(BufferBytes);
            var received = socket.Receive(buffer);
            if (received <= 0)
            {
                BytePool.Return(buffer);
                return received;
            }

            _left = new(buffer, 0, received);
        }

        var count = Math.Min(_left.Count, destination.Length);
        _left.AsSpan(0, count).CopyTo(destination);
        _left = _left[count..];
        if (IsEmpty)
        {
            BytePool.Return(_left.Array!);
            _left = default;
        }

        return count;
    }
}
