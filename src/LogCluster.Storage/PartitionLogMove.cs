using LogCluster.Storage.Journals;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <content>Support for moving the log to another log directory (KIP-113).</content>
public sealed partial class PartitionLog
{
    private volatile bool _isMoving;

    /// <summary>
    /// A copy in another log directory follows this log. Compaction has to wait: it could remove a tombstone that was not copied yet, while
    /// the copy already has the records that it deletes.
    /// </summary>
    public bool IsMoving
    {
        get => _isMoving;
        internal set
        {
            lock (_sync)
                _isMoving = value;
        }
    }

    /// <summary>
    /// Continues with the files of a copy in another directory. Readers notice nothing, and changes wait. Returns the files that the log
    /// leaves behind; null if it cannot move now.
    /// </summary>
    /// <param name="complete">Gives the copy the last records, while nothing changes this log. Returns false if it cannot.</param>
    /// <param name="promote">
    /// Gives the copy its final name and opens it. If that throws, this log fails: the next start may use either copy, so neither may get
    /// more records.
    /// </param>
    internal FormerFiles? TryMove(Func<bool> complete, Func<PartitionLog> promote, LogJournal journal)
    {
        lock (_sync)
        {
            // A flush that is under way uses the files.
            if (!IsUsable || !_flushing.TryEnter())
                return null;
            try
            {
                if (!complete())
                    return null;
                var former = new FormerFiles(Directory, _view.Segments, _tail);
                ChangeOrFail(() => ContinueWith(promote()));
                (_journal, _tail, _isMoving) = (journal, null, false);
                if (Config.FlushesInGroups)
                    JoinJournal();
                return former;
            }
            finally
            {
                _flushing.Exit();
            }
        }
    }

    /// <summary>Takes over the files, but keeps the state in memory: producers may be known whose records were deleted.</summary>
    private void ContinueWith(PartitionLog copy)
    {
        Invariant.Check(copy.LogEndOffset == LogEndOffset && copy.LogStartOffset == LogStartOffset);
        (Disk, Directory, LeaderEpochs, CheckpointStale) = (copy.Disk, copy.Directory, copy.LeaderEpochs, copy.CheckpointStale);
        (_snapshots, _transactionIndexChecksums, _unflushed) = (copy._snapshots, copy._transactionIndexChecksums, copy._unflushed);
        _segmentChanges = new SegmentChanges(Disk, Directory, _producers, _snapshots, _unflushed);
        Publish(copy._view.Segments, _view.LogStartOffset, _view.LogEndOffset, -1, 0);
    }
}

/// <summary>The files of a log in the directory that it has left.</summary>
internal sealed record FormerFiles(string Directory, LogSegment[] Segments, JournaledTail? Tail)
{
    /// <summary>Afterwards the directory may be renamed and deleted: only readers that have a file open still use it.</summary>
    public void Release()
    {
        foreach (var segment in Segments)
            segment.Retire();
        // Otherwise a crash could give old records to a log that comes back to this directory.
        Tail?.Truncate(0);
    }
}
