namespace LogCluster.Storage.Journals;

/// <summary>
/// The group commit journal of a log directory (<c>flush.policy=group</c>): one flush makes the appends of all its logs durable. Appenders
/// add entries to an in-memory frame, which is written while the next frame fills. Only crash recovery reads the journal.
/// <see cref="Trim"/> removes a file once its batches are durable in the segments. Thread-safe.
/// <para>
/// A frame is <em>open</em> while it accepts entries, then <em>current</em> until it is durable. <see cref="TrySyncDirectly"/> starts the
/// write of the current frame and later finishes it, without blocking. <see cref="TrySync"/> blocks, and handles every other case: a file
/// that must be created or extended, a full disk, and a file system without direct I/O.
/// </para>
/// </summary>
public sealed class LogJournal : IDisposable
{
    /// <summary>The number of files in a journal at its size limit.</summary>
    private const int FilesMax = 8;

    /// <summary>The frame size above which the appending thread writes the frame itself, which applies backpressure to producers.</summary>
    private const int FrameBytesMax = 16 << 20;

    /// <summary>
    /// The limit on a frame's initial capacity, which is twice the previous frame's size. Growing a frame would block all appenders.
    /// </summary>
    private static int CapacityBytesMax => Knob.Of(4 << 20, min: JournalFrame.HeaderBytes);

    /// <summary>
    /// The journal bytes after which the write-back of the segments starts. That keeps their next flush short, so that it does not delay
    /// acknowledgements.
    /// </summary>
    private static int WriteBackIntervalBytes => Knob.Of(4 << 20, min: 4 << 10);

    private readonly Lock _adding = new();

    /// <summary>Held during disk I/O. Lock order: a log's lock first, then this lock.</summary>
    private readonly Lock _writing = new();
    private readonly IDisk _disk;
    private readonly string _directory;
    private readonly TimeProvider _time;
    private readonly JournalWriter _writer;
    private readonly Action<IOException> _failed;
    private readonly List<JournalFile> _files = [];
    private readonly List<IJournaledLog> _joined = [];

    /// <summary>The removed logs whose entries are still valid. Requires the lock on the file list.</summary>
    private readonly List<ClosedLog> _removed = [];
    private List<IJournaledLog> _synced = [];
    private JournalFrame _next;

    /// <summary>The frame being written. It is retained for a retry while the disk is full.</summary>
    private JournalFrame? _current;
    private long _currentSince;
    private long _bytesSinceWriteBack;
    private long _syncedFrame;

    /// <summary>Why the current frame has to wait: the disk is full, or the process has no file descriptor left.</summary>
    private volatile IOException? _shortage;
    private volatile bool _isClosed;

    /// <summary>Creates the journal of a log directory.</summary>
    /// <param name="bytesMax">The journal size above which logs are flushed, so that files can be removed.</param>
    /// <param name="failed">
    /// Called when the journal cannot be written or flushed. Nothing in it can be trusted then, so the log directory must go offline.
    /// </param>
    /// <param name="flushLogs">Flushes the logs that bypass the journal.</param>
    internal LogJournal(
        IDisk disk,
        string directory,
        long bytesMax,
        Random syncMarkers,
        TimeProvider time,
        Action<IOException> failed,
        LogsFlush flushLogs
    )
    {
        (_disk, _directory, _failed, _next) = (disk, directory, failed, new JournalFrame(1));
        (_time, Bypass) = (time, new JournalBypass(flushLogs));
        Spares = new SpareFiles(disk, directory, _time);
        _writer = new JournalWriter(disk, directory, bytesMax / FilesMax, Spares, syncMarkers, _time);
    }

    /// <summary>
    /// Returns whether a log directory contains journal files, which means that no clean shutdown followed the last journal write.
    /// </summary>
    public static bool HasFilesIn(IDisk disk, string directory) => JournalFile.FindAll(disk, directory).Count > 0;

    /// <summary>
    /// Called after each frame's first entry, to schedule a sync and <see cref="Notify"/>. Runs under locks, so it must not do the work
    /// itself.
    /// </summary>
    public Action? EntryAdded { get; set; }

    /// <summary>Called when logs should be flushed or files may be obsolete. Runs under locks, so it must only schedule the work.</summary>
    public Action? MaintenanceDue { get; set; }

    public JournalBypass Bypass { get; }

