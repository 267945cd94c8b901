using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Journals;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage.Directories;

/// <summary>
/// One directory of <c>log.dirs</c>, with its process lock, identity, partition logs and checkpoints. Opening it opens all logs, and
/// recovers them after a crash. <see cref="Close"/> writes the clean shutdown marker, unless a log has failed. A device error takes the
/// directory offline permanently (KIP-112), and it then rejects all changes.
/// <para>Thread-safe. Log lookups share a lock with log creation and removal, so callers should cache the result.</para>
/// </summary>
public sealed class LogDirectory : IDisposable
{
    public const string LockFile = ".lock";
    public const string MetadataTopic = "__cluster_metadata";

    /// <summary>The error code for a directory that another process has locked: EAGAIN on Linux.</summary>
    public const int LockedCode = 11;

    /// <summary>The free space below which a directory counts as full, because the next appends would fail.</summary>
    public const long FreeBytesMin = 4 << 20;

    /// <summary>The free space that is sufficient for a disk of any size. It lasts several seconds at any write throughput.</summary>
    private const long AmpleBytes = 4L << 30;

    /// <summary>The maximum headroom, which covers fluctuations in the journal size and a few queue segments.</summary>
    private const long HeadroomBytesMax = 512L << 20;

    private readonly WatchedDisk _disk;
    private readonly IDisposable _processLock;
    private readonly CleanShutdown _shutdown;
    private readonly DirectoryLogs _logs;
    private readonly DirectoryRecovery _recovery;

    private LogDirectory(IDisk disk, string path, LogDirectoryOptions options, ILogDirectoryObserver? observer, IDisposable processLock)
    {
        (Path, _processLock) = (path, processLock);
        Meta = MetaProperties.Read(disk, path);
        _shutdown = new CleanShutdown(disk, path, options.RecoveryThreads);
        _disk = new WatchedDisk(disk, _ => observer?.OnFailed(this), () => observer?.OnFull(this), _shutdown.BeforeChange);
        _logs = new DirectoryLogs(_disk, path, options.Random, WasCleanlyClosed, observer) { HasBucket = options.HasBucket };
        var journalBytesMax = Math.Min(options.JournalBytesMax, disk.GetTotalBytes(path) / 8);
        var syncMarkers = new Random(options.Random.Next());
        Journal = new(_disk, path, journalBytesMax, syncMarkers, options.Time, _disk.Fail, logs => JointFlush.Run(_disk, path, logs));
        Futures = new FutureLogs(_logs, Journal);
        Replacements = new ReplacementLogs(_logs, Futures);
        _recovery = new DirectoryRecovery(_logs, Journal, options, observer);
    }

    /// <summary>
    /// Opens an existing log directory and all its logs. Throws IOException when another process uses it or the disk fails, and
    /// InvalidDataException when <c>meta.properties</c> is damaged.
    /// </summary>
    public static LogDirectory Open(IDisk disk, string path, LogDirectoryOptions options, ILogDirectoryObserver? observer = null)
    {
        var processLock = TakeLock(disk, path);
        LogDirectory? directory = null;
        try
        {
            // Kafka, a restore tool or an earlier release may have left it open.
            disk.HideFromOthers(path);
            directory = new LogDirectory(disk, path, options, observer, processLock);
            directory._recovery.Run();
            return directory;
        }
        catch
        {
            directory?.DisposeLogs();
            processLock.Dispose();
            throw;
        }
    }

    /// <summary>
    /// Locks a directory against other processes until the result is disposed. Throws IOException if it is already locked.
    /// </summary>
    public static IDisposable TakeLock(IDisk disk, string path) =>
        disk.TryLock(System.IO.Path.Combine(path, LockFile))
        ?? throw new IOException($"{path} is locked: another process uses it", LockedCode);

    public string Path { get; }

    /// <summary>The identity of the directory; null until it is formatted.</summary>
    public MetaProperties? Meta { get; private set; }

    /// <summary>Identifies the directory within the cluster (KIP-858).</summary>
    public Uuid Id => Meta?.DirectoryId ?? Uuid.Zero;

    /// <summary>The fault that took the directory offline; null while it is online.</summary>
    public IOException? Fault => _disk.Fault;

    public bool IsOffline => Fault is not null;

    /// <inheritdoc cref="WatchedDisk.IsStalled"/>
    public bool IsStalled(TimeSpan interval, TimeSpan limit) => _disk.IsStalled(interval, limit);

    /// <summary>
    /// Makes the directory also go offline when files can no longer be created in it, unless disk space or file descriptors ran out.
    /// </summary>
    internal void FailWhenUnwritable() => _disk.ProbedDirectory = Path;

    /// <summary>
    /// The broker epoch of the last clean shutdown. Null after a crash, at the first start, and when a log is missing, too short, damaged
    /// or could not be opened: the controller must then not assume that this broker has every record.
    /// </summary>
    public long? PreviousBrokerEpoch => _recovery.IsIncomplete ? null : _shutdown.PreviousBrokerEpoch;

    public bool WasCleanlyClosed => _shutdown.PreviousBrokerEpoch is not null;

