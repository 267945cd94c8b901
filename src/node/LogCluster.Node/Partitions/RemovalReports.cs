using System.Diagnostics.Metrics;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Runtime;
using LogCluster.Replication.InSync;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Partitions;

/// <summary>Logs and counts which records the replicas of this node have removed, and why. Thread-safe.</summary>
/// <param name="meter">Null on a node without metrics.</param>
public sealed partial class RemovalReports(TimeProvider time, ILogger logger, Meter? meter, int topicsMax)
{
    private readonly BoundedLabel _topics = new("topic", topicsMax);
    private readonly Counter<long>? _removals = meter?.CreateCounter<long>(
        "logcluster.log.removals",
        null,
        "Record removals by cause: "
            + "time, size, request, leader, compaction, internal cleanup, or freeing disk space from acknowledged queue messages."
    );

    /// <summary>Logs and counts the records removed from a partition since the last call.</summary>
    internal void Report(Partition partition)
    {
        foreach (var removal in partition.Log.Retention.Removals.Take(time.WallClockMs()))
        {
            _removals?.Add(1, _topics.Of(partition.TopicPartition.Topic), new("cause", removal.Cause.ToString().ToLowerInvariant()));
            // Retention has its own event, so that frequent routine removals cannot cause it to be suppressed.
            if (removal.Cause is RemovalCause.Time or RemovalCause.Size)
                LogRetentionDeleted(partition.TopicPartition, removal.FromOffset, removal.EndOffset - 1, removal.Reason);
            else if (removal.Cause == RemovalCause.Space)
                LogFinishedRemovedEarly(partition.TopicPartition, removal.FromOffset, removal.EndOffset - 1);
            // A standby replaces its sync point every few seconds.
            else if (partition.TopicPartition.Topic != SystemTopic.SyncPoints.Name)
                LogRecordsRemoved(partition.TopicPartition, removal.FromOffset, removal.EndOffset - 1, removal.Reason);
        }
    }

    [LoggerMessage(
        EventId = EventIds.RetentionDeleted,
        Level = LogLevel.Information,
        Message = "Retention deleted the records of {Partition} from offset {Offset} to {LastOffset}: {Reason}"
    )]
    private partial void LogRetentionDeleted(TopicPartition partition, long offset, long lastOffset, string reason);

    [LoggerMessage(
        EventId = EventIds.RecordsRemoved,
        Level = LogLevel.Information,
        Message = "Removed records of {Partition} from offset {Offset} to {LastOffset}: {Reason}"
    )]
    private partial void LogRecordsRemoved(TopicPartition partition, long offset, long lastOffset, string reason);

    [LoggerMessage(
        EventId = EventIds.FinishedRemovedEarly,
        Level = LogLevel.Warning,
        Message = "Disk space is low, so the acknowledged messages of {Partition} from offset {Offset} to {LastOffset} were removed "
            + "before amqp.keep.ms. Kafka clients can no longer read them"
    )]
    private partial void LogFinishedRemovedEarly(TopicPartition partition, long offset, long lastOffset);
}
