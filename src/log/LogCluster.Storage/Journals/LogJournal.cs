namespace LogCluster.Storage.Journals;

/// <summary>
/// The group commit journal of a log directory (<c>flush.policy=group</c>): one flush makes the appends of all its logs durable. Appenders
/// add entries to an in-memory frame; <see cref="TrySync"/> writes and flushes it while the next frame fills. Only crash recovery reads the
/// journal. <see cref="Trim"/> deletes a file once its batches are durable in the segments. No file exists unless a topic uses this policy.
/// Thread-safe.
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
    /// The space to preallocate with zeros for small frames. Overwriting it leaves the file length unchanged, so a flush writes no
    /// metadata.
    /// </summary>
    private static int ZerosAheadBytes => Knob.Of(64 << 10, min: 2 << 10);

    private static readonly byte[] PageOfZeros = new byte[4_096];

    private readonly Lock _adding = new();

    /// <summary>Held during disk I/O. Lock order: a log's lock first, then this lock.</summary>
    private readonly Lock _writing = new();
    private readonly IDisk _disk;
    private readonly string _directory;
    private readonly long _fileBytesMax;
    private readonly int _syncMarker;
    private readonly Action<IOException> _failed;
    private readonly List<JournalFile> _files = [];
    private readonly List<IJournaledLog> _joined = [];
    private List<IJournaledLog> _synced = [];
    private JournalFrame _next;

    /// <summary>The frame being written. It is retained for a retry while the disk is full.</summary>
    private JournalFrame? _current;
    private IDiskFile? _file;
    private long _position;

    /// <summary>The end of the preallocated zeros. Recovery treats them as a torn write.</summary>
    private long _zerosEnd;
    private long _syncedFrame;

    /// <summary>Why the current frame has to wait: the disk is full, or the process has no file descriptor left.</summary>
    private volatile IOException? _shortage;
    private volatile bool _isClosed;

    /// <summary>Creates the journal of a log directory.</summary>
    /// <param name="bytesMax">The journal size above which logs are flushed, so that files can be deleted.</param>
    /// <param name="syncMarker">A positive number that clients cannot guess; see <see cref="JournalFrame"/>.</param>
    /// <param name="failed">
    /// Called when the journal cannot be written or flushed. Nothing in it can be trusted then, so the log directory must go offline.
    /// </param>
    internal LogJournal(IDisk disk, string directory, long bytesMax, int syncMarker, Action<IOException> failed) =>
        (_disk, _directory, _fileBytesMax, _syncMarker, _failed, _next) = (
            disk,
            directory,
            bytesMax / FilesMax,
            syncMarker,
            failed,
            new JournalFrame(syncMarker, 1)
        );

    /// <summary>
    /// Returns whether a log directory contains journal files, which means that no clean shutdown followed the last journal write.
    /// </summary>
    public static bool HasFilesIn(IDisk disk, string directory) => JournalFile.FindAll(disk, directory).Count > 0;

    /// <summary>
    /// Called after each frame's first entry and after its last announced entry, to schedule <see cref="TrySync"/> and
    /// <see cref="Notify"/>. Runs under locks, so it must not do the work itself.
    /// </summary>
    public Action? EntryAdded { get; set; }

    /// <summary>Called when logs should be flushed or files may be obsolete. Runs under locks, so it must only schedule the work.</summary>
    public Action? MaintenanceDue { get; set; }

    public JournalBypass Bypass { get; } = new();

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
            var endsWait = frame.Siblings?.OnAppended(log) == true;
            isDue = frame.IsEmpty || endsWait;
            frame.Add(log, from, end, batches);
        }

        if (isDue)
            EntryAdded?.Invoke();
        if (frame.SizeBytes > FrameBytesMax)
            TrySync();
        return frame.Number;
    }

    /// <summary>Announces one append to each of these logs, unless the open frame already has entries, which must not wait.</summary>
    internal void Announce(IEnumerable<IJournaledLog> logs)
    {
        lock (_adding)
        {
            if (_next.IsEmpty)
                _next.Siblings = new(logs);
        }
    }

    /// <summary>Called for an append that gets no entry now, so that the next flush does not wait for it.</summary>
    internal void OnBypassed(IJournaledLog log)
    {
        bool endsWait;
        lock (_adding)
            endsWait = _next.Siblings?.OnAppended(log) == true;
        if (endsWait)
            EntryAdded?.Invoke();
    }

    /// <summary>
    /// Returns true, at most once per frame, if announced appends are still missing. The caller should then postpone <see cref="TrySync"/>
    /// until the next <see cref="EntryAdded"/> or a short timeout.
    /// </summary>
    public bool TryDeferSync()
    {
        lock (_adding)
            return !_next.IsEmpty && _next.Siblings?.TryDefer() == true;
    }

    /// <summary>
    /// The error that prevents the journal from growing, or null. Appends are rejected meanwhile, because they could not be acknowledged.
    /// </summary>
    internal IOException? Shortage =>
        _shortage is { } fault ? new($"The journal in {_directory} cannot grow: {fault.Message}", fault.HResult) : null;

    /// <summary>
    /// Makes all previously added entries durable. Returns false while the disk is full or no file can be opened; a later call then
    /// retries. Throws <see cref="IOException"/> when the log directory has failed.
    /// </summary>
    public bool TrySync()
    {
        lock (_writing)
        {
            // A frame that the full disk rejected comes before the next one.
            return _isClosed || ((_current is null || TryFinish(_current)) && (!TryTakeNext() || TryFinish(_current!)));
        }
    }

    private bool TryTakeNext()
    {
        lock (_adding)
        {
            if (_next.IsEmpty)
                return false;
            (_current, _next) = (
                _next,
                new JournalFrame(_syncMarker, _next.Number + 1, (int)Math.Min(2L * _next.SizeBytes, CapacityBytesMax))
            );
            return true;
        }
    }

    private bool TryFinish(JournalFrame frame)
    {
        try
        {
            if (!TryWrite(frame.Number, frame.Seal()))
                return false;
            // A failed flush is never retried, because the operating system may have dropped the unwritten pages.
            _file!.Flush();
            if (_position == 0)
                _disk.FlushDirectory(_directory);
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

        _shortage = null;
        _position += frame.SizeBytes;
        Note(frame);
        Invariant.Check(_writing.IsHeldByCurrentThread && frame.Number > SyncedFrame);
        Volatile.Write(ref _syncedFrame, frame.Number);
        lock (_adding)
            _synced.AddRange(frame.Ends.Keys);
        frame.Dispose();
        _current = null;
        return true;
    }

    private bool TryWrite(long number, ReadOnlySpan<byte> frame)
    {
        try
        {
            if (_file is null || (_position > 0 && _position + frame.Length > _fileBytesMax))
                StartFile(JournalFile.PathOf(_directory, number, _syncMarker));
            _file!.Write(_position, frame);
            WriteZerosAfter(frame.Length);
            return true;
        }
        catch (IOException fault) when (DiskFull.Is(fault))
        {
            // If a shorter frame followed, recovery would mistake the remaining bytes for corruption.
            _file?.SetLength(_position);
            _shortage = fault;
            return false;
        }
    }

    private void WriteZerosAfter(int frameBytes)
    {
        // The zeros must cover several frames, or they would only add I/O. A new file gets few.
        const int FramesMin = 8;
        var end = _position + frameBytes;
        var count = (int)Math.Min(Math.Min(ZerosAheadBytes, _position), _fileBytesMax - end);
        if (end < _zerosEnd || count / FramesMin < frameBytes)
            return;
        _zerosEnd = end + count;
        try
        {
            // Linux keeps a large write in large pages, and each flush would then have to look at all of such a page.
            for (var at = end; at < _zerosEnd; at += PageOfZeros.Length)
                _file!.Write(at, PageOfZeros.AsSpan(0, (int)Math.Min(PageOfZeros.Length, _zerosEnd - at)));
        }
        catch (IOException fault) when (DiskFull.Is(fault))
        {
            // The frame itself was written.
        }
    }

    private void StartFile(string path)
    {
        Invariant.Check(_writing.IsHeldByCurrentThread);
        // Only the last file may have a torn end.
        if (_zerosEnd > _position)
        {
            _file!.SetLength(_position);
            _file.Flush();
        }

        _zerosEnd = 0;
        var file = _disk.Open(path, DiskOpen.CreateNew);
        _file?.Dispose();
        lock (_files)
        {
            _files.Add(new JournalFile(path));
            (_file, _position) = (file, 0);
        }

        MaintenanceDue?.Invoke();
    }

    private void Note(JournalFrame frame)
    {
        lock (_files)
        {
            foreach (var (log, end) in frame.Ends)
                _files[^1].Note(log, end);
        }
    }

    /// <summary>
    /// Drops the references to a deleted log. An idle journal retains its file, and would otherwise keep the log in memory.
    /// </summary>
    internal void Forget(IJournaledLog log)
    {
        lock (_files)
            _files.ForEach(file => file.Forget(log));
    }

    /// <summary>Notifies the logs whose entries became durable, and starts the write-back of their segments.</summary>
    public void Notify()
    {
        List<IJournaledLog> synced;
        lock (_adding)
            (synced, _synced) = (_synced, []);
        foreach (var log in synced)
            log.OnSynced();
        // Early write-back keeps the next flush of the segments short, so that it does not delay acknowledgements.
        foreach (var log in synced)
            log.StartWriteBack();
    }

    /// <summary>Schedules a one-time flush of a log whose existing batches are neither durable nor journaled.</summary>
    internal void Join(IJournaledLog log)
    {
        lock (_adding)
            _joined.Add(log);
        MaintenanceDue?.Invoke();
    }

    /// <summary>
    /// Returns the logs to flush now: newly joined logs, and those with entries in files that predate startup or exceed the size limit.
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

    /// <summary>Deletes the files whose batches are durable in the segments.</summary>
    internal void Trim()
    {
        var obsolete = new List<JournalFile>();
        lock (_files)
        {
            var past = _files.Take(_file is null ? _files.Count : _files.Count - 1);
            foreach (var (index, file) in past.Index())
            {
                // Truncation entries are needed as long as an older file exists.
                if (!_isClosed && file.IsObsolete && (obsolete.Count == index || !file.HasTruncations))
                    obsolete.Add(file);
            }
        }

        Delete(obsolete);
    }

    private void Delete(List<JournalFile> files)
    {
        if (files.Count == 0)
            return;
        foreach (var file in files)
        {
            if (file.HasUnusedEntries)
                _disk.Rename(file.Path, _disk.UnusedPath(file.Path + ".damaged"));
            else
                _disk.DeleteFile(file.Path);
        }

        // Until this flush, a crash could restore the deleted files, so truncation entries are still needed.
        _disk.FlushDirectory(_directory);
        lock (_files)
            _files.RemoveAll(files.Contains);
    }

    /// <summary>Adopts the journal files from before a crash, after their entries were replayed.</summary>
    /// <param name="nextFrame">A frame number greater than any in the files.</param>
    internal void Adopt(IEnumerable<JournalFile> files, long nextFrame)
    {
        lock (_files)
            _files.AddRange(files);
        _next = new JournalFrame(_syncMarker, nextFrame);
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

        Delete(files);
    }

    /// <summary>Closes the journal, and leaves its files for the next startup.</summary>
    public void Dispose()
    {
        lock (_writing)
        {
            // Trim must not assume that logs closed after this point were flushed.
            lock (_files)
                _isClosed = true;
            _file?.Dispose();
        }
    }
}
