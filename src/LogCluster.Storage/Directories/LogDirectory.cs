using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Journals;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage.Directories;

/// <summary>
/// One entry of <c>log.dirs</c>: its lock against a second process, its identity, the logs of its partitions and their checkpoints. Opening
/// it opens every log, and recovers them after a crash. <see cref="Close"/> leaves the marker of a clean stop, unless a log has failed. The
/// marker stays until the first change, so a start that fails before costs no recovery. A fault of the device takes the directory offline
/// for good (KIP-112): nothing in it changes any more.
/// <para>Thread-safe. Changing the set of logs and finding a log both take a lock, so keep the log that you found.</para>
/// </summary>
public sealed partial class LogDirectory : IDisposable
{
    public const string LockFile = ".lock";
    public const string MetadataTopic = "__cluster_metadata";

    /// <summary>EAGAIN on Linux: the error number of a directory that another process uses.</summary>
    public const int LockedCode = 11;

    /// <summary>With less free space a directory counts as full: the next appends to its logs would fail.</summary>
    private const long FreeBytesMin = 4 << 20;

    /// <summary>Fewer logs are saved within milliseconds, so a flush meanwhile gains nothing.</summary>
    private static int EarlyFlushLogsMin => Knob.Of(100);

    /// <summary>Saving a log both computes and waits, so this many also help on two processors.</summary>
    private const int ClosingThreadsMin = 4;

    private static readonly TopicPartition MetadataPartition = new(MetadataTopic, 0);

    private readonly Lock _sync = new();
    private readonly Lock _unmarking = new();
    private readonly WatchedDisk _disk;
    private readonly LogDirectoryOptions _options;
    private readonly IDisposable _processLock;
    private readonly LogCheckpoints _checkpoints;
    private readonly RemovedLogs _removed;
    private readonly SortedDictionary<TopicPartition, PartitionLog> _logs = [];

    /// <summary>
    /// Logs that could not be opened, with the reason. Their files stay unchanged until the next start, or <see cref="MarkStray"/>.
    /// </summary>
    private readonly SortedDictionary<TopicPartition, Exception> _unopened = [];
    private readonly long? _previousBrokerEpoch;
    private PartitionLog? _metadataLog;
    private bool _isIncomplete;

    /// <summary>Nothing has changed since the last clean stop, and its marker is still there.</summary>
    private volatile bool _isMarked;

    private LogDirectory(IDisk disk, string path, LogDirectoryOptions options, IDisposable processLock)
    {
        _disk = new WatchedDisk(
            disk,
            _ => options.Failed?.Invoke(this),
            () => options.Full?.Invoke(this),
            changed => BeforeChange(disk, changed)
        );
        _options = options;
        _processLock = processLock;
        Path = path;
        Meta = MetaProperties.Read(disk, path);
        _previousBrokerEpoch = CleanShutdownMarker.Read(disk, path);
        // A marker that cannot be read must go, too: the next start may be able to read it.
        _isMarked = disk.FileExists(PathOf(CleanShutdownMarker.FileName));
        _checkpoints = new LogCheckpoints(_disk, path, () => [.. Logs, .. FutureLogs]);
        _removed = new RemovedLogs(_disk, path, options.Random);
        Journal = new LogJournal(_disk, path, options.JournalBytesMax, options.Random.Next(1, int.MaxValue), _disk.Fail);
    }

    /// <summary>
    /// Opens an existing directory and all logs in it. Throws IOException when another process uses it or the disk fails, and
    /// InvalidDataException when <c>meta.properties</c> is damaged.
    /// </summary>
    public static LogDirectory Open(IDisk disk, string path, LogDirectoryOptions options)
    {
        var processLock = disk.TryLock(System.IO.Path.Combine(path, LockFile))
            ?? throw new IOException($"{path} is locked: another process uses it", LockedCode);
        LogDirectory? directory = null;
        try
        {
            directory = new LogDirectory(disk, path, options, processLock);
            directory.OpenLogs();
            return directory;
        }
        catch
        {
            directory?.DisposeLogs();
            processLock.Dispose();
            throw;
        }
    }

    public string Path { get; }

