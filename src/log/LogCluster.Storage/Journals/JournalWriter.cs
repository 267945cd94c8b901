namespace LogCluster.Storage.Journals;

/// <summary>
/// Writes frames to the journal's latest file, and starts the next file. Requires the journal's write lock.
/// <para>
/// A commit is fastest if it overwrites existing blocks, because the file's length and extents then remain unchanged. A recycled file has
/// such blocks, and a new file gets zeros ahead of small frames. Recovery treats both as a torn write. Only overwrites use direct I/O.
/// </para>
/// </summary>
/// <param name="markers">The source of sync markers, which clients must not guess.</param>
internal sealed class JournalWriter(IDisk disk, string directory, long fileBytesMax, SpareFiles spares, Random markers, TimeProvider time)
    : IDisposable
{
    /// <summary>The size limit of the first file, and of each file under low load.</summary>
    private const int FileBytesMin = 1 << 20;

    /// <summary>
    /// Files are sized to last at most about this long, so that a quiet node has a small journal.
    /// </summary>
    private const int FileLifetimeMs = 30_000;

    /// <summary>The maximum factor between the sizes of consecutive files.</summary>
    private const int GrowthMax = 4;

    /// <summary>The zeros must cover this many frames, or they would only add I/O.</summary>
    private const int FramesPerZerosMin = 8;

    private static int ZerosAheadBytes => Knob.Of(256 << 10, min: 2 << 10);

    private static readonly byte[] PageOfZeros = new byte[4_096];

    private DirectWriter? _direct;
    private IDiskFile? _file;
    private int _syncMarker;

    /// <summary>Chosen ahead, so that the retry of a failed <see cref="StartFile"/> uses the same file name.</summary>
    private int _nextSyncMarker = markers.Next(1, int.MaxValue);
    private bool _isNextRecycled;
    private long _limitBytes = Math.Min(FileBytesMin, fileBytesMax);
    private long _startedMs;

    /// <summary>The end of the durable frames.</summary>
    private long _position;

    /// <summary>The end of the blocks that a frame can overwrite.</summary>
    private long _writtenEnd;

    /// <summary>The position from which zeros are written again. It is beyond <see cref="_writtenEnd"/> after the disk was full.</summary>
    private long _zerosDueAt;

    /// <summary>Whether a direct write has started and awaits <see cref="Finish"/>.</summary>
    public bool HasStarted { get; private set; }

    /// <summary>Whether <see cref="Finish"/> would block.</summary>
    public bool IsInFlight => HasStarted && !_direct!.HasCompleted;

    /// <inheritdoc cref="LogJournal.EnableDirectWrites"/>
    public int? EnableDirectWrites() => (_direct = disk.TryCreateDirectWriter(directory))?.CompletionDescriptor;

    public bool HasRoomFor(JournalFrame frame) => _file is not null && (_position == 0 || _position + frame.SizeBytes <= _limitBytes);

    /// <summary>The size limit for a direct write. It is 0 for the first frame of a file, which must also flush the file's name.</summary>
    public long DirectBytesMax =>
        _direct is { IsRejected: false } && _position > 0
            ? Math.Min(DirectWriter.WriteBytesMax, Math.Min(_writtenEnd, _limitBytes) - _position)
            : 0;

    /// <summary>Starts a direct write of a frame. Returns false if the frame requires <see cref="Write"/>.</summary>
    public bool TryStart(JournalFrame frame)
    {
        Invariant.Check(!HasStarted);
        HasStarted = frame.SizeBytes <= DirectBytesMax && _file!.TryStartWrite(_direct!, _position, frame.Seal(_syncMarker));
        return HasStarted;
    }

    /// <summary>Waits until the started frame is durable.</summary>
    public void Finish(JournalFrame frame)
    {
        HasStarted = false;
        _file!.FinishWrite(_direct!);
        _position += frame.SizeBytes;
    }

    /// <summary>Writes a frame to the page cache. Call <see cref="Flush"/> next.</summary>
    public void Write(JournalFrame frame)
    {
        Invariant.Check(!HasStarted);
        _file!.Write(_position, frame.Seal(_syncMarker));
        var end = _position + frame.SizeBytes;
        _writtenEnd = Math.Max(_writtenEnd, end);
        // A new file gets few zeros.
        var count = Math.Min(Math.Min(ZerosAheadBytes, _position), _limitBytes - end);
        if (end == _writtenEnd && end >= _zerosDueAt && count / FramesPerZerosMin >= frame.SizeBytes)
            WriteZeros(_zerosDueAt = end + count);
    }

    private void WriteZeros(long end)
    {
        try
        {
            // Linux keeps a large write in large pages, and each flush would then have to look at all of such a page.
            for (; _writtenEnd < end; _writtenEnd = Math.Min(end, _writtenEnd + PageOfZeros.Length))
                _file!.Write(_writtenEnd, PageOfZeros.AsSpan(0, (int)Math.Min(PageOfZeros.Length, end - _writtenEnd)));
        }
        catch (IOException fault) when (DiskFull.Is(fault))
        {
            // The frame itself was written.
        }
    }

    /// <summary>Makes the written frame durable.</summary>
    public void Flush(JournalFrame frame)
    {
        _file!.Flush();
        if (_position == 0)
            disk.FlushDirectory(directory);
        _position += frame.SizeBytes;
    }

    /// <summary>Removes a frame that a full disk has interrupted, whose bytes recovery would mistake for corruption.</summary>
    public void RemovePartialFrame()
    {
        _file?.SetLength(_position);
        _writtenEnd = _position;
    }

    /// <summary>Completes the current file, and continues in a recycled or new one. Returns its path.</summary>
    /// <param name="growth">The size of the next file relative to the current one, unless a smaller file lasts long enough.</param>
    public string StartFile(long firstFrame, double growth)
    {
        Invariant.Check(!HasStarted);
        // Only the last file may have a torn end.
        if (_file?.Length > _position)
        {
            RemovePartialFrame();
            _file.Flush();
        }

        var path = JournalFile.PathOf(directory, firstFrame, _nextSyncMarker);
        if (!_isNextRecycled)
            _isNextRecycled = spares.TryRecycle(path);
        var file = disk.Open(path, _isNextRecycled ? DiskOpen.Existing : DiskOpen.CreateNew);
        _isNextRecycled = false;
        if (_file is not null)
            AdaptLimit(growth);
        _file?.Dispose();
        (_syncMarker, _nextSyncMarker) = (_nextSyncMarker, markers.Next(1, int.MaxValue));
        (_file, _startedMs, _position, _writtenEnd, _zerosDueAt) = (file, time.MonotonicMs(), 0, file.Length, 0);
        return path;
    }

    private void AdaptLimit(double growth)
    {
        var factor = Math.Min(Math.Min(GrowthMax, growth), (double)FileLifetimeMs / Math.Max(1, time.MonotonicMs() - _startedMs));
        _limitBytes = Math.Min(fileBytesMax, Math.Max(FileBytesMin, (long)(_limitBytes * factor)));
    }

    /// <summary>Closes the file. A write in flight completes first, but its frame is never acknowledged.</summary>
    public void Dispose()
    {
        try
        {
            if (HasStarted)
                _file!.FinishWrite(_direct!);
        }
        catch (IOException)
        {
            // Recovery treats the frame as a torn write.
        }

        HasStarted = false;
        _direct?.Dispose();
        _file?.Dispose();
    }
}
