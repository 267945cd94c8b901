using System.Collections.Immutable;
using LogCluster.Storage;
using LogCluster.Storage.Disk;

namespace LogCluster.Replication.InSync;

/// <summary>The known faults of a replica: damaged files, a failed log, a full disk. It reports each to the node. Thread-safe.</summary>
public sealed class ReplicaFaults
{
    private readonly Partition _partition;
    private readonly ReplicationContext _context;
    private volatile bool _lacksSpace;
    private ImmutableList<LogDamage> _damage = [];

    internal ReplicaFaults(Partition partition, ReplicationContext context) => (_partition, _context) = (partition, context);

    private PartitionLog Log => _partition.Log;

    /// <summary>The disk was too full for the last append. As a follower this replica stays out of the ISR meanwhile.</summary>
    public bool LacksSpace => _lacksSpace;

    /// <summary>The disk has space again.</summary>
    public void OnSpaceFreed() => _lacksSpace = false;

    /// <summary>The log cannot be trusted any more: another replica has to take over, and then this log is copied again.</summary>
    public bool NeedsRepair => Damage is not null || Log.IsFailed;

    /// <summary>The first damage that was found and not repaired yet; null without any. Retention may remove it, too.</summary>
    public LogDamage? Damage => _damage.IsEmpty ? null : _damage.Find(damage => damage.Offset >= Log.LogStartOffset);

    /// <summary>
    /// The log cannot serve the batch at this offset. Each damaged file is reported once, not counting damage below the log start offset.
    /// From any thread.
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
    public bool IsComplete(SegmentRepair repair) => _context.Failpoints.IsRepaired(repair.NextOffset, repair.EndOffset);

    /// <summary>The log has the records of this file again.</summary>
    public void OnRepaired(LogDamage damage) => ImmutableInterlocked.Update(ref _damage, known => known.Remove(damage));

    /// <summary>
    /// A follower whose journal cannot grow fetches no more. It gives up its place, or acks=all would wait until it lags.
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