    internal SpareFiles Spares { get; }

    /// <summary>The number of the latest durable frame.</summary>
    internal long SyncedFrame => Volatile.Read(ref _syncedFrame);

    /// <summary>The number of the frame that currently accepts entries. The value may be stale immediately.</summary>
    internal long OpenFrame => Volatile.Read(ref _next).Number;

    /// <summary>Adds an entry for an append or truncation, and returns the number of its frame.</summary>
    /// <param name="from">The log end offset before the append.</param>
    /// <param name="batches">The appended batches, which are copied; empty for a truncation.</param>
    internal long Add(IJournaledLog log, long from, long end, ReadOnlySpan<byte> batches)
    {
        bool isDue;
        JournalFrame frame;
        lock (_adding)
        {
            frame = _next;
            isDue = frame.IsEmpty;
            frame.Add(log, from, end, batches);
        }

        if (isDue)
            EntryAdded?.Invoke();
        if (frame.SizeBytes > FrameBytesMax)
            TrySync();
        return frame.Number;
    }

    /// <summary>Adds a flush mark, which nothing waits for. Requires the log's lock, so that it precedes a later truncation.</summary>
    internal void AddFlushMark(IJournaledLog log)
    {
        lock (_adding)
            _next.AddFlushMark(log, log.RecoveryPoint);
        EntryAdded?.Invoke();
    }

    /// <summary>
    /// The error that prevents the journal from growing, or null. Appends are rejected meanwhile, because they could not be acknowledged.
    /// </summary>
    internal IOException? Shortage =>
        _shortage is { } fault ? new($"The journal in {_directory} cannot grow: {fault.Message}", fault.HResult) : null;

    /// <summary>
    /// Enables <see cref="TrySyncDirectly"/>, and returns the descriptor that signals when to call it again. Returns null if the file
    /// system does not support direct I/O. Call it once.
    /// </summary>
    public int? EnableDirectWrites()
    {
        lock (_writing)
            return _writer.EnableDirectWrites();
    }

    /// <summary>
    /// Finishes a completed write, and starts writing the open frame, without waiting for the disk. Returns false if the caller must run
    /// <see cref="TrySync"/> on a thread that may block. Throws <see cref="IOException"/> when the log directory has failed.
    /// </summary>
    public bool TrySyncDirectly()
    {
        if (!_writing.TryEnter())
            return false;
        try
        {
            if (_isClosed || _writer.IsInFlight)
                return true;
            if (_writer.HasStarted)
                FinishDirectWrite();
            // A frame that has failed before also takes the blocking path.
            if (_current is not null || Volatile.Read(ref _next).SizeBytes > _writer.DirectBytesMax)
                return false;
            return !TryTakeNext() || _writer.TryStart(_current!);
        }
        finally
        {
            _writing.Exit();
        }
    }

    /// <summary>
    /// Makes all previously added entries durable. Returns false while the disk is full or no file can be opened; a later call then
    /// retries. Throws <see cref="IOException"/> when the log directory has failed.
    /// </summary>
    public bool TrySync()
    {
        lock (_writing)
        {
            if (_isClosed)
                return true;
            if (_writer.HasStarted)
                FinishDirectWrite();
            return (_current is null || TryWrite(_current)) && (!TryTakeNext() || TryWrite(_current!));
        }
    }

    private bool TryTakeNext()
    {
        lock (_adding)
        {
            if (_next.IsEmpty)
                return false;
            (_current, _next) = (_next, new JournalFrame(_next.Number + 1, (int)Math.Min(2L * _next.SizeBytes, CapacityBytesMax)));
        }

        _current.Pad(_disk.BlockBytes);
        _currentSince = _time.GetTimestamp();
        return true;
    }

    /// <summary>Waits for the started write. Unless the device has failed, a frame that it could not write remains current.</summary>
    private void FinishDirectWrite()
    {
        try
        {
            _writer.Finish(_current!);
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            return;
        }
        catch (IOException fault)
        {
            _failed(fault);
            throw;
        }

        OnDurable(_current!);
    }

    private bool TryWrite(JournalFrame frame)
    {
        try
        {
            if (!TryAppend(frame))
                return false;
            // A failed flush is never retried, because the operating system may have dropped the unwritten pages.
            _writer.Flush(frame);
        }
        catch (IOException fault) when (OutOfHandles.Is(fault))
        {
            _shortage = fault;
            return false;
        }
        catch (IOException fault)
        {
            _failed(fault);
            throw;
        }

        OnDurable(frame);
        return true;
    }