    /// <summary>Null until the directory is formatted.</summary>
    public MetaProperties? Meta { get; private set; }

    /// <summary>Identifies the directory within the cluster (KIP-858).</summary>
    public Uuid Id => Meta?.DirectoryId ?? Uuid.Zero;

    /// <summary>The fault that took the directory offline; null while it is online.</summary>
    public IOException? Fault => _disk.Fault;

    public bool IsOffline => Fault is not null;

    /// <inheritdoc cref="WatchedDisk.IsStalled"/>
    public bool IsStalled(TimeSpan interval, TimeSpan limit) => _disk.IsStalled(interval, limit);

    /// <summary>From now on the directory also goes offline when it takes no new files, whatever the reason.</summary>
    internal void FailWhenUnwritable() => _disk.ProbedDirectory = Path;

    /// <summary>
    /// The broker epoch of the last clean stop. Null after a crash, at the first start, and when a log is missing, too short, damaged or
    /// could not be opened: the controller must then not assume that this broker has every record.
    /// </summary>
    public long? PreviousBrokerEpoch => _isIncomplete ? null : _previousBrokerEpoch;

    public bool WasCleanlyClosed => _previousBrokerEpoch is not null;

    /// <summary>The shared journal of topics with flush.policy=group.</summary>
    public LogJournal Journal { get; }

    /// <summary>What a crash had left in the journal.</summary>
    public JournalReport JournalReport { get; private set; } = JournalReport.Empty;

    /// <summary>The high watermarks that were last written before this start.</summary>
    public IReadOnlyDictionary<TopicPartition, long> HighWatermarks => _checkpoints.HighWatermarks;

    /// <summary>By topic and partition; without the metadata log and future logs.</summary>
    public IReadOnlyList<PartitionLog> Logs
    {
        get
        {
            lock (_sync)
                return [.. _logs.Values];
        }
    }

    /// <summary>The number of <see cref="Logs"/>.</summary>
    public int Count
    {
        get
        {
            lock (_sync)
                return _logs.Count;
        }
    }

    /// <summary>It gets no new partitions (KIP-1066). Its logs stay in use.</summary>
    public bool IsCordoned { get; set; }

    /// <summary>Whether the directory holds a log of a partition or of the metadata.</summary>
    public bool HasLogs
    {
        get
        {
            lock (_sync)
                return _logs.Count + _futures.Count + _unopened.Count > 0 || HasMetadataLog(_disk, Path);
        }
    }

    /// <summary>Whether a log directory has a metadata log. Opens nothing.</summary>
    public static bool HasMetadataLog(IDisk disk, string path)
    {
        var directory = System.IO.Path.Combine(path, MetadataPartition.ToString());
        return disk.DirectoryExists(directory)
            && disk.ListFiles(directory).Any(name => name.EndsWith(SegmentFile.Log, StringComparison.Ordinal));
    }

    /// <summary>Size and free space of the disk, in bytes. Throws IOException.</summary>
    public (long TotalBytes, long UsableBytes) Capacity => (_disk.GetTotalBytes(Path), _disk.GetFreeBytes(Path));

    /// <summary>False when the disk is nearly full, or does not answer.</summary>
    public bool HasFreeSpace
    {
        get
        {
            try
            {
                return _disk.GetFreeBytes(Path) >= FreeBytesMin;
            }
            catch (IOException)
            {
                return false;
            }
        }
    }

    private string PathOf(string name) => System.IO.Path.Combine(Path, name);

    /// <summary>
    /// Durably deletes the marker before the first change to a log or a checkpoint: from then on, a stop without a new marker is a crash.
    /// Opening a log may remove leftovers, which the next start would do again.
    /// </summary>
    private void BeforeChange(IDisk disk, string path)
    {
        if (!_isMarked || IsLeftover(System.IO.Path.GetFileName(path)))
            return;
        lock (_unmarking)
        {
            if (_isMarked)
                CleanShutdownMarker.Delete(disk, Path);
            _isMarked = false;
        }
    }

