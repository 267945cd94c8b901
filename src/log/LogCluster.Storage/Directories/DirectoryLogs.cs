using LogCluster.Storage.Checkpoints;

namespace LogCluster.Storage.Directories;

/// <summary>
/// Tracks, opens, creates and removes the logs of one <see cref="LogDirectory"/>. <see cref="Sync"/> guards the collections.
/// </summary>
internal sealed class DirectoryLogs
{
    public static readonly TopicPartition MetadataPartition = new(LogDirectory.MetadataTopic, 0);

    private readonly Random _random;
    private readonly bool _wasCleanlyClosed;
    private readonly ILogDirectoryObserver? _observer;
    private long _lastMarkId;

    public DirectoryLogs(WatchedDisk disk, string path, Random random, bool wasCleanlyClosed, ILogDirectoryObserver? observer)
    {
        (Disk, Path, _random, _wasCleanlyClosed, _observer) = (disk, path, random, wasCleanlyClosed, observer);
        Checkpoints = new LogCheckpoints(disk, path, OfPartitions, UnopenedPartitions);
        Removed = new RemovedLogs(disk, path, random);
        _lastMarkId = random.NextInt64(long.MaxValue / 2);
    }

    public Lock Sync { get; } = new();

    public WatchedDisk Disk { get; }

    public string Path { get; }

    /// <inheritdoc cref="LogDirectoryOptions.HasBucket"/>
    public bool HasBucket { get; init; }

    public bool IsOffline => Disk.Fault is not null;

    public LogCheckpoints Checkpoints { get; }

    public RemovedLogs Removed { get; }

    /// <summary>The logs that serve their partitions.</summary>
    public SortedDictionary<TopicPartition, PartitionLog> Current { get; } = [];

    /// <summary>The copies of logs that are moving to this directory; see <see cref="FutureLogs"/>.</summary>
    public SortedDictionary<TopicPartition, PartitionLog> Futures { get; } = [];

    /// <summary>Logs that could not be opened, with the reason. Their files stay unchanged until they are set aside as strays.</summary>
    public SortedDictionary<TopicPartition, Exception> Unopened { get; } = [];

    /// <summary>The metadata log; null until it is opened.</summary>
    public PartitionLog? Metadata { get; set; }

    /// <summary>Returns all current and future partition logs in this directory.</summary>
    public List<PartitionLog> OfPartitions()
    {
        lock (Sync)
            return [.. Current.Values, .. Futures.Values];
    }

    public HashSet<TopicPartition> UnopenedPartitions()
    {
        lock (Sync)
            return [.. Unopened.Keys];
    }

    public List<PartitionLog> All() => Metadata is null ? OfPartitions() : [.. OfPartitions(), Metadata];

    public string PathOf(string name) => System.IO.Path.Combine(Path, name);

    /// <summary>
    /// Reserves a range of compaction mark ids, and returns its <see cref="LogOpenOptions.MarkIdBase"/>. Each process starts at a random
    /// number. Thread-safe.
    /// </summary>
    public long ReserveMarkIds() => Interlocked.Add(ref _lastMarkId, uint.MaxValue);

    /// <summary>Returns an unused path for a directory of this kind.</summary>
    public string NewPath(TopicPartition partition, PartitionDirectoryKind kind) =>
        PathOf(PartitionDirectoryName.Make(partition, kind, _random));

