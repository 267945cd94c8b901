using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.QueueService.Stores;
using Microsoft.Win32.SafeHandles;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// A large output buffer that can move to disk while it is being sent. A partly sent delivery cannot be requeued, so a busy worker would
/// otherwise hold its memory until the node disconnects it. Owns the frames. Thread-safe.
/// </summary>
internal sealed class SpillableOutput(WireWriter frames, ClientSession session) : IByteRegion
{
    /// <summary>The size of one spill entry.</summary>
    private const int EntryBytes = 64 << 10;

    /// <summary>The memory that stays charged after a spill: an estimate of the sender's copy buffer.</summary>
    private const int SpilledMemoryBytes = 256 << 10;

    private readonly Lock _lock = new();
    private readonly Spill _spill = new(session.Node, session.Connection.Caller.Principal);
    private volatile bool _isInMemory = true;
    private bool _hasTriedToSpill;

    public int Length { get; } = frames.MemoryBytes;

    /// <summary>When the buffer was queued for sending, on the monotonic clock.</summary>
    public long QueuedMs { get; } = session.Node.MonotonicMs;

    public int MemoryBytes => _isInMemory ? Length : SpilledMemoryBytes;

    /// <summary>Spills the buffer to disk. Only the first call has an effect. If the disk is full, the buffer stays in memory.</summary>
    public void SpillOnce()
    {
        lock (_lock)
        {
            if (_hasTriedToSpill || !_isInMemory)
                return;
            _hasTriedToSpill = true;
            using var buffer = new PooledBuffer(EntryBytes);
            for (var start = 0; start < Length; start += EntryBytes)
            {
                var entry = buffer.Span[..Math.Min(EntryBytes, Length - start)];
                frames.CopyTo(start, entry);
                if (_spill.TryAppend(start / EntryBytes, default, entry))
                    continue;
                _spill.DeleteAll();
                return;
            }

            ReleaseFrames();
        }
    }

    /// <summary>Copies bytes for the socket. An <see cref="IOException"/> closes the connection, which requeues its messages.</summary>
    public void CopyTo(int offset, Span<byte> destination)
    {
        lock (_lock)
        {
            if (_isInMemory)
            {
                frames.CopyTo(offset, destination);
                return;
            }

            while (!destination.IsEmpty)
            {
                var entry = ReadEntry(offset / EntryBytes);
                var source = entry.Span[(offset % EntryBytes)..];
                var count = Math.Min(source.Length, destination.Length);
                source[..count].CopyTo(destination);
                BodyPool.Release(entry);
                offset += count;
                destination = destination[count..];
            }
        }
    }

    public SafeFileHandle? LendFile(out long position)
    {
        position = 0;
        return null;
    }

    public void ReturnFile() { }

    public void Dispose()
    {
        lock (_lock)
        {
            ReleaseFrames();
            _spill.DeleteAll();
        }
    }

    private ReadOnlyMemory<byte> ReadEntry(int index) => _spill.Read(index) ?? throw new IOException("A spilled delivery is corrupt.");

    private void ReleaseFrames()
    {
        if (_isInMemory)
            frames.Dispose();
        _isInMemory = false;
    }
}
