using LogCluster.Core;
using LogCluster.Core.Buffers;

namespace LogCluster.Networking.Tcp;

/// <summary>
/// Receives more than its reader asks for, so that one system call brings the size field, the body, and often the next frames. It has a
/// buffer only while bytes are left in it, so an idle connection has none. Belongs to the reader of the socket.
/// </summary>
/// <param name="bufferBytes">Larger pieces go straight to their destination, because the copy would cost more than a system call.</param>
internal sealed class ReadAhead(IByteTransport transport, int bufferBytes = 16 * 1024)
{
    private ArraySegment<byte> _left;

    public bool IsEmpty => _left.Count == 0;

    public ReadOnlySpan<byte> Left => _left;

    /// <summary>Receives into the empty buffer. Returns what <see cref="IByteTransport.Receive"/> does.</summary>
    public int Fill()
    {
        Invariant.Check(IsEmpty);
        var buffer = BytePool.Rent(bufferBytes);
        var received = transport.Receive(buffer);
        if (received > 0)
            _left = new(buffer, 0, received);
        else
            BytePool.Return(buffer);
        return received;
    }

    /// <summary>Receives as <see cref="IByteTransport.Receive"/> does, but first from the bytes that were read ahead.</summary>
    public int Receive(Span<byte> destination)
    {
        if (IsEmpty)
        {
            if (destination.Length >= bufferBytes)
                return transport.Receive(destination);
            var received = Fill();
            if (received <= 0)
                return received;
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
