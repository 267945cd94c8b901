using System.Runtime.InteropServices;

namespace LogCluster.Storage.Segments;

/// <summary>
/// A file of batches with its three indexes. The log changes it under its lock; readers hold a lease while they use it. A segment never
/// becomes shorter: a truncation creates a new object for the rest, and the old one lives as long as its leases (<see cref="Retire"/>).
/// Files open when first needed, and close when the segment is retired and has no leases.
/// </summary>
internal sealed class LogSegment
{
    private const int Retired = int.MinValue;

    /// <summary>
    /// The write-back granularity. It is whole pages, so that no append modifies a page in flight. A thousand logs leave at most 64 MB for
    /// the next flush.
    /// </summary>
    private static int WriteBackStepBytes => Knob.Of(64 << 10);

    /// <summary>
    /// The size limit of one write-back, because starting it delays acknowledgements. Older bytes, from before the topic had
    /// <c>flush.policy=group</c>, wait for the next flush.
    /// </summary>
    private static int WriteBackBytesMax => Knob.Of(16 << 20);

    private readonly IDisk _disk;
    private readonly string _directory;
    private readonly string _suffix;
    private int _indexIntervalBytes;
    private IDiskFile? _file;
    private int _leases;
    private volatile bool _losesNames;
    private int _bytesSinceIndexEntry;
    private int _writeBackStartedTo;
    private TimestampOffset? _largestTimestamp;
    private long? _firstTimestampMs;

    /// <summary>
    /// A byte range verified since the log was opened. The high 32 bits are its start and the low 32 bits its end, for atomic updates.
    /// </summary>
    private long _checked;

    /// <summary>The position after which this process has written all bytes, or verified them during recovery.</summary>
    private int _writtenFrom;

    /// <summary>Creates the in-memory representation of a segment and its indexes.</summary>
    /// <param name="suffix">The file name suffix of a segment that is not yet part of the log.</param>
    public LogSegment(
        IDisk disk,
        string directory,
        long baseOffset,
        IndexSettings indexes,
        int sizeBytes,
        bool hasTransactionIndex,
        string suffix = ""
    )
    {
        _disk = disk;
        _directory = directory;
        _suffix = suffix;
        _indexIntervalBytes = indexes.IntervalBytes;
        BaseOffset = baseOffset;
        SizeBytes = _writtenFrom = sizeBytes;
        Offsets = new OffsetIndex(disk, NameOf(SegmentFile.OffsetIndex), baseOffset, indexes.BytesMax);
        Times = new TimeIndex(disk, NameOf(SegmentFile.TimeIndex), baseOffset, indexes.BytesMax);
        Transactions = new TransactionIndex(disk, NameOf(SegmentFile.TransactionIndex), hasTransactionIndex);
    }

    /// <summary>Creates an empty log file, and throws if its name is taken. The index files follow when the segment is sealed.</summary>
    public static LogSegment Create(
        IDisk disk,
        string directory,
        long baseOffset,
        IndexSettings indexes,
        long wallClockMs,
        string suffix = ""
    )
    {
        var segment = new LogSegment(disk, directory, baseOffset, indexes, 0, hasTransactionIndex: false, suffix)
        {
            CreatedMs = wallClockMs,
        };
        segment.LastAppendMs = wallClockMs;
        segment._file = disk.Open(segment.Path, DiskOpen.CreateNew);
        segment.StartIndexes();
        return segment;
    }

    public long BaseOffset { get; }

    /// <summary>The size of the complete batches. Readers get the active segment's size from their log view instead.</summary>
    public int SizeBytes { get; private set; }

    /// <summary>The wall clock time of the creation or the first append, or the file's modification time after a restart.</summary>
    public long CreatedMs { get; set; }

    /// <summary>
    /// The wall clock time of the last append, or the file's modification time after a restart. See <see cref="AppendTimes"/>.
    /// </summary>
    public long LastAppendMs { get; set; }

    public OffsetIndex Offsets { get; }

    public TimeIndex Times { get; }

    public TransactionIndex Transactions { get; }

    public string Path => NameOf(SegmentFile.Log).Path;

    public bool IsLeased => (Volatile.Read(ref _leases) & ~Retired) != 0;

    /// <summary>True if the segment was removed from its log. Its files remain on disk until all leases are released.</summary>
    public bool IsRetired => (Volatile.Read(ref _leases) & Retired) != 0;

