using System.IO.Compression;

namespace LogCluster.Protocol;

/// <summary>
/// A set of offsets, stored in bitmap chunks. Ranges would be inefficient when a selector consumes every other message. A state write
/// recompresses only the changed chunks. Not thread-safe.
/// </summary>
public sealed class OffsetBitmap
{
    /// <summary>The offsets per chunk, which is part of the stored format.</summary>
    private const int ChunkOffsets = 1 << 16;
    private const int BitsLength = ChunkOffsets / 8;

    private readonly Dictionary<long, Chunk> _byFirstOffset = [];

    /// <summary>Loads the stored offsets below an end offset.</summary>
    public OffsetBitmap(List<DeclaredNotes.BitmapChunk> stored, long endOffset = long.MaxValue)
    {
        foreach (var chunk in stored.Where(chunk => chunk.FirstOffset < endOffset))
        {
            var bits = (_byFirstOffset[chunk.FirstOffset] = new()).Bits;
            using var input = new DeflateStream(new MemoryStream(chunk.Bits.ToArray()), CompressionMode.Decompress);
            input.ReadExactly(bits);
            for (var index = endOffset - chunk.FirstOffset; index < ChunkOffsets; index++)
                bits[index / 8] &= (byte)~MaskOf(index);
        }
    }

    public bool IsEmpty => _byFirstOffset.Count == 0;

    public long SizeBytes => (long)_byFirstOffset.Count * BitsLength;

    public bool Contains(long offset) =>
        _byFirstOffset.TryGetValue(FirstOf(offset), out var chunk) && (chunk.Bits[offset % ChunkOffsets / 8] & MaskOf(offset)) != 0;

    /// <summary>Returns the offset after the highest one in the set; 0 if the set is empty.</summary>
    public long FindEnd() =>
        _byFirstOffset.Max(chunk =>
            chunk.Value.Bits.AsSpan().LastIndexOfAnyExcept((byte)0) is >= 0 and var index
                ? chunk.Key + (8L * index) + byte.Log2(chunk.Value.Bits[index]) + 1
                : (long?)null
        ) ?? 0;

    public long CountWithin(long firstOffset, long endOffset)
    {
        var count = 0L;
        foreach (var (first, chunk) in _byFirstOffset)
        {
            for (var index = Math.Max(0, firstOffset - first); index < Math.Min(ChunkOffsets, endOffset - first); index++)
                count += (chunk.Bits[index / 8] & MaskOf(index)) != 0 ? 1 : 0;
        }

        return count;
    }

    public void Add(long offset)
    {
        if (!_byFirstOffset.TryGetValue(FirstOf(offset), out var chunk))
            _byFirstOffset[FirstOf(offset)] = chunk = new();
        chunk.Bits[offset % ChunkOffsets / 8] |= MaskOf(offset);
        chunk.Compressed = null;
    }

    /// <summary>Discards the chunks entirely below an offset, and returns the remaining chunks in stored form.</summary>
    public List<DeclaredNotes.BitmapChunk> StoreFrom(long offset)
    {
        var stored = new List<DeclaredNotes.BitmapChunk>();
        foreach (var (first, chunk) in _byFirstOffset)
        {
            if (chunk.Bits.AsSpan((int)Math.Clamp((offset - first) / 8, 0, BitsLength)).ContainsAnyExcept((byte)0))
                stored.Add(new() { FirstOffset = first, Bits = chunk.Compressed ??= Compress(chunk.Bits) });
            else
                _byFirstOffset.Remove(first);
        }

        return stored;
    }

    private static long FirstOf(long offset) => offset - (offset % ChunkOffsets);

    private static byte MaskOf(long offset) => (byte)(1 << (int)(offset % 8));

    private static byte[] Compress(byte[] bits)
    {
        using var bytes = new MemoryStream();
        using (var output = new DeflateStream(bytes, CompressionLevel.Fastest))
            output.Write(bits);
        return bytes.ToArray();
    }

    private sealed class Chunk
    {
        public byte[] Bits { get; } = new byte[BitsLength];

        /// <summary>The cached compressed form of the chunk; null after a change.</summary>
        public byte[]? Compressed { get; set; }
    }
}
