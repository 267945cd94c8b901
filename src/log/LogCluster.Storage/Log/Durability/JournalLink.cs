using LogCluster.Storage.Journals;

namespace LogCluster.Storage;

/// <summary>
/// Connects a log to the journal of its log directory (flush.policy=group), and says which of its batches may be acknowledged. Thread-safe.
/// </summary>
public sealed class JournalLink : IJournaledLog
{
    private readonly LocalLog _log;
    private LogJournal? _journal;
    private volatile JournaledTail? _tail;

    internal JournalLink(PartitionLog owner, LocalLog log) => (Owner, _log) = (owner, log);

    internal PartitionLog Owner { get; }

    /// <summary>The tracker of this log's journal entries and pending flushes; null until one is needed. Requires the log's lock.</summary>
    internal JournaledTail? Tail => _tail;

    TopicPartition IJournaledLog.Partition => _log.Partition;

    Uuid? IJournaledLog.TopicId => _log.TopicId;

    long IJournaledLog.LogEndOffset => _log.View.LogEndOffset;

    long IJournaledLog.RecoveryPoint => _log.Files.Unflushed.RecoveryPoint;

    bool IJournaledLog.IsClosed => _log.IsClosed;

    /// <summary>
    /// The offset below which records may be acknowledged and count toward the high watermark. It is the log end offset, unless
    /// <c>flush.policy=group</c> or the <see cref="LogConfig.FlushFilter"/> requires a flush first.
    /// </summary>
    public long AcknowledgeableOffset
    {
        get
        {
            if (_tail is null)
                return _log.View.LogEndOffset;
            // The log may move to another directory, and so to another journal, while this thread waits for the lock.
            lock (_log.Sync)
                return _tail?.AcknowledgeableOffset(_log.View.LogEndOffset) ?? _log.View.LogEndOffset;
        }
    }

    /// <summary>Why <see cref="AcknowledgeableOffset"/> cannot advance now, such as a full disk; null while the journal can grow.</summary>
    public IOException? Shortage => _journal?.Shortage;

    /// <summary>Called without a lock after a flush has advanced <see cref="AcknowledgeableOffset"/>.</summary>
    public Action? Synced { get; set; }

    /// <summary>
    /// Called without a lock when a journal bypass flush has failed the log. A follower makes no further append that would reveal the
    /// failure.
    /// </summary>
    public Action<Exception>? FlushFailed { get; set; }

    /// <summary>
    /// Schedules a flush of all earlier records, if the log has a <see cref="LogConfig.FlushFilter"/>. Call it when the filter starts to
    /// select records that it has skipped so far.
    /// </summary>
    public void FlushSkipped()
    {
        lock (_log.Sync)
        {
            if (_log.Config.FlushFilter is not null)
                RequireFlush(Owner.RecoveryPoint);
        }
    }

    void IJournaledLog.OnSynced() => Synced?.Invoke();

    void IJournaledLog.AddFlushMark()
    {
        lock (_log.Sync)
        {
            if (_log.IsUsable && _log.Config.FlushesInGroups && _tail is not null)
                _journal!.AddFlushMark(this);
        }
    }

    /// <summary>
    /// Runs a step of a bypass flush. Returns false if a file could not be opened or written, so the flush must be retried. A log that has
    /// failed or is closed needs no retry.
    /// </summary>
    internal bool TryFlush(Action step)
    {
        try
        {
            step();
            return true;
        }
        catch (Exception e) when (e is IOException or ObjectDisposedException)
        {
            if (_log.IsFailed)
                FlushFailed?.Invoke(e);
            return !_log.IsUsable;
        }
    }

    void IJournaledLog.StartWriteBack()
    {
        var view = _log.View;
        view.Segments[^1].StartWriteBack(view.SizeOf(view.Segments.Length - 1));
    }

    /// <summary>Attaches the log to a log directory's journal, after the log was opened in or moved to that directory.</summary>
    /// <param name="hasEntries">The journal may have entries of this log already.</param>
    internal void Attach(LogJournal journal, bool hasEntries = false)
    {
        lock (_log.Sync)
        {
            _journal = journal;
            _tail = hasEntries ? new JournaledTail(journal, this, _log.Files.Unflushed) : null;
            if (_log.Config.FlushesInGroups)
                Join();
            else
                FlushSkipped();
        }
    }

    /// <summary>
    /// Detaches a removed log. Its entries are invalidated later, so that crash recovery does not replay them into a new log of the same
    /// name.
    /// </summary>
    internal void Leave()
    {
        if (_tail is not null)
            _journal?.Forget(this);
    }

    /// <summary>Starts journaling the log's appends. Requires the log's lock.</summary>
    internal void Join() => Track()?.Join(_log.View.LogEndOffset);

    /// <summary>Journals newly appended batches, or schedules a flush if the flush filter selects one. Requires the log's lock.</summary>
    internal void Append(long from, ReadOnlyMemory<byte> batches, DeferredValues? deferred)
    {
        Invariant.Check(_log.Sync.IsHeldByCurrentThread);
        if (_log.Config.FlushesInGroups)
            _tail?.Append(from, _log.View.LogEndOffset, batches.Span, deferred);
        else if (_log.Config.FlushFilter is { } filter && SelectsAny(filter, batches.Span, deferred))
            RequireFlush(from);
    }

    /// <summary>
    /// Schedules a flush, and withholds acknowledgements from this offset on until the flush completes. Requires the log's lock.
    /// </summary>
    private void RequireFlush(long from)
    {
        if (Track() is { } tail && from < _log.View.LogEndOffset)
            tail.Bypass(from, _log.View.LogEndOffset);
    }

    private JournaledTail? Track() => _journal is null ? null : _tail ??= new JournaledTail(_journal, this, _log.Files.Unflushed);

    private static bool SelectsAny(IFlushFilter filter, ReadOnlySpan<byte> batches, DeferredValues? deferred)
    {
        deferred?.CopyIn();
        foreach (var batch in new RecordBatchEnumerator(batches))
        {
            if (filter.RequiresFlush(batch))
                return true;
        }

        return false;
    }
}
