using System.IO.Hashing;
using LogCluster.Core;

namespace LogCluster.Rules;

/// <summary>Client libraries do not agree on the partition of a key.</summary>
public static class UsualPartitions
{
    /// <summary>
    /// Where the default partitioners of Java and kafkajs (murmur2) and of librdkafka (CRC-32) put a key; each partition once.
    /// </summary>
    public static int[] Of(ReadOnlySpan<byte> key, int partitionCount)
    {
        var (java, librdkafka) = (Partitioner.ForKey(key, partitionCount), (int)(Crc32.HashToUInt32(key) % partitionCount));
        return java == librdkafka ? [java] : [java, librdkafka];
    }
}
