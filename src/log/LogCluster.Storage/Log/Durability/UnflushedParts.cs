using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// Tracks which parts of a log are not durable yet, and the recovery point below which everything is. Used under the log's lock, except
/// <see cref="RecoveryPoint"/>.
/// <para>
/// The log plans a flush under its lock, runs it without, and then reports it. Until then all its parts count as unflushed, so a second
/// flush includes them too: the recovery point never passes data that only the first flush covers. A flush that was planned before a
/// truncation does not move the recovery point, as it did not cover the records appended since.
/// </para>
/// </summary>
internal sealed class UnflushedParts(IDisk disk, string directory, long recoveryPoint)
{
    private readonly List<LogSegment> _sealed = [];

    /// <summary>The unflushed producer snapshots and checkpoint files, each with the directory change count after its write.</summary>
    private readonly List<(string Path, long NameChanges)> _smallFiles = [];
    private long _recoveryPoint = recoveryPoint;

    /// <summary>When maintenance last found the log flushed, on the monotonic clock; null until the first check after a flush.</summary>
    private long? _lastFlushMs;
    private int _truncations;

    /// <summary>The number of directory entry changes. The next field counts those that are durable.</summary>
    private long _nameChanges;
    private long _flushedNameChanges;
    private bool _isDirectoryNew;

    /// <summary>Determines the unflushed parts of a newly opened log.</summary>
    /// <param name="isUnclean">True if only data below the recovery point is known to be flushed.</param>
    public static UnflushedParts Of(IDisk disk, string directory, LoadedLog loaded, bool isUnclean)
    {
        var parts = new UnflushedParts(disk, directory, loaded.RecoveryPoint);
        parts.OnNamesChanged(isUnclean);
        parts._sealed.AddRange(loaded.Unflushed);
        parts._isDirectoryNew = isUnclean && loaded.RecoveryPoint == 0;
        return parts;
    }

    /// <summary>The offset below which all records are durable.</summary>
    public long RecoveryPoint => Volatile.Read(ref _recoveryPoint);

    /// <summary>True if the directory has entry changes that are not durable yet.</summary>
    public bool HasNames => _flushedNameChanges < _nameChanges;

    /// <summary>The number of truncations since the log was opened.</summary>
    public int Truncations => _truncations;

    public long NameChanges => _nameChanges;

    public long FlushedNameChanges => _flushedNameChanges;

    public void OnNamesChanged(bool changed = true) => _nameChanges += changed ? 1 : 0;

    /// <summary>Adds a created or replaced small file to the next flush.</summary>
    public void OnWritten(string path) => _smallFiles.Add((path, ++_nameChanges));

    /// <summary>Adds a new partition directory and its <c>partition.metadata</c> to the next flush.</summary>
    public void OnDirectoryCreated()
    {
        _isDirectoryNew = true;
        OnNamesChanged();
    }

    /// <summary>
    /// Adds a sealed segment and its indexes to the next flush, because recovery does not rebuild indexes below the recovery point.
    /// </summary>
    public void OnSealed(LogSegment segment) => _sealed.Add(segment);

    public void OnRemoved(LogSegment segment) => _sealed.Remove(segment);

    public void OnTruncating() => _truncations++;

    public void OnTruncated(long logEndOffset) => Volatile.Write(ref _recoveryPoint, Math.Min(_recoveryPoint, logEndOffset));

    public bool IsDue(long logEndOffset, long flushMs, long monotonicMs)
    {
        if (_recoveryPoint == logEndOffset || _lastFlushMs is null)
            _lastFlushMs = monotonicMs;
        return _sealed.Count > 0 || monotonicMs - _lastFlushMs >= flushMs;
    }

    /// <summary>
    /// Returns the time at which <see cref="IsDue"/> becomes true; <see cref="MaintenanceDeadlines.Never"/> if there is nothing to flush.
    /// </summary>
    public long DueMs(long logEndOffset, long flushMs, long monotonicMs)
    {
        if (IsDue(logEndOffset, flushMs, monotonicMs))
            return monotonicMs;
        return _recoveryPoint == logEndOffset ? MaintenanceDeadlines.Never : MaintenanceDeadlines.After(_lastFlushMs!.Value, flushMs);
    }