    private bool TryAppend(JournalFrame frame)
    {
        try
        {
            if (!_writer.HasRoomFor(frame))
            {
                double growth;
                lock (_files)
                    growth = _files is [.., var last] ? last.WantedGrowth : 1;
                var file = new JournalFile(_writer.StartFile(frame.Number, growth));
                lock (_files)
                    _files.Add(file);
            }

            _writer.Write(frame);
            return true;
        }
        catch (IOException fault) when (DiskFull.Is(fault))
        {
            _writer.RemovePartialFrame();
            _shortage = fault;
            MaintenanceDue?.Invoke();
            return false;
        }
    }

    private void OnDurable(JournalFrame frame)
    {
        Invariant.Check(_writing.IsHeldByCurrentThread && frame.Number > SyncedFrame);
        _shortage = null;
        var isFirstOfFile = Note(frame) == 1;
        Volatile.Write(ref _syncedFrame, frame.Number);
        lock (_adding)
            _synced.AddRange(frame.Ends.Keys);
        Bypass.OnJournaled(frame.SizeBytes, _time.GetElapsedTime(_currentSince));
        _bytesSinceWriteBack += frame.SizeBytes;
        frame.Dispose();
        _current = null;
        // Maintenance flushes the previous file's logs. Any earlier, that would delay the flush of the new file's name.
        if (!isFirstOfFile && _bytesSinceWriteBack < WriteBackIntervalBytes)
            return;
        _bytesSinceWriteBack = 0;
        MaintenanceDue?.Invoke();
    }

    /// <summary>Adds a frame to the latest file, and returns that file's frame count.</summary>
    private int Note(JournalFrame frame)
    {
        lock (_files)
        {
            foreach (var (log, end) in frame.Ends)
                _files[^1].Note(log, end);
            return ++_files[^1].FrameCount;
        }
    }

    /// <summary>
    /// Drops the references to a removed log, and schedules its entries for <see cref="InvalidateRemoved"/>. An idle journal retains its
    /// file, and would otherwise keep the log in memory.
    /// </summary>
    internal void Forget(IJournaledLog log)
    {
        lock (_files)
        {
            _files.ForEach(file => file.Forget(log));
            _removed.Add(new(log.Partition, log.TopicId));
        }
    }

    /// <summary>Returns the paths of the files that are retained for a log that could not be opened.</summary>
    internal HashSet<string> FindFilesOfUnopened(TopicPartition partition)
    {
        lock (_files)
            return
            [
                with(StringComparer.Ordinal),
                .. _files.Where(file => file.Unopened.Any(log => log.Partition == partition)).Select(file => file.Path),
            ];
    }

    /// <summary>
    /// Stops retaining files for a log that could not be opened, and schedules its entries for <see cref="InvalidateRemoved"/>.
    /// </summary>
    internal void ForgetUnopened(TopicPartition partition)
    {
        lock (_files)
        {
            _removed.AddRange(_files.SelectMany(file => file.Unopened).Where(log => log.Partition == partition).Distinct());
            _files.ForEach(file => file.Unopened.RemoveWhere(log => log.Partition == partition));
        }

        MaintenanceDue?.Invoke();
    }

    /// <summary>
    /// Invalidates the entries of all removed logs with one write. Call it before a log is added to the directory. Until then, recovery
    /// ignores those entries, because their partitions have no log.
    /// </summary>
    internal void InvalidateRemoved()
    {
        List<ClosedLog> removed;
        lock (_files)
        {
            removed = [.. _removed];
            _removed.Clear();
        }

        if (removed.Count == 0)
            return;
        lock (_adding)
            removed.ForEach(log => _next.Add(log, 0, 0, []));
        EntryAdded?.Invoke();
        TrySync();
    }

    /// <summary>Notifies the logs whose entries became durable.</summary>
    public void Notify()
    {
        List<IJournaledLog> synced;
        lock (_adding)
        {
            if (_synced.Count == 0)
                return;
            (synced, _synced) = (_synced, []);
        }

        foreach (var log in synced)
            log.OnSynced();
    }

