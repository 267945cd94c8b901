using LogCluster.Storage.Checkpoints;

namespace LogCluster.Storage;

/// <summary>
/// Stores a log's <see cref="CompactionMark"/>, and the decision to refetch the log. A mark is durable before the removal or append that
/// it describes. Changes throw <see cref="IOException"/>. Thread-safe.
/// </summary>
public sealed class CompactionMarks
{
    private readonly LocalLog _log;
    private long _lastId;

    /// <summary>The log end offset at which the log stopped fetching to await its replacement; 0 without a refetch.</summary>
    private long _refetchOffset;

    /// <summary>The mark in the file; null without a valid file.</summary>
    private CompactionMark? _stored;

    internal CompactionMarks(LocalLog log, bool hasFile, long idBase)
    {
        (_log, _lastId) = (log, idBase);
        var stored = hasFile ? CompactionMarkFile.Read(log.Files.Disk, log.Files.Directory) : (CompactionMark.None, 0);
        var (mark, refetchOffset) = stored ?? (Create(log.View.LogEndOffset), 0);
        // If Kafka or 0.11.0 has continued the log, the replica may be in the ELR, where a shorter replacement would lose records.
        _refetchOffset = log.View.LogEndOffset > refetchOffset ? 0 : refetchOffset;
        _stored = hasFile ? stored?.Mark : null;
        // Kafka or 0.11.0 may have compacted the log since the file was written.
        if (
            log.CompactedOffset is { } offset
            && offset > mark.EndOffset
            && (_stored is null || !CompactionMarkFile.Covers(log.Files.Disk, log.Files.Directory, offset))
        )
            mark = Create(offset);
        log.SetMark(mark);
    }

    public CompactionMark Current => _log.View.Mark;

    /// <summary>Whether the log may contradict its leader's, so that a new copy must replace it.</summary>
    public bool RequiresRefetch => Volatile.Read(ref _refetchOffset) > 0;

    /// <summary>Whether this is an unfinished copy of a compacted log, which still ends below its compaction mark.</summary>
    public bool IsPartialCopy => _log.View is var view && view.LogEndOffset < view.Mark.EndOffset;

    /// <summary>Adopts the compaction mark of the source log that this log replicates.</summary>
    public void Adopt(CompactionMark mark) => Store(mark, refetchOffset: null);

    /// <summary>Replaces the compaction mark, using a new id that no other log has.</summary>
    public void Renew(long endOffset) => Adopt(Create(endOffset));

    /// <summary>Records that a new copy must replace this log, which must not be empty.</summary>
    /// <param name="truncationOffset">The offset to which the caller is about to truncate the log, if any.</param>
    public void RequireRefetch(long? truncationOffset = null)
    {
        var endOffset = truncationOffset ?? _log.View.LogEndOffset;
        Invariant.Check(endOffset > 0);
        Store(mark: null, endOffset);
    }

    /// <summary>
    /// Cancels any refetch and caps the compaction mark at the log end offset when this replica becomes leader. Only an unclean election
    /// requires this. The change applies even if the write fails, because followers could never reach a mark above the log end offset.
    /// </summary>
    internal void OnElected()
    {
        Invariant.Check(_log.Sync.IsHeldByCurrentThread);
        if (!RequiresRefetch && !IsPartialCopy)
            return;
        _refetchOffset = 0;
        _log.SetMark(Create(Math.Min(Current.EndOffset, _log.View.LogEndOffset)));
        Write(Current, refetchOffset: 0);
    }

    internal void CopyFrom(CompactionMarks other) => Store(other.Current, other._refetchOffset);

    /// <summary>
    /// Persists the compaction mark for removals below this offset. The caller publishes it together with the compacted segment.
    /// </summary>
    internal CompactionMark PrepareRemoval(long endOffset)
    {
        var mark = Create(Math.Max(endOffset, Current.EndOffset));
        Write(mark, _refetchOffset);
        return mark;
    }

    /// <summary>Persists that the mark accounts for a compaction up to this offset, so that a restart does not raise the mark.</summary>
    internal void OnCompacted(long offset)
    {
        Invariant.Check(_log.Sync.IsHeldByCurrentThread);
        if (_stored != Current)
            Write(Current, _refetchOffset);
        CompactionMarkFile.WriteCovered(_log.Files.Disk, _log.Files.Directory, offset);
    }

    private CompactionMark Create(long endOffset) => new(endOffset, Interlocked.Increment(ref _lastId));

    /// <summary>Persists the mark and the refetch offset. A null argument leaves its value unchanged.</summary>
    private void Store(CompactionMark? mark, long? refetchOffset)
    {
        lock (_log.Sync)
        {
            var next = (Mark: mark ?? Current, RefetchOffset: refetchOffset ?? _refetchOffset);
            if (next == (Current, _refetchOffset))
                return;
            _log.CheckUsable();
            Write(next.Mark, next.RefetchOffset);
            _refetchOffset = next.RefetchOffset;
            _log.SetMark(next.Mark);
        }
    }

    private void Write(CompactionMark mark, long refetchOffset)
    {
        CompactionMarkFile.Write(_log.Files.Disk, _log.Files.Directory, mark, refetchOffset);
        _stored = mark;
    }
}
