using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Node.Authorization;
using LogCluster.Node.Groups;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Records;

/// <summary>
/// Deletes records on behalf of clients of any protocol (KIP-107), which requires DELETE on the topic. It rejects system topics. It also
/// rejects AMQP queue topics, because only the queue knows which messages are acknowledged, unless tiered storage has lost the records.
/// Thread-safe.
/// </summary>
public sealed class DeletionService(RecordContext node)
{
    private const long NoOffset = -1;

    /// <summary>Limits the reads with which a request counts its records, a few kilobytes each.</summary>
    private const int CountingReadsMax = 500;

    /// <summary>
    /// Starts deleting records by advancing the log start offsets. Returns one task per partition, which waits for the live replicas to
    /// follow.
    /// </summary>
    /// <param name="partitions">The offset -1 stands for the high watermark.</param>
    public List<Task<(ErrorCode Error, long LowWatermark)>> Delete(
        in Client client,
        string topic,
        List<(int Index, long Offset)> partitions,
        TimeSpan timeout
    )
    {
        var key = TopicKey.Named(topic);
        var denial = node.CheckAccess(client, AclOperation.Delete, key);
        var counter = new RecordCounter(node.Time, CountingReadsMax);
        return partitions.ConvertAll(wanted =>
            denial is not null ? Refuse(denial.Code)
            : node.Partitions.Find(key, wanted.Index) is not { } partition ? Refuse(node.Partitions.WhyMissing(key, wanted.Index))
            : node.Partitions.FindSystemTopic(topic) is not null ? Refuse(ErrorCode.InvalidTopicException)
            : node.Partitions.IsOfQueue(topic) && !SkipsLostRecords(partition, wanted.Offset) ? Refuse(ErrorCode.PolicyViolation)
            : CountAndDelete(partition, wanted.Offset)
        );

        // After the deletion, only the remembered counts tell whether a group has missed records, or merely markers and gaps.
        Task<(ErrorCode Error, long LowWatermark)> CountAndDelete(Partition partition, long offset)
        {
            if (partition.IsLeader)
                counter.Count(partition, 0, offset == NoOffset ? partition.HighWatermark.Current : offset);
            return RecordDeletion.DeleteAsync(partition, offset, timeout).AsTask();
        }
    }

    private static bool SkipsLostRecords(Partition partition, long offset) =>
        offset > 0 && offset <= partition.Log.RemoteStatus?.LostEndOffset;

    private static Task<(ErrorCode Error, long LowWatermark)> Refuse(ErrorCode error) => Task.FromResult((error, NoOffset));
}
