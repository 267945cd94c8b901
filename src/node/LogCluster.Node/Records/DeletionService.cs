using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Authorization;
using LogCluster.Node.Groups;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Records;

/// <summary>
/// Deletes records on behalf of clients of any protocol (KIP-107), which requires DELETE on the topic. The topic's
/// <see cref="TopicRole"/> must permit it. Thread-safe.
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
        var role = node.Partitions.RoleOf(topic);
        var counter = new RecordCounter(node.Time, CountingReadsMax);
        return partitions.ConvertAll(wanted =>
            denial is not null ? Refuse(denial.Code)
            : node.Partitions.Find(key, wanted.Index) is not { } partition ? Refuse(node.Partitions.WhyMissing(key, wanted.Index))
            : role.KindRefuses(TopicOperation.Trim, ExemptionOf(partition, wanted.Offset)) is { } fault ? Refuse(fault.Code)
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

    private static Exemption ExemptionOf(Partition partition, long offset) =>
        offset > 0 && offset <= partition.Log.RemoteStatus?.LostEndOffset ? Exemption.LostRecords : Exemption.None;

    private static Task<(ErrorCode Error, long LowWatermark)> Refuse(ErrorCode error) => Task.FromResult((error, NoOffset));
}
