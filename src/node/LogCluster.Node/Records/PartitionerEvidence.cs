using LogCluster.Core;
using LogCluster.Rules;

namespace LogCluster.Node.Records;

/// <summary>
/// Infers a partitioner from the keys and partitions of records. Not thread-safe.
/// <para>
/// A key matches an unrelated partitioner by chance with the probability 1/n, for n partitions. The evidence for a partitioner is the
/// Chernoff bound of its matches among the distinct samples of a window, in bits: b bits arise by chance with a probability below 2^-b.
/// Producers that choose partitions explicitly or randomly therefore yield no result.
/// </para>
/// </summary>
/// <param name="known">The topic's partitioner, whose records are ignored so that a minority stands out; null while it has none.</param>
internal sealed class PartitionerEvidence(int partitionCount, UsualPartitioner? known)
{
    private const int WindowSamplesMax = 256;

    /// <summary>The evidence that suffices if all samples of an undecided topic match. With six partitions, that takes five keys.</summary>
    private const int UnanimousBits = 12;

    /// <summary>The evidence that is required otherwise. It must not arise by chance in years of sampling.</summary>
    private const int CertainBits = 32;

    private static readonly UsualPartitioner[] Candidates = Enum.GetValues<UsualPartitioner>();

    private readonly HashSet<(uint KeyHash, int Partition)> _samples = [];
    private readonly int[] _matches = new int[Candidates.Length];
    private bool _isFirstWindow = true;

    /// <summary>Adds a sample. Returns the partitioner that it has proven, or null.</summary>
    public UsualPartitioner? Add(ReadOnlySpan<byte> key, int partition)
    {
        // librdkafka sends empty keys to random partitions.
        if (key.IsEmpty || (known is { } expected && UsualPartitions.Of(key, partitionCount, expected) == partition))
            return null;
        if (!_samples.Add((Crc32C.Compute(key), partition)))
            return null;
        foreach (var candidate in Candidates)
            _matches[(int)candidate] += UsualPartitions.Of(key, partitionCount, candidate) == partition ? 1 : 0;

        var best = _matches.Max();
        var isUnanimous = known is null && _isFirstWindow && best == _samples.Count;
        var isProven = _matches.AsSpan().Count(best) == 1 && BitsOf(best) >= (isUnanimous ? UnanimousBits : CertainBits);
        UsualPartitioner? proven = isProven ? Candidates[Array.IndexOf(_matches, best)] : null;
        if (isProven || _samples.Count == WindowSamplesMax)
        {
            _samples.Clear();
            Array.Clear(_matches);
            _isFirstWindow = false;
        }

        return proven;
    }

    private double BitsOf(int matchCount)
    {
        var (observed, chance, missCount) = ((double)matchCount / _samples.Count, 1.0 / partitionCount, _samples.Count - matchCount);
        return observed <= chance
            ? 0
            : (matchCount * Math.Log2(observed / chance)) + (missCount == 0 ? 0 : missCount * Math.Log2((1 - observed) / (1 - chance)));
    }
}
