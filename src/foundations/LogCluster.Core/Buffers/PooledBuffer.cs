namespace LogCluster.Core.Buffers;

/// <summary>
/// One contiguous rented buffer with exactly <see cref="Length"/> usable bytes. The owner disposes it; slices of <see cref="Memory"/> are
/// invalid afterwards. A second Dispose does nothing.
/// </summary>
/// <param name="length">Usable bytes.</param>
/// <param name="budget">The budget from which the owner acquired these bytes. Disposing the buffer releases them.</param>
public sealed class PooledBuffer(int length, MemoryBudget? budget = null) : IDisposable
{
    private byte[]? _array = BytePool.Rent(length);

    public int Length { get; } = length;

    public Memory<byte> Memory
    {
        get
        {
            Invariant.Check(_array is not null);
            return _array.AsMemory(0, Length);
        }
    }

    public Span<byte> Span => Memory.Span;

    /// <summary>The budget that counts these bytes; null if none does.</summary>
    public MemoryBudget? Budget => budget;

    public void Dispose()
    {
        if (Interlocked.Exchange(ref _array, null) is not { } array)
            return;
        BytePool.Return(array);
        budget?.Release(Length);
    }
}