    /// <summary>Deleted files, and what is rebuilt from the log if it is missing or damaged.</summary>
    private static bool IsLeftover(string name) =>
        name.EndsWith(SegmentFile.Deleted, StringComparison.Ordinal)
        || name.EndsWith(SegmentFile.Snapshot, StringComparison.Ordinal)
        || name.StartsWith(LeaderEpochCheckpoint.FileName, StringComparison.Ordinal)
        || (PartitionDirectoryName.TryParse(name, out var parsed) && parsed.Kind == PartitionDirectoryKind.Deleting);

    private void OpenLogs()
    {
        var found = new List<(string Name, TopicPartition Partition, SortedDictionary<TopicPartition, PartitionLog> Logs)>();
        foreach (var name in _disk.ListDirectories(Path))
        {
            if (!PartitionDirectoryName.TryParse(name, out var parsed) || parsed.Partition == MetadataPartition)
                continue;
            switch (parsed.Kind)
            {
                case PartitionDirectoryKind.Log:
                    found.Add((name, parsed.Partition, _logs));
                    break;
                case PartitionDirectoryKind.Future:
                    found.Add((name, parsed.Partition, _futures));
                    break;
                case PartitionDirectoryKind.Deleting:
                    _removed.DeleteLater(name, _options.NowMs);
                    break;
                default:
                    // Strays stay for an operator to look at.
                    break;
            }
        }

        var begun = 0;
        _disk.RunInParallel(
            found.ConvertAll<Action>(log =>
                () =>
                {
                    _options.Opening?.Invoke(new RecoveryProgress(Path, Interlocked.Increment(ref begun) - 1, found.Count));
                    TryOpenLog(log.Name, log.Partition, log.Logs);
                }
            ),
            _options.RecoveryThreads
        );
        _isIncomplete |= _checkpoints.RecoveryPoints.Any(durable => EndOffsetOf(durable.Key) < durable.Value);
        LowerCheckpoints();
        ReplayJournal();
    }

    /// <summary>0 for a partition whose directory is gone.</summary>
    private long EndOffsetOf(TopicPartition partition) =>
        (_logs.GetValueOrDefault(partition) ?? _futures.GetValueOrDefault(partition))?.LogEndOffset ?? 0;

    /// <summary>
    /// Recovery may have truncated a log below its recovery point. If the node crashed again before the next checkpoint, the old one would
    /// say that the records which replace the truncated ones are durable, and compacted.
    /// </summary>
    private void LowerCheckpoints()
    {
        if (!_logs.Values.Concat(_futures.Values).Any(log => log.LogEndOffset < _checkpoints.RecoveryPointOf(log.Partition)))
            return;
        try
        {
            WriteCheckpoints();
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            // A full disk takes no new records either. The next regular checkpoint tries again.
        }
    }

    private void ReplayJournal()
    {
        var replay = new JournalReplay(_disk, Path, _logs, _unopened.Keys, _options.NowMs);
        JournalReport = replay.Run(Journal);
        foreach (var (partition, fault) in replay.Failed)
        {
            _logs.Remove(partition, out var log);
            log!.Dispose();
            _unopened.Add(partition, fault);
            OnUnopened(partition, fault);
        }

        foreach (var log in _logs.Values)
            log.UseJournal(Journal, replay.HasEntriesOf(log));
    }

    /// <summary>
    /// A log that cannot be opened makes only its partition unavailable; a fault of the device fails the whole directory.
    /// </summary>
    private void TryOpenLog(string name, TopicPartition partition, SortedDictionary<TopicPartition, PartitionLog> logs)
    {
        try
        {
            var log = OpenLog(name, partition, _options.ConfigOf(partition.Topic), _options.NowMs);
            lock (_sync)
            {
                logs.Add(partition, log);
                _isIncomplete |= log.RecoveryReport.BytesTruncated + log.RecoveryReport.SegmentsDropped > 0;
            }
        }
        catch (Exception fault) when (fault is not IOException io || !DeviceFault.Is(io))
        {
            lock (_sync)
            {
                if (ReferenceEquals(logs, _logs))
                    _unopened.Add(partition, fault);
                OnUnopened(partition, fault);
            }
        }
    }

    private void OnUnopened(TopicPartition partition, Exception fault)
    {
        _isIncomplete = true;
        _options.Unopened?.Invoke(partition, fault);
    }

