using System.Buffers;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Networking;

namespace LogCluster.Http;

/// <summary>
/// Charges the buffers and streams of one HTTP/2 connection to its user's share of a memory pool. Kestrel cannot wait for a buffer, and a
/// connection that is not read could never complete the messages that hold memory. So a connection that grows while the share is exhausted
/// is closed. Thread-safe. Disposing releases all charges, including those of buffers that Kestrel never returns.
/// </summary>
internal sealed class Http2Memory(Connection connection, MemoryBudget pool) : MemoryPool<byte>
{
    private readonly Lock _lock = new();
    private readonly MemoryCharge _charge = new(pool);
    private Caller? _payer;
    private State _state;

    private enum State
    {
        Open,
        Closing,
        Disposed,
    }

    public override int MaxBufferSize => Array.MaxLength;

    public override IMemoryOwner<byte> Rent(int minBufferSize = -1)
    {
        var buffer = ArrayPool<byte>.Shared.Rent(minBufferSize < 0 ? Environment.SystemPageSize : minBufferSize);
        Add(buffer.Length);
        return new Block(this, buffer);
    }

    /// <summary>Charges memory, or releases it if the amount is negative.</summary>
    public void Add(int bytes)
    {
        lock (_lock)
        {
            if (_state == State.Disposed)
                return;
            if (!ReferenceEquals(_payer, connection.Caller))
            {
                _payer = connection.Caller;
                _charge.MoveTo(_payer.Principal);
            }

            _charge.Set(_charge.Bytes + bytes);
            if (bytes <= 0 || _state == State.Closing || _charge.Budget.FreeBytes > 0)
                return;
            _state = State.Closing;
        }

        // The caller may hold a lock of Kestrel, which closing requires too.
        ThreadPool.QueueUserWorkItem(static closed => closed.Dispose(), connection, preferLocal: false);
    }

    protected override void Dispose(bool disposing)
    {
        lock (_lock)
        {
            _state = State.Disposed;
            _charge.Set(0);
        }
    }

    private sealed class Block(Http2Memory owner, byte[] buffer) : IMemoryOwner<byte>
    {
        private byte[]? _buffer = buffer;

        public Memory<byte> Memory => _buffer ?? throw new ObjectDisposedException(nameof(Block));

        public void Dispose()
        {
            if (Interlocked.Exchange(ref _buffer, null) is not { } returned)
                return;
            owner.Add(-returned.Length);
            ArrayPool<byte>.Shared.Return(returned);
        }
    }
}
