using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Replication.InSync;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;

namespace LogCluster.Node.Partitions;

/// <summary>Decides what happens to the logs that could not be opened at startup.</summary>
internal static class UnopenedLogs
{
    public static IEnumerable<TopicPartition> FindAll(LogDirectorySet directories) =>
        directories.All.SelectMany(directory => directory.FindUnopenedLogs()).Select(log => log.Partition).Distinct();

    /// <summary>
    /// Marks a corrupt log as a stray so that it is recopied from the leader, or opens it without its lost journal entries if no other
    /// replica can restore them. Returns false if the log stays closed. An ISR member retains its log, because other replicas may rely on
    /// it. A log with an I/O error is also retained, because it may open at the next startup. The log of a deleted topic with the same name
    /// is always replaced.
    /// </summary>
    public static bool TryResolve(
        LogDirectorySet directories,
        TopicPartition name,
        Uuid topicId,
        PartitionSettings settings,
        PartitionImage placed,
        NodeId self
    )
    {
        if (directories.OpenFailureOf(name) is not { } reason)
            return true;
        var isFormer =
            reason is CorruptLogException { TopicId: { } known } && known != topicId && !PartitionMetadata.IsDamaged(known, topicId);
        if (isFormer || (reason is not IOException && placed.Leader != NodeId.None && !placed.InSyncReplicas.Contains(self)))
        {
            directories.MarkStray(name);
            return true;
        }

        // The controller elects a damaged log only uncleanly. Any other leadership predates the crash.
        var isBestCopy = placed.Replicas.Length == 1 || (placed.Leader == self && placed.HasUncleanLeader);
        if (reason is not CorruptLogException { IsJournalGap: true } || !isBestCopy)
            return false;
        // A restore or a standby fetches the lost records again.
        foreach (var directory in directories.All)
            directory.OpenAfterJournalGap(name, skipsGap: !settings.IsHidden && settings.Standby == StandbyMode.None);
        return true;
    }
}
