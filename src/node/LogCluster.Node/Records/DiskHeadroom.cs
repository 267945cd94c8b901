using LogCluster.Core;
using LogCluster.Node.Partitions;
using LogCluster.Replication.InSync;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Records;

/// <summary>
/// Stops the publishers of messages that will be forwarded, before the disk is full. Such a message leaves only after it has been written
/// again, so a backlog that took the last byte would never drain. Large messages of AMQP stop there too, so that small ones continue.
/// Thread-safe.
/// </summary>
/// <param name="pendingBytesOf">The messages that wait in a partition of an exchange; 0 for any other.</param>
public sealed partial class DiskHeadroom(PartitionTable partitions, Func<Partition, long> pendingBytesOf, ILogger logger)
{
    /// <summary>A due message is written twice to the store of its exchange, then to the delay queue, and then to its own.</summary>
    private const int CopiesOfPending = 4;

    /// <summary>A refusal is logged.</summary>
    internal bool Admits(Partition partition)
    {
        if (!partition.IsLeader)
            return true;
        var directory = partitions.Directories.Of(partition.Log);
        if (!directory.LacksHeadroom(CopiesOfPending * pendingBytesOf(partition)))
            return true;
        LogHeadroomReached(logger, partition.TopicPartition, directory.Path);
        return false;
    }

    [LoggerMessage(
        EventId = EventIds.HeadroomReached,
        Level = LogLevel.Warning,
        Message = "The publishers of {Partition} are blocked, because the remaining disk space in {Directory} is reserved for small "
            + "messages and forwarding"
    )]
    private static partial void LogHeadroomReached(ILogger logger, TopicPartition partition, string directory);
}
