using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.CompilerServices;

namespace LogCluster.Core;

/// <summary>
/// Hashes record keys with 128-bit SipHash-2-4. Compaction retains one record per hash, so a collision would lose a record. The secret seed
/// prevents deliberate collisions.
/// </summary>
public readonly struct KeyHash(ulong seed0, ulong seed1)
{
    public UInt128 Compute(ReadOnlySpan<byte> key)
    {
        var state = new State(seed0, seed1);
        var rest = key;
        for (; rest.Length >= sizeof(ulong); rest = rest[sizeof(ulong)..])
            state.Add(BinaryPrimitives.ReadUInt64LittleEndian(rest));
        var last = (ulong)key.Length << 56;
        for (var i = 0; i < rest.Length; i++)
            last |= (ulong)rest[i] << (8 * i);
        state.Add(last);
        var lower = state.Finish(0xee, 0);
        return new UInt128(upper: state.Finish(0, 0xdd), lower);
    }

    /// <summary>The methods are inlined, so that the state stays in registers.</summary>
    private struct State(ulong seed0, ulong seed1)
    {
        private ulong _v0 = seed0 ^ 0x736f6d6570736575;
        private ulong _v1 = seed1 ^ 0x646f72616e646f6d ^ 0xee;
        private ulong _v2 = seed0 ^ 0x6c7967656e657261;
        private ulong _v3 = seed1 ^ 0x7465646279746573;

        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        public void Add(ulong word)
        {
            _v3 ^= word;
            Mix(2);
            _v0 ^= word;
        }

        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        public ulong Finish(ulong with2, ulong with1)
        {
            _v2 ^= with2;
            _v1 ^= with1;
            Mix(4);
            return _v0 ^ _v1 ^ _v2 ^ _v3;
        }

        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        private void Mix(int rounds)
        {
            for (var i = 0; i < rounds; i++)
            {
                _v0 += _v1;
                _v1 = BitOperations.RotateLeft(_v1, 13) ^ _v0;
                _v0 = BitOperations.RotateLeft(_v0, 32);
                _v2 += _v3;
                _v3 = BitOperations.RotateLeft(_v3, 16) ^ _v2;
                _v0 += _v3;
                _v3 = BitOperations.RotateLeft(_v3, 21) ^ _v0;
                _v2 += _v1;
                _v1 = BitOperations.RotateLeft(_v1, 17) ^ _v2;
                _v2 = BitOperations.RotateLeft(_v2, 32);
            }
        }
    }
}
