using LogCluster.Storage.Journals;

namespace LogCluster.Storage;

/// <summary>
/// What the journal of the log directory has of one log (flush.policy=group). Everything below the log end offset is durable in the
/// segments, or has an entry in the journal. A log that joins with more than that is flushed first. Under the log's lock.
/// </summary>
internal sealed class JournaledTail(LogJournal journal, IJournaledLog log, UnflushedParts unflushed)
{
    /// <summary>
    /// The frames that may not be durable yet, each with the end of the log before its first entry. Hardly ever more than two.
    /// </summary>
    private readonly List<(long Frame, long From)> _unsynced = [];

    /// <summary>The state of the log when it joined, until that is durable.</summary>
    private (long EndOffset, long NameChanges)? _joinedAt;

    /// <summary>The log's batches go to the journal from now on.</summary>
    public void Join(long logEndOffset)
    {
        if (unflushed.RecoveryPoint == logEndOffset && !unflushed.HasNames)
            return;
        _joinedAt = (logEndOffset, unflushed.NameChanges);
        journal.Join(log);
    }

    public void Append(long from, long end, ReadOnlySpan<byte> batches)
    {
        var frame = journal.Add(log, from, end, batches);
        if (_unsynced.Count == 0 || _unsynced[^1].Frame != frame)
            _unsynced.Add((frame, from));
        // The log may have been truncated since the first entry of the frame.
        else if (_unsynced[^1].From > from)
            _unsynced[^1] = (frame, from);
    }

    /// <summary>
    /// Called before the log is truncated. The entry is durable when this returns, unless the disk is full: no crash may bring the
    /// truncated batches back behind newer ones.
    /// </summary>
    public void Truncate(long offset)
    {
        journal.Add(log, offset, offset, []);
        journal.TrySync();
    }

    /// <summary>The flush of a log that joined does not count if the log was truncated meanwhile. Then it needs another one.</summary>
    public void OnFlushed(long logEndOffset)
    {
        if (MustBeFlushed(logEndOffset))
            journal.Join(log);
    }

    private bool MustBeFlushed(long logEndOffset) =>
        _joinedAt is var (end, names) && (unflushed.RecoveryPoint < Math.Min(end, logEndOffset) || unflushed.FlushedNameChanges < names);

    /// <summary>Everything below this offset is durable, or was there before the log joined.</summary>
    public long AcknowledgeableOffset(long logEndOffset)
    {
        var durable = unflushed.RecoveryPoint;
        if (MustBeFlushed(logEndOffset))
            return durable;
        _joinedAt = null;
        while (_unsynced.Count > 0 && _unsynced[0].Frame <= journal.SyncedFrame)
            _unsynced.RemoveAt(0);
        var synced = logEndOffset;
        foreach (var (_, from) in _unsynced)
            synced = Math.Min(synced, from);
        return Math.Max(synced, durable);
    }
}