    public IDiskFile File
    {
        get
        {
            if (Volatile.Read(ref _file) is { } open)
                return open;
            IDiskFile opened;
            try
            {
                opened = _disk.Open(Path, DiskOpen.Existing);
            }
            catch (IOException) when (Volatile.Read(ref _file) is not null)
            {
                // The log has just renamed the file, or its directory, and opened it for the readers before that.
                return File;
            }

            if (Interlocked.CompareExchange(ref _file, opened, null) is not { } first)
                return opened;
            opened.Dispose();
            return first;
        }
    }

    /// <summary><see cref="File"/> if it was opened; otherwise null.</summary>
    public IDiskFile? OpenedFile => Volatile.Read(ref _file);

    public SegmentFile NameOf(string extension) => new(_directory, BaseOffset, extension + _suffix);

    /// <summary>
    /// The segment's largest timestamp and the last offset of its batch; (-1, base offset) if there is none. Only the writer may use it.
    /// Readers use their log view, or a sealed segment's time index.
    /// </summary>
    public TimestampOffset LargestTimestamp => _largestTimestamp ??= Times.LastEntry;

    /// <summary>The timestamp of the first batch; -1 without one.</summary>
    public long FirstTimestampMs
    {
        get
        {
            if (_firstTimestampMs is null && SizeBytes > 0)
            {
                var walker = new BatchWalker(File, 0, SizeBytes, stackalloc byte[RecordBatchLayout.HeaderSizeBytes]);
                _firstTimestampMs = walker.MoveNext() ? walker.Current.MaxTimestampMs : -1;
            }

            return _firstTimestampMs ?? -1;
        }
    }

    public bool CanHold(long offset) => offset >= BaseOffset && offset - BaseOffset <= int.MaxValue;

    /// <summary>Returns a file position from which to scan for an offset: the start of its batch or of an earlier batch.</summary>
    public int BatchPositionFor(long offset) => ConfirmedPosition(Offsets.UnconfirmedEntryFor(offset));

    /// <summary>The position of a batch at or before this position.</summary>
    public int BatchPositionAtMost(int positionMax) => ConfirmedPosition(Offsets.UnconfirmedEntryAtMost(positionMax));

    private int ConfirmedPosition((long Offset, int Position) entry) => Confirms(entry) ? entry.Position : 0;

    /// <summary>
    /// Verifies an offset index entry, which has no checksum: the batches at its position must lead to exactly its offset. Kafka may write
    /// one entry for several batches.
    /// </summary>
    public bool Confirms((long Offset, int Position) entry)
    {
        if (entry.Position <= 0)
            return false;
        var walker = new BatchWalker(File, entry.Position, SizeBytes, stackalloc byte[BatchWalker.BufferBytes]);
        for (
            var last = BaseOffset;
            last < entry.Offset && walker.MoveNext() && walker.Current.BaseOffset > last;
            last = walker.Current.LastOffset
        )
        {
            if (walker.Current.LastOffset == entry.Offset)
                return true;
        }

        return false;
    }

    public void Advise(DiskAdvice advice, long position, int lengthBytes)
    {
        try
        {
            File.Advise(advice, position, lengthBytes);
        }
        catch (IOException)
        {
            // The file could not be opened. A lost hint costs only time.
        }
    }

    /// <summary>Starts writing new bytes below this position to the disk.</summary>
    public void StartWriteBack(int endPosition)
    {
        var to = endPosition / WriteBackStepBytes * WriteBackStepBytes;
        var from = Math.Max(Interlocked.Exchange(ref _writeBackStartedTo, to), to - WriteBackBytesMax);
        // A truncation has to copy a leased segment, so the lease comes last.
        if (from >= to || !TryLease())
            return;
        Advise(DiskAdvice.WriteBack, from, to - from);
        Release();
    }

    /// <summary>True if this process has written or checked these bytes. The disk may have changed them since.</summary>
    public bool IsChecked(int from, int to)
    {
        var (range, writtenFrom) = (Volatile.Read(ref _checked), Volatile.Read(ref _writtenFrom));
        var (checkedFrom, checkedTo) = ((int)(range >> 32), (int)range);
        return from >= writtenFrom || (from >= checkedFrom && (to <= checkedTo || checkedTo >= writtenFrom));
    }

