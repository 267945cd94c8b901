using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Node.Partitions;
using LogCluster.Replication.InSync;
using LogCluster.Storage;
using LogCluster.Storage.Directories;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Replication;

/// <summary>
/// Moves replicas between the log directories of this node while they are in use (KIP-113), one after the other. The controller learns the
/// new directory before a replica moves there (KIP-858): if that directory fails afterwards, it knows what is lost. A restart continues the
/// moves. <see cref="Begin"/> may be called from any thread; started and stopped once.
/// </summary>
public sealed partial class DirectoryMoves(
    NodeId self,
    LogDirectorySet directories,
    DirectoryAssignments assignments,
    ImageBrokers brokers,
    ReplicationQuota quota,
    TimeProvider time,
    ILogger logger
)
{
    /// <summary>The polling interval for moves that are nearly complete or blocked.</summary>
    private static readonly TimeSpan CheckInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>The retry interval for a directory assignment that the controller has not stored.</summary>
    private static readonly TimeSpan AssignmentInterval = TimeSpan.FromSeconds(5);

    private readonly AsyncSignal _wakes = new(time);

    /// <summary>When the controller was last notified of the new directory of a replica. Used by the loop only.</summary>
    private readonly Dictionary<(PartitionLog Log, LogDirectory Target), long> _assignedAt = [];

    private long WallClockMs => time.WallClockMs();

    /// <summary>
    /// Starts moving a replica, replacing any move in progress. A move to the replica's current directory only cancels that move. Throws
    /// <see cref="IOException"/>.
    /// </summary>
    public void Begin(Partition partition, LogDirectory target)
    {
        var replaced = directories.FindMove(partition.Log);
        try
        {
            directories.BeginMove(partition.Log, target, partition.TopicId, WallClockMs);
        }
        finally
        {
            if (replaced is not null && replaced.Target != target)
                AssignCurrent(partition);
        }

        _wakes.Set();
    }

    /// <summary>
    /// Reports a replica's current directory to the controller, because the metadata may name the target of a cancelled move.
    /// </summary>
    private void AssignCurrent(Partition partition) => Assign(partition, directories.Of(partition.Log));

    private void Assign(Partition partition, LogDirectory directory) =>
        assignments.Assign(partition.TopicId, partition.TopicPartition.Partition, directory.Id);

    /// <summary>Advances the moves until <see cref="Stop"/> is called.</summary>
    public async Task RunAsync(PartitionTable partitions)
    {
        while (!_wakes.IsClosed)
        {
            var wakes = _wakes.Version;
            var moves = directories.Moves;
            if (moves.Count == 0)
                _assignedAt.Clear();
            // Stops at the first replica that lacks many records, and continues with it in the next turn.
            var hasAdvanced = !quota.IsExceeded && moves.Any(move => Advance(move, partitions));
            if (hasAdvanced)
                await Task.Yield();
            else
                await _wakes.WaitAsync(wakes, moves.Count > 0 ? CheckInterval : Timeout.InfiniteTimeSpan);
        }
    }

    public void Stop() => _wakes.Close();

    /// <summary>
    /// Copies a replica's next records, and finishes the move once it has caught up. Returns true if many records remain.
    /// </summary>
    private bool Advance(LogMove move, PartitionTable partitions)
    {
        var name = move.Log.Partition;
        if (
            partitions.Find(name.Topic, name.Partition) is not { IsClosed: false, IsOffline: false, Log.IsFailed: false } partition
            || partition.Log != move.Log
        )
            return false;
        // With nothing left to copy, no write would detect the failed target, and the controller would treat the replica as lost.
        if (move.Target.Fault is { } broken)
        {
            End(partition, move, broken);
            return false;
        }

        try
        {
            var error = move.CopyNext(WallClockMs, out var bytes);
            quota.Record(bytes);
            if (error == ErrorCode.CorruptMessage)
                partition.Faults.ReportDamage(move.NextOffset);
            if (error != ErrorCode.None)
                return false;
            if (bytes >= LogMove.StepBytes)
                return true;
            Finish(partition, move);
        }
        catch (ObjectDisposedException)
        {
            // The replica was deleted meanwhile.
        }
        catch (Exception fault)
        {
            // Catch unexpected failures too, because the other moves must continue.
            End(partition, move, fault);
        }

        return false;
    }

    private void Finish(Partition partition, LogMove move)
    {
        var known = brokers
            .Image.FindTopic(partition.TopicId)
            ?.Partitions.GetValueOrDefault(partition.TopicPartition.Partition)
            ?.DirectoryOf(self);
        if (known == move.Target.Id)
        {
            if (directories.TryFinish(move, WallClockMs))
                LogReplicaMoved(partition.TopicPartition, move.Target.Path);
        }
        else if (!_assignedAt.TryGetValue((move.Log, move.Target), out var at) || time.GetElapsedTime(at) > AssignmentInterval)
        {
            _assignedAt[(move.Log, move.Target)] = time.GetTimestamp();
            Assign(partition, move.Target);
        }
    }

    /// <summary>Cancels a failed move. A full target disk also cancels it, because the other partitions there need the space.</summary>
    private void End(Partition partition, LogMove move, Exception fault)
    {
        // The replica may have been deleted meanwhile, or has another target now.
        if (directories.FindMove(move.Log)?.Target != move.Target && !move.Log.IsFailed)
            return;
        LogReplicaMoveFailed(partition.TopicPartition, move.Target.Path, fault.Message);
        AssignCurrent(partition);
        directories.EndMove(move.Log, WallClockMs);
    }

    [LoggerMessage(
        EventId = EventIds.ReplicaMoved,
        Level = LogLevel.Information,
        Message = "The log of {Partition} has moved to the log directory {Directory}"
    )]
    private partial void LogReplicaMoved(TopicPartition partition, string directory);

    [LoggerMessage(
        EventId = EventIds.ReplicaMoveFailed,
        Level = LogLevel.Error,
        Message = "Could not move the log of {Partition} to the log directory {Directory}: {Reason}"
    )]
    private partial void LogReplicaMoveFailed(TopicPartition partition, string directory, string reason);
}
