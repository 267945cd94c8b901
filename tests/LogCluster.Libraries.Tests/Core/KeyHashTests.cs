namespace LogCluster.Core.Tests;

public sealed class KeyHashTests
{
    /// <summary>The values that the authors of SipHash published for the key 00 01 … 0f.</summary>
    [Theory]
    [InlineData(0, "a3817f04ba25a8e66df67214c7550293")]
    [InlineData(1, "da87c1d86b99af44347659119b22fc45")]
    public void The_hash_is_SipHash_of_128_bits(int length, string expected)
    {
        var hash = new KeyHash(0x0706050403020100, 0x0f0e0d0c0b0a0908).Compute(new byte[length]);
        var bytes = new byte[16];
        System.Buffers.Binary.BinaryPrimitives.WriteUInt128LittleEndian(bytes, hash);
        Assert.Equal(expected, Convert.ToHexStringLower(bytes));
    }

    [Fact]
    public void Each_byte_and_the_length_count()
    {
        var hash = new KeyHash(1, 2);
        var keys = Enumerable
            .Range(0, 40)
            .SelectMany(length =>
                Enumerable
                    .Range(-1, length + 1)
                    .Select(changed =>
                    {
                        var key = new byte[length];
                        if (changed >= 0)
                            key[changed] = 1;
                        return hash.Compute(key);
                    })
            )
            .ToList();
        Assert.Distinct(keys);
    }
}
