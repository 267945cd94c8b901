using System.IO.Hashing;
using LogCluster.Core;

namespace LogCluster.Rules;

/// <summary>Calculates a key's partition with the default partitioners of common client libraries, which disagree.</summary>
public static class UsualPartitions
{
    /// <summary>
    /// Returns the distinct partitions that the default partitioners choose for a key: murmur2 (Java, kafkajs) and CRC-32 (librdkafka).
    /// </summary>
    public static int[] Of(ReadOnlySpan<byte> key, int partitionCount)
    {
        var (java, librdkafka) = (Of(key, partitionCount, UsualPartitioner.Murmur2), Of(key, partitionCount, UsualPartitioner.Crc32));
        return java == librdkafka ? [java] : [java, librdkafka];
    }

    /// <summary>Returns the partition that the given partitioner chooses for a key.</summary>
    public static int Of(ReadOnlySpan<byte> key, int partitionCount, UsualPartitioner partitioner) =>
        partitioner switch
        {
            UsualPartitioner.Crc32 => (int)(Crc32.HashToUInt32(key) % partitionCount),
            UsualPartitioner.Fnv1a => Math.Abs(Fnv1a(key) % partitionCount),
            _ => Partitioner.ForKey(key, partitionCount),
        };

    private static int Fnv1a(ReadOnlySpan<byte> key)
    {
        var hash = 0x811c9dc5;
        foreach (var octet in key)
            hash = (hash ^ octet) * 0x01000193;
        return (int)hash;
    }
}

/// <summary>The hash by which a client library chooses the partition of a key. Exchanges store the numbers.</summary>
public enum UsualPartitioner
{
    /// <summary>The default of Java and kafkajs.</summary>
    Murmur2,

    /// <summary>The default of librdkafka.</summary>
    Crc32,

    /// <summary>The default of Sarama.</summary>
    Fnv1a,
}
