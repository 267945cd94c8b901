using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;

namespace LogCluster.Core.Tests;

public sealed class BodyPoolTests
{
    private const int LargeBytes = 1_000_000;

    private readonly BodyPool _pool = new(idleBytesMax: 2 * LargeBytes);

    [Fact]
    public void A_released_lease_throws_even_after_its_array_is_reused()
    {
        var stale = _pool.Rent(LargeBytes)[10..];
        BodyPool.Release(stale);
        _ = _pool.Rent(LargeBytes);
        Assert.Throws<ObjectDisposedException>(() => stale.ToArray());
        Assert.Throws<ObjectDisposedException>(() => BodyPool.Retain(stale));
    }

    [Fact]
    public void A_second_release_does_not_affect_other_holders_and_the_last_poisons_the_array()
    {
        var first = _pool.Rent(LargeBytes);
        var span = first.Span;
        span[5] = 7;
        var second = BodyPool.Retain(first[5..6]);
        BodyPool.Release(first);
        BodyPool.Release(first);
        Assert.Equal([7], second.ToArray());
        BodyPool.Release(second);
        Assert.Equal((0, 0xDD), (_pool.LeasedBytes, (int)span[5]));
    }

    [Fact]
    public void Arrays_are_reused_within_the_idle_limit_until_they_are_trimmed()
    {
        Assert.True(Allocates(LargeBytes));
        _pool.Trim();
        Assert.False(Allocates(LargeBytes - 1_000));
        _pool.Trim();
        _pool.Trim();
        Assert.True(Allocates(LargeBytes));
        Assert.True(Allocates(3 * LargeBytes));
        Assert.True(Allocates(3 * LargeBytes));

        bool Allocates(int bytes)
        {
            var before = GC.GetAllocatedBytesForCurrentThread();
            BodyPool.Release(_pool.Rent(bytes));
            return GC.GetAllocatedBytesForCurrentThread() - before >= bytes;
        }
    }

    [Fact]
    public void A_full_idle_budget_drops_arrays_without_reporting_a_shortage()
    {
        Enumerable.Range(0, 5).Select(_ => _pool.Rent(900_000)).ToList().ForEach(body => BodyPool.Release(body));
        Assert.InRange(_pool.Idle.UsedBytes, 1_800_000, _pool.Idle.LimitBytes);
        Assert.Equal(0, _pool.Idle.ShortageCount);
    }

    [Fact]
    public void A_frame_references_a_body_until_it_is_disposed()
    {
        var (random, bytes) = (new Random(1), new byte[100_000]);
        random.NextBytes(bytes);
        using (var frame = new WireWriter())
        {
            var body = _pool.Copy(bytes);
            foreach (var part in new[] { ..10, 10..30_000, 30_000..60_000, 60_000..61_000, 61_000..99_000, 99_000.. })
                frame.WriteBody(body[part]);
            BodyPool.Release(body);
            Assert.Equal((2_010, bytes.Length), (frame.Position, frame.MemoryBytes));
            for (var start = 0; start < bytes.Length; start += 500)
            {
                var copy = new byte[random.Next(bytes.Length - start + 1)];
                frame.CopyTo(start, copy);
                Assert.True(bytes.AsSpan(start).StartsWith(copy));
            }
        }

        Assert.Equal(0, _pool.LeasedBytes);
    }
}