    /// <summary>
    /// Records a verified byte range. It extends the known range, or replaces a disjoint one, because most readers are sequential.
    /// </summary>
    public void OnChecked(int from, int to)
    {
        var known = Volatile.Read(ref _checked);
        var (knownFrom, knownTo) = ((int)(known >> 32), (int)known);
        if (from <= knownTo && to >= knownFrom)
            (from, to) = (Math.Min(from, knownFrom), Math.Max(to, knownTo));
        // Another thread may have found damage meanwhile.
        Interlocked.CompareExchange(ref _checked, ((long)from << 32) | (uint)to, known);
    }

    /// <summary>Marks the whole segment as verified by recovery.</summary>
    public void OnRecovered() => _writtenFrom = 0;

    /// <summary>Clears the verified ranges after corruption was found, so that later reads are checked again.</summary>
    public void OnDamaged()
    {
        Volatile.Write(ref _writtenFrom, int.MaxValue);
        Volatile.Write(ref _checked, 0);
    }

    /// <summary>Sets the index settings for later appends. A log is opened before its topic's settings are known.</summary>
    public void Configure(IndexSettings indexes)
    {
        _indexIntervalBytes = indexes.IntervalBytes;
        Offsets.File.CountMax = indexes.BytesMax / OffsetIndex.EntryBytes;
        Times.File.CountMax = indexes.BytesMax / TimeIndex.EntryBytes;
    }

    /// <summary>Reads the indexes before an append, so that a failure happens before anything is written.</summary>
    public void LoadIndexes()
    {
        Offsets.File.Load();
        Times.File.Load();
        _ = Transactions.Entries;
    }

    /// <summary>
    /// Writes after the last batch. When the write fails, truncates the file to its former length and throws; if that fails too, throws
    /// <see cref="SegmentDamagedException"/>.
    /// </summary>
    public void Write(ReadOnlySpan<byte> batches, DeferredValues? deferred = null)
    {
        try
        {
            if (deferred is { IsPending: true })
                File.WriteVectored(SizeBytes, deferred.ToParts());
            else
                File.Write(SizeBytes, batches);
        }
        catch (IOException fault)
        {
            try
            {
                // Otherwise a power failure could mix these bytes into the next batch, which would look like corruption.
                if (File.Length > SizeBytes)
                {
                    File.SetLength(SizeBytes);
                    File.Flush();
                }
            }
            catch (IOException)
            {
                throw new SegmentDamagedException(Path, fault);
            }

            throw;
        }
    }

    /// <summary>Adds newly written batches to the indexes and the segment size.</summary>
    public void AddToIndexes(ReadOnlySpan<byte> batches)
    {
        var walker = new RecordBatchEnumerator(batches);
        while (walker.MoveNext())
            AddToIndexes(walker.Current.Header);
    }

    /// <summary>Adds the file's next batch to the indexes and the segment size.</summary>
    public void AddToIndexes(in RecordBatchHeader batch)
    {
        if (batch.MaxTimestampMs > LargestTimestamp.TimestampMs)
            _largestTimestamp = new TimestampOffset(batch.MaxTimestampMs, batch.LastOffset);
        _firstTimestampMs ??= batch.MaxTimestampMs;
        if (_bytesSinceIndexEntry > _indexIntervalBytes)
        {
            Offsets.Append(batch.LastOffset, SizeBytes);
            Times.Append(LargestTimestamp);
            _bytesSinceIndexEntry = 0;
        }

        SizeBytes += batch.SizeBytes;
        _bytesSinceIndexEntry += batch.SizeBytes;
    }

    /// <summary>Resets size and indexes, which are then rebuilt batch by batch.</summary>
    public void StartIndexes()
    {
        SizeBytes = 0;
        _bytesSinceIndexEntry = 0;
        _firstTimestampMs = null;
        _largestTimestamp = new TimestampOffset(-1, BaseOffset);
        Offsets.File.StartEmpty();
        Times.File.StartEmpty();
        if (Transactions.Exists)
            Transactions.StartEmpty();
    }

    /// <summary>Sets the size after the indexes were restored instead of rebuilt.</summary>
    public void RestoreSize(int sizeBytes) => SizeBytes = sizeBytes;

