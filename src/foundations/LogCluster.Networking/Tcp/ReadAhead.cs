using LogCluster.Core;
using LogCluster.Core.Buffers;

namespace LogCluster.Networking.Tcp;

/// <summary>
/// Buffers socket reads, so that one system call can receive a size field, a body and often further frames. The buffer is released when
/// empty, so idle connections hold none. Only the socket's reader may use it.
/// </summary>
/// <param name="bufferBytes">The buffer size. Larger reads bypass the buffer, because copying would cost more than a system call.</param>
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
