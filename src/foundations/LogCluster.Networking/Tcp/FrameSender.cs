using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;

namespace LogCluster.Networking.Tcp;

/// <summary>
/// Sends the memory and the file regions of frames in order, one frame at a time. Small parts and small frames leave together, so that the
/// receiver wakes up once. Large regions are sent by sendfile(2), if the transport can. Unusable after a failure.
/// </summary>
internal sealed class FrameSender(IByteTransport transport)
{
    /// <summary>The maximum send buffer size: large enough to amortize system calls, and small enough to stay in the CPU cache.</summary>
    private const int ChunkBytesMax = 256 * 1024;

    /// <summary>The minimum send buffer size, which fits many produce responses.</summary>
    private const int ChunkBytesMin = 16 * 1024;

    /// <summary>
    /// The smallest region that is sent with sendfile(2). For smaller regions, two copies cost less than the setup of sendfile.
    /// </summary>
    private const int SendFileBytesMin = 32 * 1024;

    /// <summary>
    /// The buffer that coalesces small writes. It is returned after each flush, so that a slow transfer of a large region does not retain
    /// it.
    /// </summary>
    private byte[] _chunk = [];
    private int _chunkBytes;
    private int _filled;
    private int _bytesInTurn;
    private long _sentBytes;

    /// <summary>The bytes sent so far. It can be read from any thread.</summary>
    public long SentBytes => Volatile.Read(ref _sentBytes);

    private int TurnBytesLeft => EventLoop.BytesPerTurnMax - _bytesInTurn;

    /// <summary>Sends one frame, including its regions.</summary>
    /// <param name="hasMore">Whether another frame follows, so that the last bytes may be buffered and sent with it.</param>
    public ValueTask SendAsync(WireWriter frame, bool hasMore) =>
        frame.TotalLength == frame.Position && _filled == 0 && !hasMore
            ? SendMemoryAsync(frame.WrittenMemory, hasMore)
            : GatherAsync(frame, hasMore);

    private async ValueTask GatherAsync(WireWriter frame, bool hasMore)
    {
        _chunkBytes = (int)Math.Clamp(frame.TotalLength, ChunkBytesMin, ChunkBytesMax);
        var taken = 0;
        for (var (i, regions) = (0, frame.Regions); i < regions.Count; i++)
        {
            var (at, region) = regions[i];
            await AddAsync(frame.WrittenMemory[taken..at]);
            taken = at;
            if (region is BodyRegion body && transport is IFileTransport)
            {
                await FlushAsync(hasMore: true);
                await SendMemoryAsync(body.Memory, hasMore: at < frame.Position);
            }
            else
            {
                await AddAsync(region);
            }
        }

        await AddAsync(frame.WrittenMemory[taken..]);
        if (!hasMore)
            await FlushAsync();
    }

    private async ValueTask AddAsync(ReadOnlyMemory<byte> memory)
    {
        while (memory.Length > 0)
        {
            var count = Math.Min(memory.Length, Room.Length);
            memory.Span[..count].CopyTo(Room);
            memory = memory[count..];
            await AdvanceAsync(count);
        }
    }

    private async ValueTask AddAsync(IByteRegion region)
    {
        if (region.Length >= SendFileBytesMin && transport is IFileTransport files && region.LendFile(out var position) is { } file)
        {
            try
            {
                await FlushAsync(hasMore: true);
                for (var end = position + region.Length; position < end; )
                {
                    if (TryBeginTurn())
                        await Task.Yield();
                    position += Count(await files.SendAsync(file, position, (int)Math.Min(end - position, TurnBytesLeft)));
                }
            }
            catch (EndOfStreamException)
            {
                // A failed read tells the region's owner that its file is too short.
                region.CopyTo(region.Length - 1, new byte[1]);
                throw;
            }
            finally
            {
                region.ReturnFile();
            }

            return;
        }

        for (var offset = 0; offset < region.Length; )
        {
            var count = Math.Min(region.Length - offset, Room.Length);
            region.CopyTo(offset, Room[..count]);
            offset += count;
            await AdvanceAsync(count);
        }
    }

    /// <summary>The free space in the send buffer, which is rented on demand. Never empty.</summary>
    private Span<byte> Room => (_chunk.Length > 0 ? _chunk : _chunk = BytePool.Rent(_chunkBytes)).AsSpan(_filled);

    private ValueTask AdvanceAsync(int count) => (_filled += count) == _chunk.Length ? FlushAsync() : default;

    private async ValueTask FlushAsync(bool hasMore = false)
    {
        if (_filled == 0)
            return;
        await SendMemoryAsync(_chunk.AsMemory(0, _filled), hasMore);
        BytePool.Return(_chunk);
        (_chunk, _filled) = ([], 0);
    }

    private async ValueTask SendMemoryAsync(ReadOnlyMemory<byte> memory, bool hasMore)
    {
        while (memory.Length > 0)
        {
            if (TryBeginTurn())
                await Task.Yield();
            var part = memory[..Math.Min(memory.Length, TurnBytesLeft)];
            memory = memory[Count(await transport.SendAsync(part, hasMore))..];
        }
    }

    /// <summary>
    /// Resets the per-turn byte allowance if it is exhausted, and returns whether it was. If so, the caller must yield to other
    /// connections.
    /// </summary>
    private bool TryBeginTurn()
    {
        if (TurnBytesLeft > 0)
            return false;
        _bytesInTurn = 0;
        return true;
    }

    private int Count(int sentBytes)
    {
        Volatile.Write(ref _sentBytes, _sentBytes + sentBytes);
        _bytesInTurn += sentBytes;
        return sentBytes;
    }
}