    /// <summary>Opens the log in a subdirectory, with its checkpointed offsets.</summary>
    /// <param name="isOnlyCopy">See <see cref="LogOpenOptions.IsOnlyCopy"/>.</param>
    /// <param name="isRestorable">See <see cref="LogOpenOptions.IsRestorable"/>.</param>
    public PartitionLog Open(
        string name,
        TopicPartition partition,
        LogConfig config,
        long wallClockMs,
        bool isOnlyCopy = false,
        bool isRestorable = false
    )
    {
        var directory = PathOf(name);
        var log = PartitionLog.Open(
            Disk,
            directory,
            partition,
            config,
            new LogOpenOptions
            {
                LogStartOffset = Checkpoints.LogStartOffsetOf(partition) ?? 0,
                HasLogStartOffset = Checkpoints.LogStartOffsetOf(partition) is not null,
                IsLogStartOffsetLost = partition != MetadataPartition && Checkpoints.CorruptFiles.Contains(OffsetCheckpoint.LogStartFile),
                MayBeTiered = HasBucket && partition != MetadataPartition,
                HasDurableEpochs = partition == MetadataPartition,
                RecoveryPoint = Checkpoints.RecoveryPointOf(partition),
                HighWatermark = Checkpoints.HighWatermarks.GetValueOrDefault(partition),
                CompactedOffset = Checkpoints.CompactedOffsetOf(partition),
                WasCleanlyClosed = _wasCleanlyClosed,
                MarkIdBase = ReserveMarkIds(),
                IsOnlyCopy = isOnlyCopy,
                IsRestorable = isRestorable,
                WallClockMs = wallClockMs,
            }
        );
        log.TopicId = PartitionMetadata.Read(Disk, directory);
        (log.Truncation.CheckpointStale, log.StartCheckpoint) = (Checkpoints.Write, Checkpoints.TryWriteStartOf);
        if (log.RecoveryReport is { DamagedFiles.Count: > 0 } or { BytesTruncated: > 0 } or { HeadersCorrected: > 0 })
            _observer?.OnDamaged(log);
        return log;
    }

    public PartitionLog Create(TopicPartition partition, PartitionDirectoryKind kind, Uuid topicId, LogConfig config, long wallClockMs)
    {
        Invariant.Check(Sync.IsHeldByCurrentThread);
        Checkpoints.RemoveFormer(partition);
        var name = PartitionDirectoryName.Make(partition, kind, _random);
        if (Disk.DirectoryExists(PathOf(name)))
            SetUnknownAside(PathOf(name), partition);
        Disk.CreateDirectory(PathOf(name));
        try
        {
            PartitionMetadata.Write(Disk, PathOf(name), topicId, durable: false);
            var log = Open(name, partition, config, wallClockMs);
            log.TopicId = topicId;
            log.Flusher.OnDirectoryCreated();
            return log;
        }
        catch (IOException) when (!IsOffline)
        {
            // An incomplete log here would conflict with a complete one in another directory.
            Disk.DeleteDirectory(PathOf(name));
            throw;
        }
    }

    /// <summary>Durably renames the directory of a cleanly closed log, and opens the log there.</summary>
    public PartitionLog Reopen(PartitionLog closed, string directory, long wallClockMs)
    {
        Disk.Rename(closed.Directory, directory);
        Disk.FlushDirectory(Path);
        var log = PartitionLog.Open(
            Disk,
            directory,
            closed.Partition,
            closed.Config,
            new LogOpenOptions
            {
                LogStartOffset = closed.LogStartOffset,
                HasLogStartOffset = true,
                MayBeTiered = closed.View.HasRemotePart,
                RecoveryPoint = closed.RecoveryPoint,
                MarkIdBase = ReserveMarkIds(),
                WasCleanlyClosed = true,
                WallClockMs = wallClockMs,
            }
        );
        log.TopicId = closed.TopicId;
        (log.Truncation.CheckpointStale, log.StartCheckpoint) = (Checkpoints.Write, Checkpoints.TryWriteStartOf);
        return log;
    }

    /// <summary>
    /// Renames an unexpected non-empty directory to a stray, so that it neither becomes the new log nor is deleted with it.
    /// </summary>
    private void SetUnknownAside(string directory, TopicPartition partition)
    {
        if (Disk.ListFiles(directory).Count + Disk.ListDirectories(directory).Count == 0)
            return;
        Removed.Rename(directory, partition, PartitionDirectoryKind.Stray, delayMs: 0);
        Removed.KeepStrays(partition);
        _observer?.OnUnknownSetAside(directory);
    }

    public bool Remove(SortedDictionary<TopicPartition, PartitionLog> logs, TopicPartition partition, PartitionDirectoryKind kind)
    {
        lock (Sync)
        {
            logs.Remove(partition, out var log);
            if (log is null)
                return false;
            Checkpoints.OnLogRemoved();
            log.Dispose();
            // An offline directory keeps the log: the next startup finds that the metadata does not know it.
            if (IsOffline)
                return true;
            log.Journal.Leave();
            Removed.Rename(log.Directory, partition, kind, log.Config.FileDeleteDelayMs);
            return true;
        }
    }
}
