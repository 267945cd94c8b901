using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Replication.InSync;
using LogCluster.Storage;
using LogCluster.Storage.Directories;

namespace LogCluster.Node.Partitions;

/// <summary>Decides whether the controller may elect a crashed replica without waiting for the logs of the other replicas.</summary>
public static class ReplicaIntegrity
{
    /// <summary>
    /// Returns whether a replica still has every record that it has acknowledged: it flushes records first, and its recovery found no sign
    /// of a loss. A torn batch at the end of the log is no such sign, because it was never acknowledged. Nor are truncated
    /// batches that the journal has restored.
    /// </summary>
    public static bool IsIntact(Partition partition, LogDirectory directory) =>
        FlushesFirst(partition)
        && !partition.Faults.NeedsRepair
        && partition.Log.LogEndOffset >= directory.HighWatermarks.GetValueOrDefault(partition.TopicPartition)
        && partition.Log.LogEndOffset >= partition.Log.RecoveryReport.TruncatedEndOffset
        && partition.Log.LogEndOffset >= partition.Log.RecoveryReport.FlushedEndOffset
        && !partition.Log.RecoveryReport.IsMarkedIncomplete
        && directory.JournalReport is { DamagedFiles.Count: 0, Incomplete.Count: 0 }
        && directory is not { WasCleanlyClosed: true, PreviousBrokerEpoch: null };

    private static bool FlushesFirst(Partition partition) => partition.Log.Config is { FlushesInGroups: true } or { FlushMessages: 1 };

    /// <summary>
    /// Marks the log of a crashed replica that has lost records, until the replica rejoins the ISR. The controller still lists it as a last
    /// known leader, and the next startup would find no damage.
    /// </summary>
    /// <param name="isNew">Whether the log was created empty since this node started.</param>
    internal static void UpdateMark(Partition partition, LogDirectorySet directories, PartitionImage placed, NodeId self, bool isNew)
    {
        var hasCrashed = placed.LastKnownEligibleLeaderReplicas.Contains(self) && !placed.EligibleLeaderReplicas.Contains(self);
        try
        {
            if (placed.Leader != NodeId.None && placed.InSyncReplicas.Contains(self))
                partition.Log.MarkIncomplete(false);
            else if (hasCrashed && FlushesFirst(partition) && (isNew || !IsIntact(partition, directories.Of(partition.Log))))
                partition.Log.MarkIncomplete(true);
        }
        catch (IOException)
        {
            // The replica must work on a full disk. The mark still applies until the node stops.
        }
    }
}
