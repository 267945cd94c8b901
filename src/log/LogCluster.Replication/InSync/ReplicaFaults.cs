using System.Collections.Immutable;
using LogCluster.Storage;
using LogCluster.Storage.Disk;

namespace LogCluster.Replication.InSync;

/// <summary>Tracks a replica's corrupt files, log failure and full disk, and reports each fault to the node. Thread-safe.</summary>
public sealed class ReplicaFaults
{
    private readonly Partition _partition;
    private readonly ReplicationContext _context;
    private volatile bool _lacksSpace;
    private ImmutableList<LogDamage> _damage = [];

    internal ReplicaFaults(Partition partition, ReplicationContext context) => (_partition, _context) = (partition, context);

    private PartitionLog Log => _partition.Log;

    /// <summary>True if the last append failed because the disk was full. Such a follower stays out of the ISR.</summary>
    public bool LacksSpace => _lacksSpace;

    /// <summary>Clears <c>LacksSpace</c> once the disk has free space again.</summary>
    public void OnSpaceFreed() => _lacksSpace = false;

    /// <summary>True if the log is corrupt or has failed. Another replica must take over, and the log is then copied from it.</summary>
    public bool NeedsRepair => Damage is not null || Log.IsFailed;

    /// <summary>
    /// Whether the log may have missed a tombstone or marker, so that a new copy must replace it
    /// (docs/internals/replication.md#refetch-after-compaction).
    /// </summary>
    public bool RequiresRefetch => Log.Marks.RequiresRefetch;

    /// <summary>The first detected corruption that has been neither repaired nor deleted by retention; null if there is none.</summary>
    public LogDamage? Damage => _damage.IsEmpty ? null : _damage.Find(damage => damage.Offset >= Log.LogStartOffset);

    /// <summary>
    /// Reports that the batch at this offset is unreadable. Reports each file once, and ignores offsets below the log start offset.
    /// Thread-safe.
    /// </summary>
    public void ReportDamage(long offset)
    {
        var (damage, startOffset) = (new LogDamage(offset, Log.View.FileOf(offset)), Log.LogStartOffset);
        if (offset >= startOffset)
        {
            var isNew = ImmutableInterlocked.Update(ref _damage, known =>
                known.Exists(other => other.File == damage.File && other.Offset >= startOffset)
                    ? known
                    : known.RemoveAll(other => other.Offset < startOffset).Add(damage)
            );
            if (isNew)
            {
                ReportFailure(new InvalidDataException($"{damage.File} is damaged at offset {offset}."));
            }
        }
    }

    /// <summary>True when a repair has got all records of the damaged file from another replica.</summary>
    public bool IsComplete(SegmentRepair repair) => _context.Rules.IsRepaired(repair.NextOffset, repair.EndOffset);

    /// <summary>Clears the recorded damage after its file has been repaired.</summary>
    public void OnRepaired(LogDamage damage) => ImmutableInterlocked.Update(ref _damage, known => known.Remove(damage));

    /// <summary>
    /// Reports a failure if a follower has stopped fetching because its journal cannot grow. The follower then leaves the ISR; otherwise
    /// acks=all would wait for the lag timeout.
    /// </summary>
    public void ReportJournalShortage()
    {
        if (!_partition.IsSynced && Log.Journal.Shortage is { } shortage)
            ReportFailure(shortage);
    }

    internal void ReportFailure(Exception? reason = null)
    {
        if (reason is IOException fault && DiskFull.Is(fault))
            _lacksSpace = true;
        _context.ReplicaFailed?.Invoke(_partition, reason ?? new IOException($"The log of {Log.Partition} has failed and rejects writes."));
    }
}

/// <summary>Damage in a log: the offset of the first batch that cannot be served, and the path of its file.</summary>
public sealed record LogDamage(long Offset, string File);
