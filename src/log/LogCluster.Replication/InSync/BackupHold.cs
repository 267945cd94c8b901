using LogCluster.Storage;

namespace LogCluster.Replication.InSync;

/// <summary>Protects the records of one replica until the backup has copied them. It is not persisted. Thread-safe.</summary>
public sealed class BackupHold
{
    /// <summary>The offset below which the backup needs no records. It is 0 from a restart until the next restore point.</summary>
    public long CopiedOffset
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>
    /// The offset from which the running backup reads, even after DeleteRecords; <c>long.MaxValue</c> if no backup is running.
    /// </summary>
    public long ReadOffset
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    } = long.MaxValue;

    /// <summary>The highest offset of a DeleteRecords request that this replica has served as the leader.</summary>
    public long TrimmedOffset
    {
        get => Volatile.Read(ref field);
        internal set => Volatile.Write(ref field, value);
    }

    /// <summary>Returns the offset below which local segments may be deleted. The backup can read tiered segments remotely.</summary>
    internal long FindDeletableEnd(PartitionLog log)
    {
        var (startOffset, readOffset) = (log.LogStartOffset, ReadOffset);
        return readOffset < startOffset ? readOffset
            : log.Config.IsTiered ? long.MaxValue
            : Math.Max(CopiedOffset, startOffset);
    }
}
