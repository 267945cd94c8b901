using LogCluster.Core;
using LogCluster.Storage;

namespace LogCluster.Replication.InSync;

/// <summary>
/// Changes the log of a standby partition on its leader (docs/internals/standby.md). The batches of the source cluster keep their offsets
/// and leader epochs, so followers replicate and truncate as usual. Thread-safe: every change holds the partition lock. Changes throw
/// <see cref="IOException"/> if the disk fails, or if the given leader epoch has ended.
/// </summary>
public sealed class StandbyAppends
{
    private readonly Partition _partition;
    private readonly PartitionCore _core;
    private readonly Lock _lock;
    private readonly ReplicationContext _context;
    private readonly RemovalCheck _removals;

    /// <summary>The leader epoch of the last truncation. Its follower progress is void, so it accepts no appends.</summary>
    private LeaderEpoch _truncatedEpoch = LeaderEpoch.None;

    internal StandbyAppends(Partition partition, PartitionCore core, Lock partitionLock, ReplicationContext context) =>
        (_partition, _core, _lock, _context, _removals) = (partition, core, partitionLock, context, new(partition.Log, context));

    /// <summary>
    /// The last stable offset of the sync point. A promotion may abort or truncate later records, so compaction and tiered storage must not
    /// touch them. It is 0 from a restart until the next sync point.
    /// </summary>
    public long SyncedOffset
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>Whether all records are committed, including those of an append that is in progress.</summary>
    public bool IsCommitted
    {
        get
        {
            lock (_lock)
                return _core.HighWatermark >= Log.LogEndOffset;
        }
    }

    /// <summary>Whether all in-sync followers have reported this log end offset. None of them then has a truncated record.</summary>
    public bool IsReplicated
    {
        get
        {
            lock (_lock)
                return _core.Leader is { } leader
                    && !AwaitsEpoch
                    && leader.CommittedUpTo(Log.LogEndOffset, _partition.Settings.MinInSyncReplicas, _context.MonotonicMs)
                        >= Log.LogEndOffset;
        }
    }

    /// <summary>Whether the log was truncated in the current leader epoch.</summary>
    public bool AwaitsEpoch => _truncatedEpoch == _partition.Leadership.Epoch;

    private PartitionLog Log => _partition.Log;

    /// <summary>
    /// Appends the batches of a fetch from the source. Returns false, and appends nothing, if the source may have compacted away a
    /// tombstone or transaction marker that this log lacks (docs/internals/replication.md#refetch-after-compaction).
    /// </summary>
    public bool TryAppend(LeaderEpoch epoch, in FetchedPartition response)
    {
        lock (_lock)
        {
            Require(epoch, StandbyMode.Copying);
            var step = _core.OnFetched(response, new(Log.LogStartOffset, Log.LogEndOffset, Log.LeaderEpochs))
                ?? throw new IOException("the log has changed during the fetch");
            if (step.Batches.IsEmpty)
                return true;
            if (Log.Marks.RequiresRefetch || !_removals.TryAdmit(response, step.Batches.Span))
                return false;
            if (step.RestartAt is { } startOffset)
                RestartAt(epoch, startOffset);
            // A former primary may have begun an epoch without records, which would mask the lower epochs of the source.
            if (Log.LeaderEpochs.Entries is [.., var last] && last.StartOffset == Log.LogEndOffset)
                Log.TruncateTo(Log.LogEndOffset, _context.WallClockMs);
            if (_partition.AppendAsStandby(step.Batches) is not ErrorCode.None and var error)
                throw new IOException($"the batch at offset {response.FetchOffset} cannot be appended ({error})");
            if (Log.LogEndOffset >= response.HighWatermark && !Log.Marks.IsPartialCopy)
                _removals.OnCaughtUp(response.RequestedAtMs);
        }

        _partition.SignalChange();
        return true;
    }

    /// <summary>Empties the log and starts it at an offset, because the source has deleted all earlier records.</summary>
    public void RestartAt(LeaderEpoch epoch, long offset)
    {
        lock (_lock)
        {
            Require(epoch, StandbyMode.Copying);
            Invariant.Check(offset > Log.LogEndOffset || Log.LogStartOffset == Log.LogEndOffset);
            Change(() => Log.TruncateFullyAndStartAt(offset, _context.WallClockMs));
            _core.OnRestarted(offset);
            _partition.OnLeaderLogReset();
        }
    }

    /// <summary>
    /// Saves the records from an offset on in the log directory, and truncates them. The caller must then start a new leader epoch.
    /// </summary>
    public void Truncate(LeaderEpoch epoch, long offset)
    {
        lock (_lock)
        {
            if (offset >= Log.LogEndOffset)
                return;
            Require(epoch, StandbyMode.Stopped);
            TruncatedRecords.SaveOutside(Log, offset);
            _truncatedEpoch = epoch;
            Change(() => Log.TruncateTo(offset, _context.WallClockMs));
            _core.OnTruncated(Log.LogEndOffset);
            _partition.OnLeaderLogReset();
            // Followers could never reach a compaction mark beyond the log end offset.
            if (Log.Marks.IsPartialCopy)
                Log.Marks.Renew(Log.LogEndOffset);
        }
    }

    private void Require(LeaderEpoch epoch, StandbyMode mode)
    {
        if (Log.IsFailed)
            _partition.Faults.ReportFailure();
        if (_partition.Settings.Standby != mode || !_partition.Producing.CanAppendAs(epoch))
            throw new IOException($"the leader of {_partition.TopicPartition} has changed");
        if (mode == StandbyMode.Copying && AwaitsEpoch)
            throw new IOException($"{_partition.TopicPartition} waits for a new leader epoch");
    }

    private void Change(Action change)
    {
        try
        {
            change();
        }
        catch (IOException e)
        {
            _partition.Faults.ReportFailure(e);
            throw;
        }
    }
}

/// <summary>What a standby cluster may do with a partition.</summary>
public enum StandbyMode
{
    /// <summary>The partition is not a standby's copy.</summary>
    None,

    /// <summary>The leader appends the records of the source.</summary>
    Copying,

    /// <summary>The leader copies nothing, and may truncate.</summary>
    Stopped,
}