    /// <summary>Why the log of a partition in this directory could not be opened; null for any other partition.</summary>
    public Exception? OpenFailureOf(TopicPartition partition)
    {
        lock (_sync)
            return _unopened.GetValueOrDefault(partition);
    }

    private PartitionLog OpenLog(string name, TopicPartition partition, LogConfig config, long nowMs, bool isOnlyCopy = false)
    {
        var directory = PathOf(name);
        var log = PartitionLog.Open(
            _disk,
            directory,
            partition,
            config,
            new LogOpenOptions
            {
                LogStartOffset = _checkpoints.LogStartOffsetOf(partition),
                RecoveryPoint = _checkpoints.RecoveryPointOf(partition),
                HighWatermark = _checkpoints.HighWatermarks.GetValueOrDefault(partition),
                CompactedOffset = _checkpoints.CompactedOffsetOf(partition),
                WasCleanlyClosed = WasCleanlyClosed,
                IsOnlyCopy = isOnlyCopy,
                NowMs = nowMs,
            }
        );
        log.TopicId = PartitionMetadata.Read(_disk, directory);
        log.CheckpointStale = WriteCheckpoints;
        if (log.RecoveryReport is { DamagedFiles.Count: > 0 } or { BytesTruncated: > 0 } or { HeadersCorrected: > 0 })
            _options.Damaged?.Invoke(log);
        return log;
    }

    /// <summary>
    /// Writes the identity of the directory: when it is formatted, and once more if it was formatted before directories had ids.
    /// </summary>
    public void Format(MetaProperties meta)
    {
        Invariant.Check(Meta is null || Meta with { DirectoryId = meta.DirectoryId } == meta);
        meta.Write(_disk, Path);
        Meta = meta;
    }

    /// <summary>Sets the topic id of a log whose <c>partition.metadata</c> was lost.</summary>
    public void AssignTopicId(PartitionLog log, Uuid topicId)
    {
        log.TopicId = topicId;
        try
        {
            PartitionMetadata.Write(_disk, log.Directory, topicId, durable: true);
        }
        catch (IOException)
        {
            // The next start finds no id either, and gets it from the metadata again.
        }
    }

    /// <summary>
    /// Records durably that this log began empty to replace one in the absent directory. Throws <see cref="IOException"/>.
    /// </summary>
    public void MarkReplacement(PartitionLog log, Uuid absent)
    {
        if (IsReplacement(log, absent))
            return;
        _disk.Open(ReplacementMarker(log, absent), DiskOpen.OpenOrCreate).Dispose();
        _disk.FlushDirectory(log.Directory);
    }

    public bool IsReplacement(PartitionLog log, Uuid absent) => _disk.FileExists(ReplacementMarker(log, absent));

    private static string ReplacementMarker(PartitionLog log, Uuid absent) => System.IO.Path.Combine(log.Directory, $"replaces-{absent}");

    public PartitionLog? Find(TopicPartition partition)
    {
        lock (_sync)
            return _logs.GetValueOrDefault(partition);
    }

    /// <summary>
    /// The log of a partition, created if there is none. A new log becomes durable with its first flush, as a topic may have thousands. The
    /// caller compares <see cref="PartitionLog.TopicId"/>: the log may belong to a deleted topic of the same name.
    /// </summary>
    public PartitionLog GetOrCreate(TopicPartition partition, Uuid topicId, LogConfig config, long nowMs)
    {
        lock (_sync)
        {
            if (_logs.TryGetValue(partition, out var log))
                return log;
            _logs.Add(partition, log = Create(partition, PartitionDirectoryKind.Log, topicId, config, nowMs));
            log.UseJournal(Journal);
            return log;
        }
    }