    /// <summary>Plans a flush of everything that is unflushed now. The plan leases the segments until it has run.</summary>
    public FlushPlan Plan(LogView view)
    {
        _lastFlushMs = null;
        var active = view.Segments[^1];
        var plan = new FlushPlan(disk, directory, view.LogEndOffset, _truncations, HasNames ? _nameChanges : null)
        {
            IsDirectoryNew = _isDirectoryNew,
            SmallFiles = [.. _smallFiles.Select(file => file.Path)],
        };
        foreach (var segment in _sealed)
            plan.Add(segment, isSealed: true);
        if (!_sealed.Contains(active) && view.LogEndOffset > _recoveryPoint && active.SizeBytes > 0)
            plan.Add(active, isSealed: false);
        return plan;
    }

    public void OnFlushed(FlushPlan plan)
    {
        if (plan.Directory != directory)
            return;
        _flushedNameChanges = Math.Max(_flushedNameChanges, plan.NameChanges ?? 0);
        _smallFiles.RemoveAll(file => file.NameChanges <= _flushedNameChanges);
        _isDirectoryNew &= !plan.IsDirectoryNew;
        _sealed.RemoveAll(plan.Sealed.ToHashSet().Contains);
        if (plan.Truncations == _truncations)
            OnFlushedElsewhere(Math.Max(_recoveryPoint, plan.UpToOffset));
    }

    /// <summary>Sets the recovery point after a flush, such as one of the whole file system, has covered the log.</summary>
    public void OnFlushedElsewhere(long upToOffset) => Volatile.Write(ref _recoveryPoint, upToOffset);

    /// <summary>Returns the path of <c>partition.metadata</c>, which is created with the directory.</summary>
    public static string MetadataPath(string directory) => Path.Combine(directory, PartitionMetadata.FileName);
}

/// <summary>One flush of a log: the files to flush, and what is durable afterwards. Runs once.</summary>
/// <param name="nameChanges">The directory change count when the flush was planned; null if all changes were durable.</param>
internal sealed class FlushPlan(IDisk disk, string directory, long upToOffset, int truncations, long? nameChanges)
{
    private readonly List<(LogSegment Segment, bool IsSealed)> _segments = [];

    public string Directory => directory;

    public long UpToOffset => upToOffset;

    /// <summary>How many truncations preceded the plan.</summary>
    public int Truncations => truncations;

    public long? NameChanges => nameChanges;

    public bool IsDirectoryNew { get; init; }

    public required IReadOnlyList<string> SmallFiles { get; init; }

    public IEnumerable<LogSegment> Sealed => _segments.Where(part => part.IsSealed).Select(part => part.Segment);

    /// <summary>The active segment's file, if it is planned and open. The caller may flush it before <see cref="Run"/>.</summary>
    public IDiskFile? ActiveFile => _segments is [.., (var active, IsSealed: false)] ? active.OpenedFile : null;

    public bool IsActiveFileFlushed { get; set; }

    /// <summary>The error with which the caller's flush of <see cref="ActiveFile"/> has failed.</summary>
    public IOException? Fault { get; set; }

    /// <summary>Adds a segment, unless the log has deleted it.</summary>
    public void Add(LogSegment segment, bool isSealed)
    {
        if (segment.TryLease())
            _segments.Add((segment, isSealed));
    }

    /// <summary>Flushes the planned segments, small files and directory entries.</summary>
    /// <param name="hasFailed">
    /// True if an earlier flush failed. This flush then fails too, because its success could not be trusted.
    /// </param>
    /// <param name="isDone">True if a flush of the whole file system has already covered the plan.</param>
    public void Run(bool hasFailed, bool isDone = false)
    {
        try
        {
            if (Fault is not null)
                throw Fault;
            if (hasFailed)
                throw new IOException($"an earlier flush of {directory} failed");
            if (isDone)
                return;
            foreach (var (segment, isSealed) in _segments)
            {
                if (isSealed || !IsActiveFileFlushed)
                    segment.File.Flush();
                segment.FlushIndexes(isSealed);
            }

            foreach (var path in SmallFiles)
                FlushUnlessDeleted(path);
            if (IsDirectoryNew)
            {
                var metadata = UnflushedParts.MetadataPath(directory);
                if (disk.FileExists(metadata))
                    disk.FlushFile(metadata);
                disk.FlushDirectory(Path.GetDirectoryName(directory)!);
            }

            if (nameChanges is not null)
                disk.FlushDirectory(directory);
        }
        finally
        {
            foreach (var (segment, _) in _segments)
                segment.Release();
        }
    }

    private void FlushUnlessDeleted(string path)
    {
        try
        {
            disk.FlushFile(path);
        }
        catch (FileNotFoundException)
        {
            // Retention or a truncation has deleted the snapshot since the flush was planned.
        }
    }
}
