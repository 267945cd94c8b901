using System.Buffers;

namespace LogCluster.Core;

/// <summary>
/// Rents arrays whose size a client decides. The shared pool would keep several of each size for each thread and processor: six requests of 62 MB left a
/// node at 730 MB. So huge arrays bypass it. Thread-safe.
/// </summary>
internal static class CappedArrayPool
{
    /// <summary>Above the usual responses to followers.</summary>
    private const int PooledBytesMax = 16 << 20;

    public static byte[] Rent(int bytesMin) => bytesMin > PooledBytesMax ? GC.AllocateUninitializedArray<byte>(bytesMin) : ArrayPool<byte>.Shared.Rent(bytesMin);

    public static void Return(byte[] array)
    {
        if (array.Length is > 0 and <= PooledBytesMax)
            ArrayPool<byte>.Shared.Return(array);
    }
}