    private PartitionLog Create(TopicPartition partition, PartitionDirectoryKind kind, Uuid topicId, LogConfig config, long nowMs)
    {
        _checkpoints.RemoveFormer(partition);
        var name = PartitionDirectoryName.Make(partition, kind, _options.Random);
        _disk.CreateDirectory(PathOf(name));
        try
        {
            PartitionMetadata.Write(_disk, PathOf(name), topicId, durable: false);
            var log = OpenLog(name, partition, config, nowMs);
            log.TopicId = topicId;
            log.OnDirectoryCreated();
            return log;
        }
        catch (IOException) when (!IsOffline)
        {
            // An incomplete log here would conflict with a complete one in another directory.
            _disk.DeleteDirectory(PathOf(name));
            throw;
        }
    }

    /// <summary>
    /// The Raft log of the cluster's metadata, opened on first use. It is not among <see cref="Logs"/> and in no checkpoint, but closes
    /// with the directory.
    /// </summary>
    /// <param name="isOnlyCopy">No other node has it: see <see cref="LogOpenOptions.IsOnlyCopy"/>.</param>
    public PartitionLog OpenMetadataLog(LogConfig config, long nowMs, bool isOnlyCopy = false)
    {
        lock (_sync)
        {
            if (_metadataLog is not null)
                return _metadataLog;
            var name = MetadataPartition.ToString();
            if (_disk.DirectoryExists(PathOf(name)))
                return _metadataLog = OpenLog(name, MetadataPartition, config, nowMs, isOnlyCopy);
            return _metadataLog = Create(MetadataPartition, PartitionDirectoryKind.Log, Uuid.MetadataTopic, config, nowMs);
        }
    }

    /// <summary>Removes the log at once; <see cref="PurgeDeleted"/> deletes its files after file.delete.delay.ms.</summary>
    public bool Delete(TopicPartition partition, long nowMs) => Remove(_logs, partition, PartitionDirectoryKind.Deleting, nowMs);

    /// <summary>Removes a log that the metadata does not know or that is damaged, and keeps its files as a stray directory.</summary>
    public bool MarkStray(TopicPartition partition, long nowMs)
    {
        lock (_sync)
        {
            if (!_unopened.Remove(partition))
                return Remove(_logs, partition, PartitionDirectoryKind.Stray, nowMs);
            _removed.Rename(PathOf(partition.ToString()), partition, PartitionDirectoryKind.Stray, nowMs);
            return true;
        }
    }

    /// <summary>Deletes the strays of this partition and topic, once a copy from another replica has replaced them.</summary>
    public void DeleteStrays(TopicPartition partition, Uuid topicId, long nowMs) => _removed.DeleteStrays(partition, topicId, nowMs);

    private bool Remove(
        SortedDictionary<TopicPartition, PartitionLog> logs,
        TopicPartition partition,
        PartitionDirectoryKind kind,
        long nowMs
    )
    {
        lock (_sync)
        {
            if (!logs.Remove(partition, out var log))
                return false;
            _checkpoints.OnLogRemoved();
            log.Dispose();
            // An offline directory keeps the log: the next start finds that the metadata does not know it.
            if (IsOffline)
                return true;
            log.LeaveJournal();
            _removed.Rename(log.Directory, partition, kind, nowMs + log.Config.FileDeleteDelayMs);
            return true;
        }
    }

    /// <summary>
    /// Deletes the directories of logs that were removed long enough ago. Each log purges its own segments
    /// (<see cref="PartitionLog.PurgeDeleted"/>).
    /// </summary>
    public void PurgeDeleted(long nowMs) => _removed.Purge(nowMs);

    /// <summary>Writes recovery points and log start offsets: about once a minute, and after records or segments were deleted.</summary>
    public void WriteCheckpoints() => _checkpoints.Write();

    public void WriteHighWatermarks(IEnumerable<KeyValuePair<TopicPartition, long>> highWatermarks) =>
        _checkpoints.WriteHighWatermarks(highWatermarks);

    /// <summary>Flushes logs so that the journal can delete files. Call it when <see cref="LogJournal.UpkeepDue"/> asks for it.</summary>
    public void MaintainJournal(long nowMs) => JournalUpkeep.Run(Journal, _disk, Path, nowMs);

