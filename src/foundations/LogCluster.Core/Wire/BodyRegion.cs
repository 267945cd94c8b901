using LogCluster.Core.Buffers;
using Microsoft.Win32.SafeHandles;

namespace LogCluster.Core.Wire;

/// <summary>A part of a pooled message body in a frame. It has its own lease, which its <see cref="WireWriter"/> releases.</summary>
public sealed class BodyRegion : IByteRegion
{
    internal BodyRegion(ReadOnlyMemory<byte> bytes) => Memory = BodyPool.Retain(bytes);

    public ReadOnlyMemory<byte> Memory { get; }

    public int Length => Memory.Length;

    public void CopyTo(int offset, Span<byte> destination) => Memory.Span.Slice(offset, destination.Length).CopyTo(destination);

    public SafeFileHandle? LendFile(out long position)
    {
        position = 0;
        return null;
    }

    public void ReturnFile() { }

    public void Dispose() => BodyPool.Release(Memory);
}
