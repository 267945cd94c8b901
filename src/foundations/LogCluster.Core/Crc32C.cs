using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace LogCluster.Core;

/// <summary>
/// Computes CRC-32C (Castagnoli), the checksum of record batches and producer snapshots, with hardware instructions. Each instruction waits
/// three cycles for the previous one, so long data is divided into three lanes that run in parallel. A table combines their checksums.
/// </summary>
public static class Crc32C
{
    /// <summary>The lane size for long data, where combining lanes costs almost nothing.</summary>
    private const int LongLaneBytes = 4096;

    /// <summary>The lane size for data too short for long lanes. Below about three short lanes, parallel lanes give no speedup.</summary>
    private const int ShortLaneBytes = 256;

    private const int Lanes = 3;
    private const uint Polynomial = 0x82F6_3B78;

    private static readonly uint[] LongShift = MakeShiftTable(LongLaneBytes);
    private static readonly uint[] ShortShift = MakeShiftTable(ShortLaneBytes);

    /// <summary>Entry i is the factor that shifts a checksum by 2^i zero bytes.</summary>
    private static readonly uint[] ShiftFactors = MakeShiftFactors();

    public static uint Compute(ReadOnlySpan<byte> data) => Append(0, data);

    /// <summary>Continues a checksum: <c>Append(Compute(a), b)</c> equals <c>Compute(a + b)</c>.</summary>
    public static uint Append(uint crc, ReadOnlySpan<byte> data)
    {
        crc = ~crc;
        ref var start = ref MemoryMarshal.GetReference(data);
        var i = 0;
        for (; data.Length - i >= Lanes * LongLaneBytes; i += Lanes * LongLaneBytes)
            crc = AppendLanes(crc, ref Unsafe.Add(ref start, i), LongLaneBytes, LongShift);
        for (; data.Length - i >= Lanes * ShortLaneBytes; i += Lanes * ShortLaneBytes)
            crc = AppendLanes(crc, ref Unsafe.Add(ref start, i), ShortLaneBytes, ShortShift);
        for (; data.Length - i >= sizeof(ulong); i += sizeof(ulong))
            crc = BitOperations.Crc32C(crc, Unsafe.ReadUnaligned<ulong>(ref Unsafe.Add(ref start, i)));
        for (; i < data.Length; i++)
            crc = BitOperations.Crc32C(crc, data[i]);
        return ~crc;
    }

    /// <summary>Returns the checksum of two adjacent parts from their own checksums, without reading them.</summary>
    public static uint Combine(uint first, uint second, int secondBytes)
    {
        for (var bits = secondBytes; bits > 0; bits &= bits - 1)
            first = Multiply(first, ShiftFactors[BitOperations.TrailingZeroCount(bits)]);
        return first ^ second;
    }

    /// <summary>
    /// Locates the single flipped bit that explains why data has another checksum than the stored one. Bits count from the lowest bit of
    /// the first byte, and a bit of the stored checksum counts as <c>8 * lengthBytes</c>. Returns null if no single bit explains it. Other
    /// damage looks like a flipped bit with a probability of <paramref name="lengthBytes"/> in 2^29.
    /// </summary>
    public static long? FindFlippedBit(uint stored, uint computed, int lengthBytes)
    {
        var difference = stored ^ computed;
        if (BitOperations.IsPow2(difference))
            return 8L * lengthBytes;
        var effect = 1u;
        for (var bit = (8L * lengthBytes) - 1; bit >= 0; bit--)
        {
            effect = (effect >> 1) ^ ((effect & 1) * Polynomial);
            if (effect == difference)
                return bit;
        }

        return null;
    }

    /// <summary>Multiplies two polynomials modulo the CRC polynomial. The highest bit is the coefficient of x^0.</summary>
    private static uint Multiply(uint left, uint right)
    {
        var product = 0u;
        for (; left != 0; left <<= 1)
        {
            product ^= (left >> 31) * right;
            right = (right >> 1) ^ ((right & 1) * Polynomial);
        }

        return product;
    }

    private static uint[] MakeShiftFactors()
    {
        var factors = new uint[31];
        factors[0] = 1u << (31 - 8);
        for (var i = 1; i < factors.Length; i++)
            factors[i] = Multiply(factors[i - 1], factors[i - 1]);
        return factors;
    }

    private static uint AppendLanes(uint crc, ref byte start, int laneBytes, uint[] shift)
    {
        uint second = 0;
        uint third = 0;
        for (var i = 0; i < laneBytes; i += sizeof(ulong))
        {
            crc = BitOperations.Crc32C(crc, Unsafe.ReadUnaligned<ulong>(ref Unsafe.Add(ref start, i)));
            second = BitOperations.Crc32C(second, Unsafe.ReadUnaligned<ulong>(ref Unsafe.Add(ref start, laneBytes + i)));
            third = BitOperations.Crc32C(third, Unsafe.ReadUnaligned<ulong>(ref Unsafe.Add(ref start, (2 * laneBytes) + i)));
        }

        return Shift(shift, Shift(shift, crc) ^ second) ^ third;
    }

    /// <summary>
    /// Advances a checksum over the number of zero bytes that the table encodes. CRCs are linear, so each byte is shifted separately and
    /// the results are XORed.
    /// </summary>
    private static uint Shift(uint[] table, uint crc) =>
        table[crc & 0xff] ^ table[0x100 + ((crc >> 8) & 0xff)] ^ table[0x200 + ((crc >> 16) & 0xff)] ^ table[0x300 + (crc >> 24)];

    private static uint[] MakeShiftTable(int zeroBytes)
    {
        Span<uint> bits = stackalloc uint[32];
        for (var bit = 0; bit < bits.Length; bit++)
        {
            bits[bit] = 1u << bit;
            for (var i = 0; i < zeroBytes; i += sizeof(ulong))
                bits[bit] = BitOperations.Crc32C(bits[bit], 0ul);
        }

        var table = new uint[4 * 256];
        for (var i = 0; i < table.Length; i++)
        {
            for (var bit = 0; bit < 8; bit++)
                table[i] ^= (i >> bit & 1) != 0 ? bits[(i >> 8) * 8 + bit] : 0;
        }

        return table;
    }
}