    /// <summary>
    /// Flushes and closes every log, writes the checkpoints and, last, the marker of a clean stop. A failed log, or a failure here, leaves
    /// no marker.
    /// </summary>
    public void Close(long brokerEpoch, long nowMs)
    {
        lock (_sync)
        {
            try
            {
                // A node that stops before its registration keeps the marker with the epoch of the last one.
                if (IsOffline || (_isMarked && brokerEpoch == CleanShutdownMarker.NoBrokerEpoch))
                    return;
                var all = _logs.Values.Concat(_futures.Values).ToList();
                if (_metadataLog is not null)
                    all.Add(_metadataLog);
                // A log whose directory was deleted from outside has nothing left to save.
                var present = all.FindAll(log => _disk.DirectoryExists(log.Directory));
                CloseAll(present.FindAll(log => !log.IsFailed), nowMs);
                WriteCheckpoints();
                if (all.Exists(log => log.IsFailed))
                    return;
                Journal.Delete();
                // With an epoch, the marker tells the controller that this broker still has all of its records.
                CleanShutdownMarker.Write(_disk, Path, present.Count == all.Count ? brokerEpoch : CleanShutdownMarker.NoBrokerEpoch);
            }
            finally
            {
                Dispose();
            }
        }
    }

    private void CloseAll(List<PartitionLog> logs, long nowMs)
    {
        var jobs = logs.ConvertAll<Action>(log => log.Save);
        // Saving many logs takes as long as flushing their records, so both run in parallel. The second flush covers the saved files.
        if (logs.Count(log => log.HasUnflushed) >= EarlyFlushLogsMin)
            jobs.Insert(0, () => _disk.TryFlushAll(Path));
        _disk.RunInParallel(jobs, Math.Max(ClosingThreadsMin, _options.RecoveryThreads));
        var isFlushed = logs.Exists(log => log.HasUnflushed) && _disk.TryFlushAll(Path);
        foreach (var log in logs)
        {
            if (isFlushed)
                log.CloseFlushed();
            else
                log.Close(nowMs);
        }
    }

    private void DisposeLogs()
    {
        foreach (var log in _logs.Values.Concat(_futures.Values))
            log.Dispose();
        _metadataLog?.Dispose();
    }

    /// <summary>Closes files and lock without saving anything: the next start treats this as a crash.</summary>
    public void Dispose()
    {
        lock (_sync)
        {
            Journal.Dispose();
            DisposeLogs();
            _processLock.Dispose();
        }
    }
}

/// <summary>How many of the logs of a directory are open, while it is being opened.</summary>
public sealed record RecoveryProgress(string Directory, int OpenCount, int Count);

/// <summary>What a log directory needs to know when it is opened.</summary>
public sealed record LogDirectoryOptions
{
    /// <summary>The settings of a topic's logs. Called once for each log; later changes are set on the log itself.</summary>
    public Func<string, LogConfig> ConfigOf { get; init; } = _ => LogConfig.Default;

    /// <summary>Wall clock.</summary>
    public long NowMs { get; init; }

    /// <summary>Source of the ids in the names of deleted, future and stray directories, and of the sync marker of the journal.</summary>
    public Random Random { get; init; } = new(0);

    /// <summary>The size at which the journal lets logs be flushed, so that it can delete files.</summary>
    public long JournalBytesMax { get; init; } = 256 << 20;

    /// <summary>
    /// How many logs are opened side by side (<c>num.recovery.threads.per.data.dir</c>). The callbacks run on those threads.
    /// </summary>
    public int RecoveryThreads { get; init; } = 1;

    /// <summary>Called before each log is opened.</summary>
    public Action<RecoveryProgress>? Opening { get; init; }

    /// <summary>
    /// Called for each log that was damaged when the directory was opened; see its <see cref="PartitionLog.RecoveryReport"/>.
    /// </summary>
    public Action<PartitionLog>? Damaged { get; init; }

    /// <summary>Called for each log that could not be opened, with the reason.</summary>
    public Action<TopicPartition, Exception>? Unopened { get; init; }

    /// <summary>
    /// Called once when the directory goes offline, on the thread that met the fault and within its locks: it may only take a note.
    /// </summary>
    public Action<LogDirectory>? Failed { get; init; }

    /// <summary>Called in the same way for each change that fails because the disk is full.</summary>
    public Action<LogDirectory>? Full { get; init; }
}
