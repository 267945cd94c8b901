using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Producers;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// The segments, files and producer state that the components of a <see cref="PartitionLog"/> share. A component holds <see cref="Sync"/>
/// during a change, and then publishes a new <see cref="View"/> for readers.
/// </summary>
internal sealed class LocalLog
{
    private volatile LogView _view;
    private volatile bool _failed;
    private volatile bool _closed;
    private long _compactedOffset = -1;
    private long _copiedEndOffset = -1;

    public LocalLog(IDisk disk, string directory, TopicPartition partition, LogConfig config, LoadedLog loaded)
    {
        (Partition, Config, Producers) = (partition, config, loaded.Producers);
        HasChanged = loaded.Report.HasChanges || loaded.LogEndOffset == loaded.Segments[0].BaseOffset;
        var unflushed = UnflushedParts.Of(disk, directory, loaded, HasChanged);
        var segments = new SegmentChanges(disk, directory, Producers, loaded.Snapshots, unflushed);
        Files = new LogFiles(disk, directory, segments, loaded.Epochs, loaded.Snapshots, loaded.Checksums, loaded.Gapless, unflushed);
        loaded.Epochs.IsDurable |= config.IsTiered;
        _view = new LogView([.. loaded.Segments], loaded.LogStartOffset, loaded.LogEndOffset, FirstUnstableOffset, -1, 0);
    }

    public Lock Sync { get; } = new();

    public TopicPartition Partition { get; }

    public Uuid? TopicId { get; set; }

    public LogConfig Config { get; set; }

    public LogFiles Files { get; private set; }

    public ProducerStateTable Producers { get; }

    public LogView View => _view;

    public LogSegment Active => _view.Segments[^1];

    /// <summary>True if the log has changed since the last clean shutdown.</summary>
    public bool HasChanged { get; private set; }

    public bool IsFailed => _failed;

    public bool IsClosed => _closed;

    public bool IsUsable => !_closed && !_failed;

    private long FirstUnstableOffset => Producers.FirstUnstableOffset ?? LogView.NoOffset;

    /// <summary>The offset below which the log is compacted; null if it never was. The log directory checkpoints it.</summary>
    public long? CompactedOffset
    {
        get => Volatile.Read(ref _compactedOffset) is var offset and >= 0 ? offset : null;
        set => Volatile.Write(ref _compactedOffset, value ?? -1);
    }

    /// <inheritdoc cref="LogTier.Remote"/>
    public IRemoteLog? Remote
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <inheritdoc cref="LogTier.CopiedEndOffset"/>
    public long CopiedEndOffset
    {
        get => Volatile.Read(ref _copiedEndOffset);
        set => Volatile.Write(ref _copiedEndOffset, value);
    }

    public void CheckUsable()
    {
        ObjectDisposedException.ThrowIf(_closed, this);
        if (_failed)
            throw new IOException($"the log {Partition} has failed and accepts no changes until it is opened again");
    }

    /// <summary>Runs an irreversible change, and marks the log as failed if it throws.</summary>
    public void ChangeOrFail(Action change)
    {
        try
        {
            change();
        }
        catch
        {
            _failed = true;
            throw;
        }
    }

    public void RollAt(long baseOffset, long wallClockMs, bool keepsActive = true)
    {
        var segments = Files.Segments.Roll(_view, baseOffset, Config, wallClockMs, keepsActive);
        Files.Gapless.Extend(baseOffset == _view.LogEndOffset ? Active.BaseOffset : baseOffset, baseOffset);
        Publish(segments, _view.LogStartOffset, _view.LogEndOffset, -1, 0);
    }

    public void Publish(LogSegment[] segments, long logStartOffset, long logEndOffset, long lastAppendOffset, int lastAppendPosition)
    {
        Invariant.Check(Sync.IsHeldByCurrentThread);
        HasChanged = true;
        _view = new LogView(segments, logStartOffset, logEndOffset, FirstUnstableOffset, lastAppendOffset, lastAppendPosition)
        {
            Mark = _view.Mark,
        };
    }

    /// <summary>Publishes a compaction mark atomically with the compacted segments that it describes.</summary>
    public void SetMark(CompactionMark mark, LogSegment[]? segments = null)
    {
        HasChanged |= segments is not null;
        _view = new LogView(
            segments ?? _view.Segments,
            _view.LogStartOffset,
            _view.LogEndOffset,
            FirstUnstableOffset,
            _view.LastAppendOffset,
            _view.LastAppendPosition
        )
        {
            Mark = mark,
        };
    }

    public void PublishWith(long logStartOffset, LogSegment[]? segments = null) =>
        Publish(segments ?? _view.Segments, logStartOffset, _view.LogEndOffset, _view.LastAppendOffset, _view.LastAppendPosition);

    /// <summary>Stops tracking transactions whose markers are below the offset, so that the last stable offset can advance.</summary>
    public void ForgetTransactionsBelow(long offset)
    {
        var hasRemoved = Producers.RemoveTransactionsEndedBelow(offset);
        if (hasRemoved)
            PublishWith(_view.LogStartOffset);
    }

    /// <summary>Marks the log as failed. It rejects further changes, because its files may differ from its in-memory state.</summary>
    public void Fail() => _failed = true;

    /// <summary>
    /// Switches this log to the files of its copy. Retains the current producer state, because the producers' records may have been
    /// deleted.
    /// </summary>
    public void ContinueWith(LocalLog copy)
    {
        Invariant.Check(copy.View.LogEndOffset == _view.LogEndOffset && copy.View.LogStartOffset == _view.LogStartOffset);
        var files = copy.Files;
        Files = files with { Segments = new SegmentChanges(files.Disk, files.Directory, Producers, files.Snapshots, files.Unflushed) };
        Publish(copy.View.Segments, _view.LogStartOffset, _view.LogEndOffset, -1, 0);
    }

    /// <summary>Closes the files without saving anything: after a failure, or before the directory is deleted.</summary>
    public void Close()
    {
        lock (Sync)
        {
            _closed = true;
            foreach (var segment in _view.Segments)
                segment.Close();
        }
    }
}

/// <summary>The files of a log in one directory. A move to another log directory replaces all of them at once.</summary>
internal sealed record LogFiles(
    IDisk Disk,
    string Directory,
    SegmentChanges Segments,
    LeaderEpochHistory Epochs,
    ProducerSnapshotFiles Snapshots,
    TransactionIndexChecksums Checksums,
    GaplessRange Gapless,
    UnflushedParts Unflushed
);
