namespace LogCluster.Storage.Journals;

/// <summary>
/// The journal of a log directory. It makes appended batches of all its logs durable with one flush (flush.policy=group). Appenders add
/// entries to a frame in memory; <see cref="TrySync"/> writes and flushes it, while the next one fills up. Only a start after a crash reads
/// the journal: the segments have the same batches, and a file goes when they are durable there (<see cref="Trim"/>). Without such topics
/// it has no file. Thread-safe.
/// </summary>
public sealed class LogJournal : IDisposable
{
    /// <summary>A journal of the largest size has so many files.</summary>
    private const int FilesMax = 8;

    /// <summary>With more bytes in memory an appender writes them itself, so a slow disk slows producers down.</summary>
    private const int FrameBytesMax = 16 << 20;

    /// <summary>
    /// A frame starts with twice the size of the last one, up to this: when it has to grow, all appenders wait for the copy.
    /// </summary>
    private static int CapacityBytesMax => Knob.Of(4 << 20, min: JournalFrame.HeaderBytes);

    /// <summary>
    /// Small frames overwrite zeros that were written ahead of them. The file then keeps its length, so a flush writes no metadata.
    /// </summary>
    private static int ZerosAheadBytes => Knob.Of(64 << 10, min: 2 << 10);

    private static readonly byte[] PageOfZeros = new byte[4_096];

    private readonly Lock _adding = new();

    /// <summary>Held while the disk works. May be taken within the lock of a log, never the other way round.</summary>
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

    /// <summary>The frame that is being written. It stays while the disk is full.</summary>
    private JournalFrame? _current;
    private IDiskFile? _file;
    private long _position;

    /// <summary>The file may have zeros up to here. A start takes them for a torn end.</summary>
    private long _zerosEnd;
    private long _syncedFrame;

    /// <summary>Why the current frame has to wait: the disk is full, or the process has no file descriptor left.</summary>
    private volatile IOException? _shortage;
    private volatile bool _isClosed;

    /// <param name="bytesMax">With more bytes, logs are flushed so that files can be deleted.</param>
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

    /// <summary>True for a log directory whose node has not stopped cleanly since it wrote to its journal.</summary>
    public static bool HasFilesIn(IDisk disk, string directory) => JournalFile.FindAll(disk, directory).Count > 0;

    /// <summary>
    /// Called after the first entry of each frame: <see cref="TrySync"/> and <see cref="Notify"/> are due. Runs within locks, so it may
    /// only take a note.
    /// </summary>
    public Action? EntryAdded { get; set; }

    /// <summary>Called in the same way when logs should be flushed or files may be obsolete.</summary>
    public Action? MaintenanceDue { get; set; }

    public JournalBypass Bypass { get; } = new();

    /// <summary>Entries in frames up to this one are durable.</summary>
    internal long SyncedFrame => Volatile.Read(ref _syncedFrame);

    /// <summary>The frame that takes entries now. It may be out of date at once.</summary>
    internal long OpenFrame => Volatile.Read(ref _next).Number;

    /// <summary>Returns the number of the frame that has the entry.</summary>
    /// <param name="from">The end of the log before.</param>
    /// <param name="batches">Copied; empty for a truncation.</param>
    internal long Add(IJournaledLog log, long from, long end, ReadOnlySpan<byte> batches)
    {
        bool isFirst;
        JournalFrame frame;
        lock (_adding)
        {
            frame = _next;
            isFirst = frame.IsEmpty;
            frame.Add(log, from, end, batches);
        }

        if (isFirst)
            EntryAdded?.Invoke();
        if (frame.SizeBytes > FrameBytesMax)
            TrySync();
        return frame.Number;
    }

    /// <summary>
    /// The disk's fault while the journal cannot grow; otherwise null. Nothing can be acknowledged then, so appends are refused.
    /// </summary>
    internal IOException? Shortage =>
        _shortage is { } fault ? new($"The journal in {_directory} cannot grow: {fault.Message}", fault.HResult) : null;

    /// <summary>
    /// Makes all entries durable that were added before. Returns false while the disk is full or no file can be opened; a later call
    /// then tries again. Throws <see cref="IOException"/> when the log directory has failed.
    /// </summary>
    public bool TrySync()
    {
        lock (_writing)
        {
            // A frame that the full disk refused comes before the next one.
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
            // Never tried again: the system may drop what it could not write.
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
            // A start would take the rest for damage if a shorter frame followed.
            _file?.SetLength(_position);
            _shortage = fault;
            return false;
        }
    }

    private void WriteZerosAfter(int frameBytes)
    {
        // They must last for several frames, or they would only add to the bytes written. A young file gets few.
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
            // The frame itself has found room.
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

    /// <summary>Drops the references to a deleted log. A quiet journal keeps its file, and would keep the log in memory with it.</summary>
    internal void Forget(IJournaledLog log)
    {
        lock (_files)
            _files.ForEach(file => file.Forget(log));
    }

    /// <summary>Notifies the logs of which more is durable now, and starts writing their segments.</summary>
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

    /// <summary>The log has batches that are neither durable nor in the journal: it must be flushed once.</summary>
    internal void Join(IJournaledLog log)
    {
        lock (_adding)
            _joined.Add(log);
        MaintenanceDue?.Invoke();
    }

    /// <summary>
    /// The logs to flush now: those that joined, and while the journal is too large those with entries in its older files.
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
                // Truncations count as long as there is an older file.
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

        // Until then a crash could bring them back, so truncations must still be written down.
        _disk.FlushDirectory(_directory);
        lock (_files)
            _files.RemoveAll(files.Contains);
    }

    /// <summary>Takes over the files that a crash left, after their entries were applied.</summary>
    /// <param name="nextFrame">Above the numbers of all frames in the files.</param>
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

    /// <summary>Ends all work, and leaves the files for the next start.</summary>
    public void Dispose()
    {
        lock (_writing)
        {
            // Trimming must not take logs that are closed next for flushed ones.
            lock (_files)
                _isClosed = true;
            _file?.Dispose();
        }
    }
}
