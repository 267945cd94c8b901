using LogCluster.Replication.InSync;
using LogCluster.Storage.Directories;

namespace LogCluster.Node.Partitions;

/// <summary>Decides whether the controller may elect a crashed replica without waiting for the logs of the other replicas.</summary>
public static class ReplicaIntegrity
{
    /// <summary>
    /// Returns whether a replica still has every record that it has acknowledged: it flushes records first, and its recovery found no sign
    /// of a loss. A torn batch at the end of the log is no such sign, because it was never acknowledged.
    /// </summary>
    public static bool IsIntact(Partition partition, LogDirectory directory) =>
        partition.Log.Config is { FlushesInGroups: true } or { FlushMessages: 1 }
        && !partition.Faults.NeedsRepair
        && partition.Log.LogEndOffset >= directory.HighWatermarks.GetValueOrDefault(partition.TopicPartition)
        && partition.Log.RecoveryReport is { DamagedFiles.Count: 0, SegmentsDropped: 0 }
        && directory.JournalReport is { DamagedFiles.Count: 0, Incomplete.Count: 0 }
        && directory is not { WasCleanlyClosed: true, PreviousBrokerEpoch: null };
}
