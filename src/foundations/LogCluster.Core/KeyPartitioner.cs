namespace LogCluster.Core;

/// <summary>Maps a group id or transactional id to a partition of its internal topic, exactly as Kafka brokers and tools do.</summary>
public static class KeyPartitioner
{
    public static int PartitionOf(string key, int partitionCount)
    {
        var hash = JavaHash(key);
        // The smallest integer has no absolute value. Kafka uses 0 instead.
        return hash == int.MinValue ? 0 : Math.Abs(hash) % partitionCount;
    }

    /// <summary>Java's String.hashCode over UTF-16 units, with overflow.</summary>
    public static int JavaHash(string text)
    {
        var hash = 0;
        foreach (var unit in text)
            hash = unchecked((31 * hash) + unit);
        return hash;
    }
}
