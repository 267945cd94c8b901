using LogCluster.Core;
using LogCluster.Node.Partitions;
using LogCluster.Replication.InSync;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Records;

/// <summary>
/// Blocks publishers before the disk is full if their messages must be forwarded. Forwarding writes a message again, so a backlog that
/// filled the disk could never drain. Large AMQP messages are blocked too, so that small messages continue. Thread-safe.
/// </summary>
public sealed partial class DiskHeadroom(PartitionTable partitions, ExtensionPoint<IForwardingBacklog> backlog, ILogger logger)
{
    /// <summary>
    /// The number of copies to reserve space for. A due message is written twice to its exchange's store, then to the delay queue, and then
    /// to its target queue.
    /// </summary>
    private const int CopiesOfPending = 4;

    /// <summary>Returns whether the partition's disk has enough headroom for a write. Logs a rejection.</summary>
    internal bool Admits(Partition partition)
    {
        if (!partition.IsLeader)
            return true;
        var directory = partitions.Directories.Of(partition.Log);
        if (!directory.LacksHeadroom(CopiesOfPending * backlog.Required.PendingBytesOf(partition)))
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

/// <summary>Reports the messages that the node must still write to other topics. Thread-safe.</summary>
public interface IForwardingBacklog
{
    /// <summary>Returns the bytes waiting in an exchange partition; 0 for any other partition.</summary>
    long PendingBytesOf(Partition partition);
}
