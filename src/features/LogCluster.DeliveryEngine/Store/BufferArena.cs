using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Store;

/// <summary>
/// Leases pooled memory for the large pages and values of a store, until the current turn ends (docs/internals/queues.md#large-messages).
/// Code within a turn therefore never releases anything. To use memory after the turn, call <see cref="BodyPool.Retain"/>. Not thread-safe.
/// </summary>
/// <param name="pool">Null allocates ordinary arrays, for a store that does not work in turns.</param>
public sealed class BufferArena(BodyPool? pool = null)
{
    private readonly List<ReadOnlyMemory<byte>> _leases = [];
    private long _leasedBytes;

    /// <summary>The pages leased in this turn, by address. They bypass the node's cache, which would outlive their memory.</summary>
    internal Dictionary<long, object> Pages { get; } = [];

    /// <summary>
    /// The maximum bytes leased per turn. A turn that scans a whole store continues with ordinary arrays, which the garbage collector can
    /// free meanwhile.
    /// </summary>
    private static int LeasedBytesMax => Knob.Of(48 << 20);

    /// <summary>Rents uninitialized memory until the end of the turn.</summary>
    public Memory<byte> Rent(int bytes)
    {
        var memory = pool is not null && _leasedBytes < LeasedBytesMax ? pool.Rent(bytes) : new byte[bytes];
        ReleaseAtEnd(memory);
        return memory;
    }

    /// <summary>Encodes a message with a version prefix.</summary>
    public ReadOnlyMemory<byte> Encode(IMessage message)
    {
        using var writer = new WireWriter();
        VersionPrefix.Write(writer, message, version: 0);
        var encoded = Rent(writer.WrittenSpan.Length);
        writer.WrittenSpan.CopyTo(encoded.Span);
        return encoded;
    }

    /// <summary>Releases a lease at the end of the turn, because messages in this turn may still reference the memory.</summary>
    public void ReleaseAtEnd(ReadOnlyMemory<byte>? bytes)
    {
        if (bytes is not { } leased || !BodyPool.IsPooled(leased))
            return;
        _leases.Add(leased);
        _leasedBytes += leased.Length;
    }

    public void EndTurn()
    {
        _leases.ForEach(BodyPool.Release);
        _leases.Clear();
        Pages.Clear();
        _leasedBytes = 0;
    }
}
