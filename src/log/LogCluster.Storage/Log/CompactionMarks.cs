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
    private volatile bool _requiresRefetch;

    internal CompactionMarks(LocalLog log, bool hasFile, long idBase)
    {
        (_log, _lastId) = (log, idBase);
        var stored = hasFile ? CompactionMarkFile.Read(log.Files.Disk, log.Files.Directory) : (CompactionMark.None, false);
        (var mark, _requiresRefetch) = stored ?? (Create(log.View.LogEndOffset), false);
        // Kafka or 0.11.0 may have compacted the log since the file was written.
        log.SetMark(log.CompactedOffset > mark.EndOffset ? Create(log.CompactedOffset.Value) : mark);
    }

    public CompactionMark Current => _log.View.Mark;

    /// <summary>Whether the log may contradict its leader's, so that a new copy must replace it.</summary>
    public bool RequiresRefetch => _requiresRefetch;

    /// <summary>Whether the log ends below its mark, because it is an unfinished copy of a compacted log.</summary>
    public bool IsPartialCopy => _log.View is var view && view.LogEndOffset < view.Mark.EndOffset;

    /// <summary>Adopts the compaction mark of the source log that this log replicates.</summary>
    public void Adopt(CompactionMark mark) => Store(mark, requiresRefetch: null);

    /// <summary>Sets a mark with a new id, which no other log has.</summary>
    public void Renew(long endOffset) => Adopt(Create(endOffset));

    public void RequireRefetch() => Store(mark: null, requiresRefetch: true);

    /// <summary>
    /// Makes the log authoritative, because its replica was elected. Only an unclean election changes anything here. The change takes
    /// effect even if the write fails, because followers could never reach a mark above the log end offset.
    /// </summary>
    internal void OnElected()
    {
        Invariant.Check(_log.Sync.IsHeldByCurrentThread);
        if (!_requiresRefetch && !IsPartialCopy)
            return;
        _requiresRefetch = false;
        _log.SetMark(Create(Math.Min(Current.EndOffset, _log.View.LogEndOffset)));
        Write(Current, requiresRefetch: false);
    }

    internal void CopyFrom(CompactionMarks other) => Store(other.Current, other.RequiresRefetch);

    /// <summary>Writes the mark for removals below this offset. The caller publishes it together with the compacted segment.</summary>
    internal CompactionMark PrepareRemoval(long endOffset)
    {
        var mark = Create(Math.Max(endOffset, Current.EndOffset));
        Write(mark, _requiresRefetch);
        return mark;
    }

    private CompactionMark Create(long endOffset) => new(endOffset, Interlocked.Increment(ref _lastId));

    /// <summary>Persists the mark and the refetch flag. A null argument leaves its value unchanged.</summary>
    private void Store(CompactionMark? mark, bool? requiresRefetch)
    {
        lock (_log.Sync)
        {
            var next = (Mark: mark ?? Current, RequiresRefetch: requiresRefetch ?? _requiresRefetch);
            if (next == (Current, _requiresRefetch))
                return;
            _log.CheckUsable();
            Write(next.Mark, next.RequiresRefetch);
            _requiresRefetch = next.RequiresRefetch;
            _log.SetMark(next.Mark);
        }
    }

    private void Write(CompactionMark mark, bool requiresRefetch) =>
        CompactionMarkFile.Write(_log.Files.Disk, _log.Files.Directory, mark, requiresRefetch);
}