    /// <summary>The shared journal of topics with flush.policy=group.</summary>
    public LogJournal Journal { get; }

    /// <summary>The result of the journal replay at startup.</summary>
    public JournalReport JournalReport => _recovery.JournalReport;

    public FutureLogs Futures { get; }

    public ReplacementLogs Replacements { get; }

    /// <summary>The checkpointed high watermarks at startup.</summary>
    public IReadOnlyDictionary<TopicPartition, long> HighWatermarks => _logs.Checkpoints.HighWatermarks;

    /// <summary>The logs in this directory, by topic and partition, without the metadata log and future logs.</summary>
    public IReadOnlyList<PartitionLog> Logs
    {
        get
        {
            lock (_logs.Sync)
                return [.. _logs.Current.Values];
        }
    }

    /// <summary>The number of <see cref="Logs"/>.</summary>
    public int Count
    {
        get
        {
            lock (_logs.Sync)
                return _logs.Current.Count;
        }
    }

    /// <summary>True if the directory gets no new partitions (KIP-1066). Its logs stay in use.</summary>
    public bool IsCordoned { get; set; }

    /// <summary>Whether the directory holds a log of a partition or of the metadata.</summary>
    public bool HasLogs
    {
        get
        {
            lock (_logs.Sync)
                return _logs.Current.Count + _logs.Futures.Count + _logs.Unopened.Count > 0 || HasMetadataLog(_disk, Path);
        }
    }

    /// <summary>Whether a log directory has a metadata log. Opens nothing.</summary>
    public static bool HasMetadataLog(IDisk disk, string path)
    {
        var directory = System.IO.Path.Combine(path, DirectoryLogs.MetadataPartition.ToString());
        return disk.DirectoryExists(directory)
            && disk.ListFiles(directory).Any(name => name.EndsWith(SegmentFile.Log, StringComparison.Ordinal));
    }

    /// <summary>Size and free space of the disk, in bytes. Throws IOException.</summary>
    public (long TotalBytes, long UsableBytes) Capacity => (_disk.GetTotalBytes(Path), _disk.GetFreeBytes(Path));

    /// <summary>
    /// False if the disk is nearly full or cannot be queried. A device error takes the directory offline. This detects a volume mounted
    /// over the directory, which appends to open files would not notice.
    /// </summary>
    public bool HasFreeSpace
    {
        get
        {
            try
            {
                return _disk.GetFreeBytes(Path) >= FreeBytesMin;
            }
            catch (IOException fault)
            {
                if (DeviceFault.Is(fault))
                    _disk.Fail(fault);
                return false;
            }
        }
    }

    /// <summary>
    /// True if free space is below both a quarter of the disk and 4 GiB, so that optional data should be deleted. False if the disk cannot
    /// be queried.
    /// </summary>
    public bool IsShortOfSpace => HasLessFree(totalBytes => Math.Min(totalBytes / 4, AmpleBytes));

    /// <summary>
    /// Returns whether writing <c>neededBytes</c> would leave less free space than both an eighth of the disk and 512 MiB. This headroom is
    /// for records that must be written before others can be deleted. False if the disk cannot be queried.
    /// </summary>
    public bool LacksHeadroom(long neededBytes = 0) => HasLessFree(totalBytes => neededBytes + HeadroomOf(totalBytes));

    /// <summary>Returns the bytes that must stay free on a disk of this size; see <see cref="LacksHeadroom"/>.</summary>
    public static long HeadroomOf(long totalBytes) => Math.Min(totalBytes / 8, HeadroomBytesMax);

    private bool HasLessFree(Func<long, long> bytesOfTotal)
    {
        try
        {
            var (totalBytes, usableBytes) = Capacity;
            return usableBytes < bytesOfTotal(totalBytes);
        }
        catch (IOException)
        {
            return false;
        }
    }

    /// <summary>Returns the error that prevented opening a partition's log in this directory; null if there was none.</summary>
    public Exception? OpenFailureOf(TopicPartition partition)
    {
        lock (_logs.Sync)
            return _logs.Unopened.GetValueOrDefault(partition);
    }

    /// <summary>Returns the logs that could not be opened, each with the error.</summary>
    public IReadOnlyList<(TopicPartition Partition, Exception Reason)> FindUnopenedLogs()
    {
        lock (_logs.Sync)
            return [.. _logs.Unopened.Select(log => (log.Key, log.Value))];
    }

