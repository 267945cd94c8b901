using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace LogCluster.Records;

/// <summary>
/// Counts the keys or values in a batch whose five-byte schema id prefix matches the first record's. If all match, schema validation checks
/// only one record and avoids decompressing the batch again.
/// </summary>
internal struct SharedStart
{
    private const int PrefixBytes = 5;

    private long _first;

    public int Count { get; private set; }

    /// <summary>Compares the start of a key or value with the first in the batch, and counts a match.</summary>
    /// <param name="length">Negative for null, which matches only null.</param>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public void Add(ReadOnlySpan<byte> body, int at, int length)
    {
        if ((uint)length < PrefixBytes)
            return;
        var prefix = length < 0 ? -1 : ((long)body[at] << 32) | MemoryMarshal.Read<uint>(body[(at + 1)..]);
        if (Count == 0)
            _first = prefix;
        if (prefix == _first)
            Count++;
    }
}
