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
    /// Whole pages, so that no append changes a page that is being written. A thousand logs leave at most 64 MB to their flush.
    /// </summary>
    private static int WriteBackStepBytes => Knob.Of(64 << 10);

    /// <summary>
    /// Acknowledgements wait while the write-back starts. Older bytes, from before the topic had flush.policy=group, are left to the next
    /// flush.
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
    /// A range that was checked since the log was opened: the first position in the upper half, the end in the lower one, so that both
    /// change at once.
    /// </summary>
    private long _checked;

    /// <summary>The position from which on this process wrote everything, or checked it in recovery.</summary>
    private int _writtenFrom;

    /// <param name="suffix">Of the names of its files, while they are not part of the log yet.</param>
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

    /// <summary>Bytes of whole batches. Readers take the size of the active segment from their view instead.</summary>
    public int SizeBytes { get; private set; }

    /// <summary>Wall clock. It stands in for the timestamp of the first batch, if that has none.</summary>
    public long CreatedMs { get; init; }

    /// <summary>Wall clock; after a start, the time of the file. It stands in for the largest timestamp, if no batch has one.</summary>
    public long LastAppendMs { get; set; }

    public OffsetIndex Offsets { get; }

    public TimeIndex Times { get; }

    public TransactionIndex Transactions { get; }

    public string Path => NameOf(SegmentFile.Log).Path;

    public bool IsLeased => (Volatile.Read(ref _leases) & ~Retired) != 0;

    /// <summary>It has left its log. Its files stay on the disk for as long as somebody holds a lease.</summary>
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

    public SegmentFile NameOf(string extension) => new(_directory, BaseOffset, extension + _suffix);

    /// <summary>
    /// The largest timestamp and the last offset of its batch; (-1, base offset) without any. Only for the writer: readers take it from
    /// their view, or from the time index of a sealed segment.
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

    /// <summary>The position of a batch at or before the one with this offset.</summary>
    public int BatchPositionFor(long offset) => ConfirmedPosition(Offsets.UnconfirmedEntryFor(offset));

    /// <summary>The position of a batch at or before this position.</summary>
    public int BatchPositionAtMost(int positionMax) => ConfirmedPosition(Offsets.UnconfirmedEntryAtMost(positionMax));

    private int ConfirmedPosition((long Offset, int Position) entry) => Confirms(entry) ? entry.Position : 0;

    /// <summary>
    /// The index has no checksum, so an entry counts only if the batches at its position lead to exactly its offset. Kafka may have one
    /// entry for several batches.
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
    /// Notes a range that was checked. It extends the known range, or replaces it if they do not touch: most readers go forward.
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

    /// <summary>Recovery has checked the whole segment.</summary>
    public void OnRecovered() => _writtenFrom = 0;

    /// <summary>Notes damage, so that every later read is checked.</summary>
    public void OnDamaged()
    {
        Volatile.Write(ref _writtenFrom, int.MaxValue);
        Volatile.Write(ref _checked, 0);
    }

    /// <summary>Applies to later appends. A log is opened before its topic's settings are known.</summary>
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
                File.SetLength(SizeBytes);
            }
            catch (IOException)
            {
                throw new SegmentDamagedException(Path, fault);
            }

            throw;
        }
    }

    /// <summary>Adds the batches that were just written.</summary>
    public void AddToIndexes(ReadOnlySpan<byte> batches)
    {
        var walker = new RecordBatchEnumerator(batches);
        while (walker.MoveNext())
            AddToIndexes(walker.Current.Header);
    }

    /// <summary>Adds the next batch of the file.</summary>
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

    /// <summary>Makes the log durable, and the indexes of a sealed segment: no recovery rebuilds those below the recovery point.</summary>
    public void Flush(bool isSealed)
    {
        File.Flush();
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
    /// Keeps the segment from being deleted while a reader uses it. False when the segment is retired, and the reader's view therefore
    /// outdated.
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
    /// Refuses new leases and closes the files after the last one. Until then they stay open, so the caller can rename or unlink them.
    /// False when there are readers.
    /// </summary>
    public bool Retire()
    {
        Invariant.Check(TryLease());
        KeepOpen();
        var others = Interlocked.Or(ref _leases, Retired) - 1;
        Release();
        return others == 0;
    }

    /// <summary>Opens the files that readers may still need, before their names are removed. A missing file is no obstacle.</summary>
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

    /// <summary>Unlinks the files under the names that the deletion of the segment gave them. Needs no lock.</summary>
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

/// <summary>A write to a segment failed, and its remains could not be truncated: nothing may be appended any more.</summary>
public sealed class SegmentDamagedException(string path, IOException fault)
    : IOException($"{path} may end with an incomplete write", fault);

/// <summary>The distance between index entries, and the size limit of each index.</summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct IndexSettings(int IntervalBytes, int BytesMax);
