using System.Collections.Concurrent;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Partitions;

/// <summary>
/// Remembers where the logs of recently deleted topics ended, so that a restore does not reuse their offsets. The next restore
/// point persists them. Thread-safe.
/// </summary>
public sealed class DeletedLogs
{
    /// <summary>Limits the list to about one megabyte.</summary>
    public const int CountMax = 10_000;

    private readonly ConcurrentQueue<RestorePoint.DeletedLog> _logs = new();

    public DeletedLogList Describe() => new() { Logs = [.. _logs] };

    /// <summary>Records a closed replica, unless consumers may have read beyond its end or could not read it at all.</summary>
    internal void Add(Partition partition, NodeId self, long wallClockMs)
    {
        if (partition.Settings.IsHidden || !partition.Leadership.InSyncReplicas.Contains(self))
            return;
        _logs.Enqueue(
            new()
            {
                Topic = partition.TopicPartition.Topic,
                TopicId = partition.TopicId,
                Partition = partition.TopicPartition.Partition,
                EndOffset = partition.Log.LogEndOffset,
                DeletedAtMs = wallClockMs,
            }
        );
        if (_logs.Count > CountMax)
            _logs.TryDequeue(out _);
    }
}