    /// <summary>Starts the write-back of the segments that have entries in the latest file. May block.</summary>
    internal void StartWriteBack()
    {
        List<IJournaledLog> logs;
        lock (_files)
            logs = _files.Count == 0 ? [] : [.. _files[^1].Logs];
        logs.ForEach(log => log.StartWriteBack());
    }

    /// <summary>Schedules a one-time flush of a log whose existing batches are neither durable nor journaled.</summary>
    internal void Join(IJournaledLog log)
    {
        lock (_adding)
            _joined.Add(log);
        MaintenanceDue?.Invoke();
    }

    /// <summary>
    /// Returns the logs to flush now: newly joined logs, and those with entries in files that predate startup, exceed the size limit, or
    /// are worth recycling.
    /// </summary>
    internal IReadOnlyCollection<IJournaledLog> TakeUnflushed()
    {
        var logs = new HashSet<IJournaledLog>();
        lock (_adding)
        {
            logs.UnionWith(_joined);
            _joined.Clear();
        }

        lock (_files)
        {
            foreach (var file in _files.Take(_files.Count > FilesMax ? _files.Count - (FilesMax / 2) : _files.Count(file => file.IsOld)))
                logs.UnionWith(file.Unflushed);
            foreach (var file in _files.SkipLast(1).Where(file => file.IsWorthRecycling))
                logs.UnionWith(file.Unflushed);
        }

        return logs;
    }

    /// <summary>Called when these logs were flushed, so that they no longer need the journal.</summary>
    internal void OnFlushed(IReadOnlyCollection<IJournaledLog> logs)
    {
        lock (_adding)
            _synced.AddRange(logs);
        EntryAdded?.Invoke();
    }

    /// <summary>Removes the files whose batches are durable in the segments.</summary>
    /// <param name="recycles">Whether the disk has room for <see cref="SpareFiles"/>.</param>
    internal void Trim(bool recycles)
    {
        var obsolete = new List<JournalFile>();
        lock (_files)
        {
            var past = _files.Take(_files is [.., { IsOld: false }] ? _files.Count - 1 : _files.Count);
            foreach (var (index, file) in past.Index())
            {
                // Truncation entries are needed as long as an older file exists.
                if (!_isClosed && file.IsObsolete && (obsolete.Count == index || !file.HasTruncations))
                    obsolete.Add(file);
            }
        }

        Remove(obsolete, recycles);
    }

    private void Remove(List<JournalFile> files, bool recycles)
    {
        if (files.Count == 0)
            return;
        var spares = new List<string>();
        foreach (var file in files)
        {
            if (file.IsDamaged)
                _disk.Rename(file.Path, _disk.UnusedPath(file.Path + ".damaged"));
            else if (recycles && !file.IsOld)
                spares.Add(Spares.Retire(file.Path));
            else
                _disk.DeleteFile(file.Path);
        }

        // Until this flush, a crash could restore the deleted files, so truncation entries are still needed.
        _disk.FlushDirectory(_directory);
        lock (_files)
            _files.RemoveAll(files.Contains);
        Spares.Add(spares);
    }

    /// <summary>Adopts the journal files from before a crash, after their entries were replayed.</summary>
    /// <param name="nextFrame">A frame number greater than any in the files.</param>
    /// <param name="removed">The logs with valid entries that no longer exist.</param>
    internal void Adopt(IEnumerable<JournalFile> files, long nextFrame, IEnumerable<ClosedLog> removed)
    {
        lock (_files)
        {
            _files.AddRange(files);
            _removed.AddRange(removed);
        }

        _next = new JournalFrame(nextFrame);
        _syncedFrame = nextFrame - 1;
    }

    /// <summary>Deletes the journal after all logs were flushed and closed.</summary>
    internal void Delete()
    {
        Dispose();
        List<JournalFile> files;
        lock (_files)
        {
            // Truncations void entries in the files before them.
            var firstKept = _files.FindIndex(file => file.IsKept);
            files = [.. _files.Where((file, index) => !file.IsKept && !(file.HasTruncations && firstKept >= 0 && firstKept < index))];
        }

        Remove(files, recycles: false);
        Spares.DeleteAll();
    }

    /// <summary>Closes the journal, and leaves its files for the next startup.</summary>
    public void Dispose()
    {
        lock (_writing)
        {
            // Trim must not assume that logs closed after this point were flushed.
            lock (_files)
                _isClosed = true;
            _writer.Dispose();
        }
    }
}
