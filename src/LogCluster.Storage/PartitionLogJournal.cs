using LogCluster.Storage.Journals;

namespace LogCluster.Storage;

/// <content>The part that flush.policy=group needs: when batches may be acknowledged.</content>
public sealed partial class PartitionLog : IJournaledLog
{
    private LogConfig _config = LogConfig.Default;
    private LogJournal? _journal;
    private volatile JournaledTail? _tail;

    /// <summary>May be replaced at any time.</summary>
    public LogConfig Config
    {
        get => _config;
        set
        {
            lock (_sync)
            {
                var joins = value.FlushesInGroups && !_config.FlushesInGroups;
                _config = value;
                Active.Configure(value.Indexes);
                if (joins)
                    JoinJournal();
            }
        }
    }

    /// <summary>
    /// Everything below this offset may be acknowledged, and counts for the high watermark. With flush.policy=group it is durable.
    /// Otherwise it is the log end offset.
    /// </summary>
    public long AcknowledgeableOffset
    {
        get
        {
            if (_tail is null)
                return LogEndOffset;
            // The log may move to another directory, and so to another journal, while this thread waits for the lock.
            lock (_sync)
                return _tail?.AcknowledgeableOffset(_view.LogEndOffset) ?? _view.LogEndOffset;
        }
    }

    /// <summary>Why <see cref="AcknowledgeableOffset"/> cannot advance now, such as a full disk; null while the journal can grow.</summary>
    public IOException? JournalShortage => _journal?.Shortage;

    /// <summary>Called without a lock after <see cref="AcknowledgeableOffset"/> advanced because more became durable.</summary>
    public Action? Synced { get; set; }

    bool IJournaledLog.IsClosed => _closed;

    void IJournaledLog.OnSynced() => Synced?.Invoke();

    void IJournaledLog.StartWriteBack()
    {
        var view = View;
        view.Segments[^1].StartWriteBack(view.SizeOf(view.Segments.Length - 1));
    }

    /// <summary>Called once, by the log directory.</summary>
    /// <param name="hasEntries">The journal may have entries of this log already.</param>
    internal void UseJournal(LogJournal journal, bool hasEntries = false)
    {
        lock (_sync)
        {
            _journal = journal;
            if (hasEntries)
                _tail = new JournaledTail(journal, this, _unflushed);
            if (Config.FlushesInGroups)
                JoinJournal();
        }
    }

    /// <summary>The log is deleted. Without this a crash could give its records to the next topic of the same name.</summary>
    internal void LeaveJournal()
    {
        lock (_sync)
            _tail?.Truncate(0);
    }

    private void JoinJournal()
    {
        if (_journal is null)
            return;
        _tail ??= new JournaledTail(_journal, this, _unflushed);
        _tail.Join(_view.LogEndOffset);
    }

    private void AddToJournal(long from, ReadOnlyMemory<byte> batches)
    {
        if (Config.FlushesInGroups)
            _tail?.Append(from, _view.LogEndOffset, batches.Span);
    }
}
