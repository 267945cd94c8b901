using LogCluster.Node.Logging;
using Microsoft.Extensions.Logging;

namespace LogCluster.Backup.Runtime;

/// <summary>The events that a node logs about backups and restores.</summary>
internal static partial class BackupEvents
{
    [LoggerMessage(
        EventId = EventIds.BackupPointWritten,
        Level = LogLevel.Debug,
        Message = "Wrote a restore point with {Count} topics to {Bucket} in {Duration}"
    )]
    public static partial void LogBackupPointWritten(this ILogger logger, int count, BackupRepository bucket, Duration duration);

    [LoggerMessage(EventId = EventIds.BackupFailed, Level = LogLevel.Warning, Message = "The backup is delayed, and will retry: {Reason}")]
    public static partial void LogBackupFailed(this ILogger logger, string reason);

    [LoggerMessage(
        EventId = EventIds.BackupHoldEnded,
        Level = LogLevel.Warning,
        Message = "Disk space is low, so retention and compaction on that disk no longer wait for the backup"
    )]
    public static partial void LogBackupHoldEnded(this ILogger logger);

    [LoggerMessage(
        EventId = EventIds.BackupForked,
        Level = LogLevel.Warning,
        Message = "Another copy of this cluster has written to the backup in {Bucket}, so this cluster starts a new backup there"
    )]
    public static partial void LogBackupForked(this ILogger logger, BackupRepository bucket);

    [LoggerMessage(
        EventId = EventIds.BackupDamaged,
        Level = LogLevel.Warning,
        Message = "Backup objects of {Names} are missing or corrupt; uploading {Count} partitions again"
    )]
    public static partial void LogBackupDamaged(this ILogger logger, string names, int count);

    [LoggerMessage(
        EventId = EventIds.LastBackupDamaged,
        Level = LogLevel.Error,
        Message = "The last backup of the deleted {Names} has missing, corrupt or archived objects, and cannot be restored completely"
    )]
    public static partial void LogLastBackupDamaged(this ILogger logger, string names);

    [LoggerMessage(EventId = EventIds.TopicRestored, Level = LogLevel.Information, Message = "Restored {Names} from {Bucket}")]
    public static partial void LogTopicRestored(this ILogger logger, string names, BackupRepository bucket);

    [LoggerMessage(EventId = EventIds.RestoreFailed, Level = LogLevel.Warning, Message = "A restore is not complete: {Reason}")]
    public static partial void LogRestoreFailed(this ILogger logger, string reason);
}
