using System.Buffers;
using System.Numerics;

// The one place that may use the shared pool.
#pragma warning disable RS0030

namespace LogCluster.Core.Buffers;

/// <summary>
/// A pool of byte arrays. Huge arrays are reused through weak references, which retain no memory. Pooling them would retain several per
/// size, thread and processor: six 62 MB requests once left a node using 730 MB. Thread-safe.
/// <para>
/// Tests set the runtime switch <c>LogCluster.PoisonsMemory</c>. Memory is then overwritten when its loan ends, so that code which still
/// uses it fails at once, and not only when somebody else happens to write there.
/// </para>
/// </summary>
public static class BytePool
{
    /// <summary>The largest array that the pool keeps. The usual responses to followers are smaller.</summary>
    private const int PooledBytesMax = 16 << 20;

    /// <summary>Huge arrays are multiples of this size, so that similar requests can reuse them.</summary>
    private const int HugeGranularityBytes = 256 << 10;

    private const int HugeCountMax = 16;

    /// <summary>The byte that overwrites returned memory. It is negative as a length, and starts no valid varint, magic or UTF-8.</summary>
    private const byte Poison = 0xDD;

    private static readonly bool PoisonsMemory = AppContext.TryGetSwitch("LogCluster.PoisonsMemory", out var isOn) && isOn;

    /// <summary>The returned huge arrays, oldest first. The next full garbage collection frees them.</summary>
    private static readonly List<WeakReference<byte[]>> Huge = [];

    /// <summary>The largest array rented from the runtime's shared pool. Larger pooled arrays come from <see cref="_bounded"/>.</summary>
    private static volatile int _sharedBytesMax = PooledBytesMax;
    private static BodyPool? _bounded;

    /// <summary>
    /// Limits the idle arrays of this process to about an eighth of the heap. The shared pool rounds sizes up to a power of two, and
    /// retains 32 arrays per size and processor, which can fill a small heap. Call it once, at startup.
    /// </summary>
    public static void FitHeap(long heapBytes, int processorCount)
    {
        const int SharedBytesMin = 128 << 10;
        const long IdleBytesMax = 256L << 20;
        // All smaller sizes together retain as much as the largest.
        var affordableBytes = heapBytes / 16 / (2 * 32 * processorCount);
        _bounded = new(Math.Min(heapBytes / 16, IdleBytesMax));
        _sharedBytesMax = 1 << BitOperations.Log2((ulong)Math.Clamp(affordableBytes, SharedBytesMin, _sharedBytesMax));
    }

    /// <summary>Rents an uninitialized array of at least this size. The caller must return it.</summary>
    public static byte[] Rent(int bytesMin) =>
        bytesMin <= _sharedBytesMax ? ArrayPool<byte>.Shared.Rent(bytesMin)
        : bytesMin <= PooledBytesMax ? _bounded!.RentArray(bytesMin)
        : RentHuge(bytesMin);

    /// <summary>Returns a rented array to the pool. Does nothing for an empty array.</summary>
    public static void Return(byte[] array)
    {
        OnLoanEnded(array);
        if (array.Length > PooledBytesMax)
            ReturnHuge(array);
        else if (array.Length > _sharedBytesMax)
            _bounded!.Return(array);
        else if (array.Length > 0)
            ArrayPool<byte>.Shared.Return(array);
    }

    /// <summary>Marks bytes as invalid when the reader that exposed them advances.</summary>
    public static void OnLoanEnded(Span<byte> lent)
    {
        if (PoisonsMemory)
            lent.Fill(Poison);
    }

    private static byte[] RentHuge(int bytesMin)
    {
        var length = (int)Math.Min(((bytesMin / HugeGranularityBytes) + 1L) * HugeGranularityBytes, Math.Max(bytesMin, Array.MaxLength));
        lock (Huge)
        {
            for (var i = Huge.Count - 1; i >= 0; i--)
            {
                if (!Huge[i].TryGetTarget(out var array) || array.Length != length)
                    continue;
                Huge.RemoveAt(i);
                return array;
            }
        }

        return GC.AllocateUninitializedArray<byte>(length);
    }

    private static void ReturnHuge(byte[] array)
    {
        lock (Huge)
        {
            if (Huge.Count == HugeCountMax)
                Huge.RemoveAt(0);
            Huge.Add(new(array));
        }
    }
}
