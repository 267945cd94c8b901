using LogCluster.Replication.InSync;

namespace LogCluster.Node.Partitions;

/// <summary>Protects the unprocessed messages of queues from the default retention time. Thread-safe.</summary>
public interface IRetentionHolds
{
    /// <summary>
    /// Returns the offset below which no queue needs a partition's records. Null means that a lookup has started: expire nothing, and call
    /// again in a moment.
    /// </summary>
    long? FindReleasedOffset(Partition partition);
}
