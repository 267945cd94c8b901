using System.Buffers;
using System.Numerics;
using System.Runtime.InteropServices;

namespace LogCluster.Core.Buffers;

/// <summary>
/// Provides reference-counted memory for large message bodies, so that they cause no garbage collections
/// (docs/internals/queues.md#large-messages). Small bodies get ordinary arrays, for which <see cref="Retain"/> and <see cref="Release"/> do
/// nothing. Holders charge their own budgets. Thread-safe.
/// <para>
/// Each holder has its own <i>lease</i>, which all slices of its memory share. Access through a released lease throws
/// <see cref="ObjectDisposedException"/>, and a second release does nothing. A lease that is never released is garbage collected. Only
/// spans are unchecked, so never use a span after releasing the lease that it came from.
/// </para>
/// </summary>
/// <param name="idleBytesMax">The most memory that the pool retains for reuse.</param>
public sealed class BodyPool(long idleBytesMax)
{
    /// <summary>The number of array sizes between two powers of two.</summary>
    private const int SizeSteps = 8;

    /// <summary>The maximum number of idle arrays, which limits the cost of searching them.</summary>
    private const int IdleCountMax = 1_024;

    /// <summary>The idle arrays in the order of their return, each with the trim count at that time.</summary>
    private readonly List<(byte[] Array, long TrimCount)> _idle = [];
    private long _trimCount;
    private long _leasedBytes;

    /// <summary>The smallest pooled size. Smaller arrays stay off the large object heap, and are cheap to collect.</summary>
    public int PooledBytesMin { get; } = Knob.Of(64 << 10);

    /// <summary>The budget for arrays that await reuse. When it is full, the pool drops the oldest arrays, so nothing waits.</summary>
    public MemoryBudget Idle { get; } = new("idle message buffers", idleBytesMax);

    /// <summary>The total size of the arrays that have unreleased leases.</summary>
    public long LeasedBytes => Volatile.Read(ref _leasedBytes);

    public static bool IsPooled(ReadOnlyMemory<byte> bytes) => MemoryMarshal.TryGetMemoryManager<byte, Lease>(bytes, out _);

    /// <summary>Returns the same bytes under a new lease, which the caller must release.</summary>
    public static ReadOnlyMemory<byte> Retain(ReadOnlyMemory<byte> bytes) =>
        MemoryMarshal.TryGetMemoryManager<byte, Lease>(bytes, out var lease, out var start, out var length)
            ? lease.Share().Memory.Slice(start, length)
            : bytes;

    /// <summary>
    /// Returns a new lease on these bytes and the <c>prefixBytes</c> bytes that precede them in their array. The caller must own the
    /// preceding bytes. Returns null if there are too few, or if the result would retain a much larger array.
    /// </summary>
    public static Memory<byte>? TryRetainWithPrefix(ReadOnlyMemory<byte> bytes, int prefixBytes)
    {
        if (!MemoryMarshal.TryGetMemoryManager<byte, Lease>(bytes, out var lease, out var start, out var length))
            return null;
        if (start < prefixBytes || lease.GetSpan().Length > 2L * length)
            return null;
        return lease.Share().Memory[(start - prefixBytes)..(start + length)];
    }

    /// <summary>Releases the lease that these bytes belong to. The last release returns the array to its pool.</summary>
    public static void Release(ReadOnlyMemory<byte> bytes)
    {
        if (MemoryMarshal.TryGetMemoryManager<byte, Lease>(bytes, out var lease))
            ((IDisposable)lease).Dispose();
    }

    /// <summary>
    /// Rents memory that the caller must release. It may still contain an earlier message, so overwrite every byte that you expose.
    /// </summary>
    public Memory<byte> Rent(int bytes)
    {
        if (bytes < PooledBytesMin)
            return new byte[bytes];
        return new Lease(new(this, RentArray(bytes))).Memory[..bytes];
    }

    /// <summary>Returns an array of at least this size without a lease. Its one owner passes it to <see cref="Return"/>.</summary>
    internal byte[] RentArray(int bytes)
    {
        var step = Math.Max(1, (1 << BitOperations.Log2((uint)bytes)) / SizeSteps);
        var array = TakeIdle(bytes) ?? GC.AllocateUninitializedArray<byte>(checked(bytes + step - 1) / step * step);
        Interlocked.Add(ref _leasedBytes, array.Length);
        return array;
    }

    /// <summary>Returns a copy that the caller must release.</summary>
    public ReadOnlyMemory<byte> Copy(ReadOnlySpan<byte> bytes)
    {
        var copy = Rent(bytes.Length);
        bytes.CopyTo(copy.Span);
        return copy;
    }

    /// <summary>Drops the arrays that have been idle since the previous call.</summary>
    public void Trim()
    {
        lock (_idle)
        {
            while (_idle.Count > 0 && _idle[0].TrimCount < _trimCount)
                RemoveIdle(0);
            _trimCount++;
        }
    }

    /// <summary>
    /// Removes the most recently used idle array that fits and is at most 50% too large. Budgets do not count the excess.
    /// </summary>
    private byte[]? TakeIdle(int bytes)
    {
        lock (_idle)
        {
            for (var i = _idle.Count - 1; i >= 0; i--)
            {
                if (_idle[i].Array.Length - bytes is >= 0 and var excess && excess <= bytes / 2)
                    return RemoveIdle(i);
            }

            return null;
        }
    }

    private byte[] RemoveIdle(int index)
    {
        var array = _idle[index].Array;
        _idle.RemoveAt(index);
        Idle.Release(array.Length);
        return array;
    }

    internal void Return(byte[] array)
    {
        BytePool.OnLoanEnded(array);
        Interlocked.Add(ref _leasedBytes, -array.Length);
        if (array.Length > Idle.CurrentLimitBytes)
            return;
        lock (_idle)
        {
            while ((_idle.Count > 0 && array.Length > Idle.FreeBytes) || _idle.Count == IdleCountMax)
                RemoveIdle(0);
            if (Idle.TryAcquire(array.Length))
                _idle.Add((array, _trimCount));
        }
    }

    /// <summary>One use of an array. Rentals and leases are never reused, so a stale reference cannot reach the next message.</summary>
    private sealed class Rental(BodyPool pool, byte[] array)
    {
        private int _leaseCount = 1;

        public byte[] Array => array;

        public void AddLease()
        {
            int count;
            do
            {
                count = Volatile.Read(ref _leaseCount);
                ObjectDisposedException.ThrowIf(count == 0, this);
            } while (Interlocked.CompareExchange(ref _leaseCount, count + 1, count) != count);
        }

        public void RemoveLease()
        {
            if (Interlocked.Decrement(ref _leaseCount) == 0)
                pool.Return(array);
        }
    }

    private sealed class Lease(Rental rental) : MemoryManager<byte>
    {
        private Rental? _rental = rental;

        private Rental Current => Volatile.Read(ref _rental) ?? throw new ObjectDisposedException("message body");

        public Lease Share()
        {
            var current = Current;
            current.AddLease();
            return new(current);
        }

        public override Span<byte> GetSpan() => Current.Array;

        public override MemoryHandle Pin(int elementIndex = 0) => Current.Array.AsMemory(elementIndex).Pin();

        public override void Unpin() { }

        protected override void Dispose(bool disposing) => Interlocked.Exchange(ref _rental, null)?.RemoveLease();
    }
}