    /// <summary>Keeps damaged data that must not be truncated; readers that reach it report the damage.</summary>
    public void KeepUnreadTail(int fileBytes) => SizeBytes = fileBytes;

    /// <summary>Sets the largest timestamp that was found beyond the last index entry.</summary>
    public void SetLargestTimestamp(TimestampOffset largest) => _largestTimestamp = largest;

    /// <summary>Writes the indexes to disk and releases their memory. A later append loads them again.</summary>
    public void Seal()
    {
        Transactions.WritePendingEntries();
        Times.Append(LargestTimestamp);
        Offsets.File.Seal();
        Times.File.Seal();
    }

    /// <summary>
    /// Flushes the log file. For a sealed segment, also flushes the indexes, because recovery does not rebuild indexes below the recovery
    /// point.
    /// </summary>
    public void Flush(bool isSealed)
    {
        File.Flush();
        FlushIndexes(isSealed);
    }

    /// <summary>Flushes the indexes that <see cref="Flush"/> includes.</summary>
    public void FlushIndexes(bool isSealed)
    {
        if (Transactions is { Exists: true, HasUnwritten: false })
            FlushIndex(Transactions.Path);
        if (!isSealed)
            return;
        FlushIndex(Offsets.File.Path);
        FlushIndex(Times.File.Path);
    }

    private void FlushIndex(string path)
    {
        try
        {
            _disk.FlushFile(path);
        }
        catch (FileNotFoundException) when (_losesNames)
        {
            // The log has removed the segment since the flush was planned.
        }
    }

    /// <summary>
    /// Acquires a lease, which prevents deletion while a reader uses the segment. Returns false if the segment is retired, so the reader's
    /// view is stale.
    /// </summary>
    public bool TryLease()
    {
        var leases = Volatile.Read(ref _leases);
        while (leases >= 0)
        {
            var seen = Interlocked.CompareExchange(ref _leases, leases + 1, leases);
            if (seen == leases)
                return true;
            leases = seen;
        }

        return false;
    }

    public void Release()
    {
        var left = Interlocked.Decrement(ref _leases);
        Invariant.Check(left is not (-1 or int.MaxValue));
        if (left == Retired)
            CloseFiles();
    }

    /// <summary>
    /// Retires the segment: rejects new leases, and closes the files when the last lease is released. Until then they stay open, so the
    /// caller can rename or unlink them. Returns false if readers remain.
    /// </summary>
    public bool Retire()
    {
        var isLeased = TryLease();
        Invariant.Check(isLeased);
        KeepOpen();
        var others = Interlocked.Or(ref _leases, Retired) - 1;
        Release();
        return others == 0;
    }

    /// <summary>Opens the files that readers may still need, before they are renamed or deleted. A missing file is not an error.</summary>
    public void KeepOpen()
    {
        _losesNames = true;
        try
        {
            _ = File;
            Offsets.File.KeepOpen();
            Times.File.KeepOpen();
            _ = Transactions.Entries;
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            // Readers will get the same error.
        }
    }

    /// <summary>Unlinks the segment's <c>.deleted</c> files. Requires no lock.</summary>
    public void UnlinkDeletedFiles()
    {
        foreach (var extension in SegmentFile.Extensions)
            _disk.DeleteFile(NameOf(extension).Path + SegmentFile.Deleted);
    }

    /// <summary>Closes the files when the log closes; leased ones stay open until their readers are done.</summary>
    public void Close()
    {
        var before = Interlocked.Or(ref _leases, Retired);
        if (before == 0)
            CloseFiles();
    }

    /// <summary>Closes the files that were needed to open the log, as most logs are idle. Called before there are readers.</summary>
    public void CloseIdleFiles()
    {
        Invariant.Check(_leases == 0);
        CloseFiles();
    }

    private void CloseFiles()
    {
        Interlocked.Exchange(ref _file, null)?.Dispose();
        Offsets.Dispose();
        Times.Dispose();
    }
}

/// <summary>Thrown when a segment write failed and the partial data could not be truncated. No further appends are allowed.</summary>
public sealed class SegmentDamagedException(string path, IOException fault)
    : IOException($"{path} may end with an incomplete write", fault);

/// <summary>The distance between index entries, and the size limit of each index.</summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct IndexSettings(int IntervalBytes, int BytesMax);
