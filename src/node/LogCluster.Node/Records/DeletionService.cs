using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Controllers;
using LogCluster.Networking;
using LogCluster.Node.Authorization;
using LogCluster.Node.Groups;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Records;

/// <summary>
/// Deletes records on behalf of clients of any protocol (KIP-107), which requires DELETE on the topic. The topic's
/// <see cref="TopicRole"/> must permit it. Thread-safe.
/// </summary>
public sealed class DeletionService(RecordContext node, INetwork network)
{
    private const long NoOffset = -1;

    /// <summary>Limits the reads with which a request counts its records, a few kilobytes each.</summary>
    private const int CountingReadsMax = 500;

    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(250);

    /// <summary>
    /// Deletes records by advancing the log start offsets, and returns one result per entry. A success means that the leader and all live
    /// replicas have checkpointed the new offset.
    /// </summary>
    /// <param name="wanted">The offset -1 stands for the high watermark.</param>
    public async Task<(ErrorCode Error, long LowWatermark)[]> DeleteAsync(
        Client client,
        IEnumerable<(string Topic, int Index, long Offset)> wanted,
        TimeSpan timeout
    )
    {
        var startedAt = node.Time.GetTimestamp();
        var counter = new RecordCounter(node.Time, CountingReadsMax);
        var started = new SortedDictionary<int, (Partition? Partition, Task<(ErrorCode Error, long LowWatermark)> Outcome)>();
        // Start all deletions before the first wait, so that their replicas follow side by side, and one checkpoint covers them all.
        foreach (var topic in wanted.Index().GroupBy(entry => entry.Item.Topic, StringComparer.Ordinal))
        {
            var key = TopicKey.Named(topic.Key);
            var denial = node.CheckAccess(client, AclOperation.Delete, key);
            var role = node.Partitions.RoleOf(topic.Key);
            // Each advance rewrites a file, so a repeated partition advances only once, to its highest offset.
            foreach (
                var (place, (_, index, offset)) in topic.OrderByDescending(entry => (entry.Item.Offset == NoOffset, entry.Item.Offset))
            )
            {
                var partition = node.Partitions.Find(key, index);
                var outcome =
                    denial is not null ? Refuse(denial.Code)
                    : partition is null ? Refuse(node.Partitions.WhyMissing(key, index))
                    : role.KindRefuses(TopicOperation.Trim, ExemptionOf(partition, offset)) is { } fault ? Refuse(fault.Code)
                    : CountAndDelete(partition, offset);
                started[place] = (partition, outcome);
            }
        }

        var outcomes = await Task.WhenAll(started.Values.Select(deletion => deletion.Outcome));
        var deleted = started.Where(entry => outcomes[entry.Key].Error == ErrorCode.None).ToList();
        var failed = await CheckpointAsync(deleted.Select(entry => entry.Value.Partition!), startedAt, timeout);
        foreach (var (place, _) in deleted.Where(entry => failed.Contains(entry.Value.Partition!)))
            outcomes[place] = (ErrorCode.KafkaStorageError, NoOffset);

        return outcomes;

        // After the deletion, only the remembered counts tell whether a group has missed records, or merely markers and gaps.
        Task<(ErrorCode Error, long LowWatermark)> CountAndDelete(Partition partition, long offset)
        {
            if (partition.IsLeader)
                counter.Count(partition, 0, offset == NoOffset ? partition.HighWatermark.Current : offset);
            return RecordDeletion.DeleteAsync(partition, offset, timeout).AsTask();
        }
    }

    /// <summary>
    /// Checkpoints the log start offsets, and returns the partitions for which that failed. Retries until the timeout, because a full disk
    /// has space again once maintenance has deleted the segments.
    /// </summary>
    private async Task<HashSet<Partition>> CheckpointAsync(IEnumerable<Partition> partitions, long startedAt, TimeSpan timeout)
    {
        var pending = partitions.Where(partition => !partition.Log.DurableStart.IsCurrent).ToHashSet();
        while (pending.Count > 0)
        {
            await network.RunBlockingAsync(() =>
                pending.RemoveWhere(partition => partition.Log.TryCheckpointStart(node.Time.MonotonicMs()))
            );
            var mayRecover = pending.Any(partition => partition is { IsClosed: false, IsOffline: false });
            if (!mayRecover || node.Time.GetElapsedTime(startedAt) + RetryInterval >= timeout)
                break;
            await Task.Delay(RetryInterval, node.Time);
        }

        return pending;
    }

    private static Exemption ExemptionOf(Partition partition, long offset) =>
        offset > 0 && offset <= partition.Log.RemoteStatus?.LostEndOffset ? Exemption.LostRecords : Exemption.None;

    private static Task<(ErrorCode Error, long LowWatermark)> Refuse(ErrorCode error) => Task.FromResult((error, NoOffset));
}