    /// <summary>
    /// Writes the directory's identity. Called during formatting, and to add a directory id to a directory that predates those ids.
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
            // The next startup finds no id either, and gets it from the metadata again.
        }
    }

    /// <summary>
    /// Durably marks a log as created empty to replace a log in a missing log directory. Throws <see cref="IOException"/>.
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
        lock (_logs.Sync)
            return _logs.Current.GetValueOrDefault(partition);
    }

    /// <summary>
    /// Returns or creates a partition's log. A new log becomes durable only with its first flush, because a topic may have thousands of
    /// partitions. The caller must check <see cref="PartitionLog.TopicId"/>: the log may belong to a deleted topic of the same name.
    /// </summary>
    public PartitionLog GetOrCreate(TopicPartition partition, Uuid topicId, LogConfig config, long wallClockMs)
    {
        lock (_logs.Sync)
        {
            if (_logs.Current.TryGetValue(partition, out var log))
                return log;
            Journal.InvalidateRemoved();
            _logs.Current.Add(partition, log = _logs.Create(partition, PartitionDirectoryKind.Log, topicId, config, wallClockMs));
            log.Journal.Attach(Journal);
            return log;
        }
    }

    /// <summary>
    /// Returns the cluster metadata log, and opens it on first use. It is excluded from <see cref="Logs"/> and the checkpoints, but closes
    /// with the directory.
    /// </summary>
    /// <param name="isOnlyCopy">True if no other node replicates this log; see <see cref="LogOpenOptions.IsOnlyCopy"/>.</param>
    public PartitionLog OpenMetadataLog(LogConfig config, long wallClockMs, bool isOnlyCopy = false)
    {
        lock (_logs.Sync)
        {
            if (_logs.Metadata is not null)
                return _logs.Metadata;
            var name = DirectoryLogs.MetadataPartition.ToString();
            // The quorum detects lost records, and refetches them.
            if (_disk.DirectoryExists(_logs.PathOf(name)))
                return _logs.Metadata = _logs.Open(name, DirectoryLogs.MetadataPartition, config, wallClockMs, isOnlyCopy, !isOnlyCopy);
            return _logs.Metadata = _logs.Create(
                DirectoryLogs.MetadataPartition,
                PartitionDirectoryKind.Log,
                Uuid.MetadataTopic,
                config,
                wallClockMs
            );
        }
    }

    /// <summary>Removes the log at once; <see cref="PurgeDeleted"/> deletes its files after file.delete.delay.ms.</summary>
    public bool Delete(TopicPartition partition) => _logs.Remove(_logs.Current, partition, PartitionDirectoryKind.Deleting);

    /// <summary>Removes a log that is corrupt or not in the metadata, and preserves its files as a stray directory.</summary>
    public bool MarkStray(TopicPartition partition)
    {
        lock (_logs.Sync)
        {
            _logs.Removed.KeepStrays(partition);
            var wasUnopened = _logs.Unopened.Remove(partition);
            if (!wasUnopened)
                return _logs.Remove(_logs.Current, partition, PartitionDirectoryKind.Stray);
            _logs.Removed.Rename(_logs.PathOf(partition.ToString()), partition, PartitionDirectoryKind.Stray, delayMs: 0);
            Journal.ForgetUnopened(partition);
            return true;
        }
    }

    /// <inheritdoc cref="DirectoryRecovery.OpenAfterJournalGap"/>
    public void OpenAfterJournalGap(TopicPartition partition, bool skipsGap)
    {
        lock (_logs.Sync)
        {
            if (_logs.Unopened.GetValueOrDefault(partition) is CorruptLogException { IsJournalGap: true })
                _recovery.OpenAfterJournalGap(partition, skipsGap);
        }
    }

    /// <summary>
    /// Deletes the log that the last <see cref="MarkStray"/> preserved, after it was recopied from another replica. Older strays are
    /// retained, because they may contain the only copy of some records.
    /// </summary>
    public void DeleteLatestStray(TopicPartition partition) => _logs.Removed.DeleteLatestStray(partition);

    /// <summary>
    /// Deletes the directories of logs that were removed long enough ago. Each log purges its own segments
    /// (<see cref="LogRetention.PurgeDeleted"/>).
    /// </summary>
    public void PurgeDeleted(long monotonicMs) => _logs.Removed.Purge(monotonicMs);

    /// <summary>Writes recovery points and log start offsets: about once a minute, and after records or segments were deleted.</summary>
    public void WriteCheckpoints() => _logs.Checkpoints.Write();

    public void WriteHighWatermarks(IEnumerable<KeyValuePair<TopicPartition, long>> highWatermarks) =>
        _logs.Checkpoints.WriteHighWatermarks(highWatermarks);

    /// <summary>
    /// Flushes logs so that the journal can delete files. Call it when <see cref="LogJournal.MaintenanceDue"/> asks for it. Returns
    /// the time after which it is due again without that.
    /// </summary>
    public TimeSpan MaintainJournal() => JournalMaintenance.Run(Journal, _disk, Path, recycles: !LacksHeadroom());

    /// <summary>
    /// Flushes and closes all logs, writes the checkpoints, and finally writes the clean shutdown marker. The marker is omitted if any log
    /// or step has failed.
    /// </summary>
    public void Close(long brokerEpoch)
    {
        lock (_logs.Sync)
        {
            try
            {
                _shutdown.Run(_logs, Journal, brokerEpoch);
            }
            finally
            {
                Dispose();
            }
        }
    }

    private void DisposeLogs() => _logs.All().ForEach(log => log.Dispose());

    /// <summary>Closes files and lock without saving anything: the next startup treats this as a crash.</summary>
    public void Dispose()
    {
        lock (_logs.Sync)
        {
            Journal.Dispose();
            DisposeLogs();
            _processLock.Dispose();
        }
    }
}
