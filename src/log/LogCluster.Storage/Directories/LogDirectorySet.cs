using LogCluster.Storage.Journals;

namespace LogCluster.Storage.Directories;

/// <summary>
/// All log directories of a node (<c>log.dirs</c>, KIP-112, KIP-858). Each may be on its own device, and goes offline independently. The
/// first contains the metadata log, and each partition's log is in one directory. Thread-safe; the owner calls <see cref="Close"/>.
/// </summary>
public sealed class LogDirectorySet : IDisposable
{
    /// <summary>Held while logs are created, moved and removed: a search during a move could miss the log in both directories.</summary>
    private readonly Lock _places = new();

    private LogDirectorySet(IReadOnlyList<LogDirectory> all, IReadOnlyList<UnopenedDirectory> unopened) =>
        (All, Unopened) = (all, unopened);

    /// <summary>All opened directories, in the order of the configuration, including those that are offline by now.</summary>
    public IReadOnlyList<LogDirectory> All { get; private set; }

    /// <summary>The directories that could not be opened at startup.</summary>
    public IReadOnlyList<UnopenedDirectory> Unopened { get; private set; }

    /// <summary>The directory with the metadata log; the node cannot run without it.</summary>
    public LogDirectory Metadata => All[0];

    /// <summary>
    /// Whether the <see cref="Metadata"/> directory is separate from <c>log.dirs</c>. The owner sets it before it uses any log.
    /// </summary>
    public bool KeepsMetadataApart { get; set; }

    /// <summary>The opened directories that may hold partitions, including those that are offline by now.</summary>
    public IEnumerable<LogDirectory> ForPartitions => All.Skip(KeepsMetadataApart ? 1 : 0);

    public IEnumerable<LogDirectory> OnlineForPartitions => ForPartitions.Where(directory => !directory.IsOffline);

    public IEnumerable<LogDirectory> Online => All.Where(directory => !directory.IsOffline);

    /// <summary>True if any directory is offline, so that some logs may be missing from this set.</summary>
    public bool HasOffline => Unopened.Count > 0 || All.Any(directory => directory.IsOffline);

    /// <summary>The broker epoch of the last clean shutdown; null unless all directories recorded the same epoch.</summary>
    public long? PreviousBrokerEpoch =>
        Unopened.Count == 0 && ForPartitions.Select(directory => directory.PreviousBrokerEpoch).Distinct().ToList() is [var epoch]
            ? epoch
            : null;

    /// <summary>
    /// Opens the log directories, and creates missing ones. A failure of the first directory throws; other failed directories are skipped.
    /// Throws IOException if another process has locked any directory. A partition may have duplicate logs; see
    /// <see cref="SetDuplicatesAside"/>.
    /// </summary>
    public static LogDirectorySet Open(
        IDisk disk,
        IReadOnlyList<string> paths,
        LogDirectoryOptions options,
        ILogDirectoryObserver? observer = null
    )
    {
        var directories = new LogDirectory?[paths.Count];
        var faults = new UnopenedDirectory?[paths.Count];
        try
        {
            // Each may have a device of its own, so they recover in parallel. A Random is for one thread.
            var ownOptions = paths.Select(_ => options with { Random = new Random(options.Random.Next()) }).ToList();
            disk.RunInParallel(
                [
                    .. Enumerable
                        .Range(0, paths.Count)
                        .Select<int, Action>(index =>
                            () =>
                            {
                                try
                                {
                                    Create(disk, paths[index]);
                                    directories[index] = LogDirectory.Open(disk, paths[index], ownOptions[index], observer);
                                }
                                catch (Exception e) when (index > 0 && CostsOnlyItsDirectory(e))
                                {
                                    faults[index] = new UnopenedDirectory(paths[index], e.Message);
                                }
                            }
                        ),
                ],
                paths.Count
            );
            var opened = directories.OfType<LogDirectory>().ToList();
            // A failure of the first directory stops the node, so only a device error fails that directory.
            foreach (var directory in opened.Skip(1))
                directory.FailWhenUnwritable();
            var set = new LogDirectorySet(opened, [.. faults.OfType<UnopenedDirectory>()]);
            set.ResumeMoves();
            return set;
        }
        catch
        {
            Array.ForEach(directories, directory => directory?.Dispose());
            throw;
        }
    }

    /// <summary>
    /// Returns whether an error affects only its directory. A lock held by another process does not qualify: the node may be running twice.
    /// </summary>
    public static bool CostsOnlyItsDirectory(Exception fault) =>
        fault is InvalidDataException or IOException { HResult: not LogDirectory.LockedCode };

    /// <summary>
    /// Closes a directory other than the first, and treats it as unopened. Call it only during startup, before logs are in use.
    /// </summary>
    public void Exclude(LogDirectory directory, string reason)
    {
        Invariant.Check(directory != Metadata);
        foreach (var move in Moves.Where(move => move.Target == directory))
            move.Log.Swaps.IsMoving = false;
        (All, Unopened) = ([.. All.Where(other => other != directory)], [.. Unopened, new UnopenedDirectory(directory.Path, reason)]);
        directory.Dispose();
    }

    private static void Create(IDisk disk, string path)
    {
        try
        {
            disk.CreateDirectoryDurably(path);
        }
        catch (IOException e) when (!DeviceFault.Is(e) && !e.Message.Contains("log.dirs", StringComparison.Ordinal))
        {
            throw new IOException($"The directory {path} of log.dirs cannot be created: {e.Message}", e);
        }
    }

    /// <summary>
    /// Resumes the log moves that a shutdown interrupted, and deletes obsolete future logs. A future log whose source log is missing waits
    /// for <see cref="RecoverFuture"/>.
    /// </summary>
    private void ResumeMoves()
    {
        foreach (var move in Moves)
        {
            if (
                move.Log.IsMoving
                || Of(move.Log) == move.Target
                || move.Log.TopicId != move.Target.Futures.Find(move.Log.Partition)?.TopicId
            )
                DeleteFutureUnlessOffline(move);
            else
                move.Log.Swaps.IsMoving = true;
        }
    }

    private static void DeleteFutureUnlessOffline(LogMove move)
    {
        try
        {
            move.Target.Futures.Delete(move.Log.Partition);
        }
        catch (IOException) when (move.Target.IsOffline)
        {
            // The directory has reported its failure, and the others continue.
        }
    }

    /// <summary>The directory that holds the log.</summary>
    public LogDirectory Of(PartitionLog log)
    {
        if (All.Count == 1)
            return All[0];
        var parent = Path.GetDirectoryName(log.Directory);
        return All.First(directory => directory.Path == parent);
    }

    public PartitionLog? Find(TopicPartition partition)
    {
        lock (_places)
            return All.Select(directory => directory.Find(partition)).FirstOrDefault(log => log is not null);
    }

    /// <summary>
    /// Returns the error that prevented opening a partition's log, or null; see <see cref="LogDirectory.OpenFailureOf"/>.
    /// </summary>
    public Exception? OpenFailureOf(TopicPartition partition) =>
        All.Select(directory => directory.OpenFailureOf(partition)).FirstOrDefault(reason => reason is not null);

    /// <summary>The logs of all directories, by directory, topic and partition.</summary>
    public IEnumerable<PartitionLog> Logs => All.SelectMany(directory => directory.Logs);

    /// <summary>
    /// Returns or creates a partition's log. Among directories with free space, it chooses <c>preferred</c>, or else the one with the
    /// fewest logs. Throws IOException if no directory can create the log.
    /// </summary>
    public PartitionLog GetOrCreate(TopicPartition partition, Uuid topicId, LogConfig config, long wallClockMs, Uuid preferred = default)
    {
        lock (_places)
            return Find(partition) ?? Create(partition, topicId, config, wallClockMs, preferred);
    }

    private PartitionLog Create(TopicPartition partition, Uuid topicId, LogConfig config, long wallClockMs, Uuid preferred)
    {
        IOException? fault = null;
        var open = OnlineForPartitions.Where(directory => !directory.IsCordoned || directory.Id == preferred).ToList();
        // If all directories are cordoned, the controller assigns new partitions to this broker only on explicit request.
        var candidates = open.Count > 0 ? open : [.. OnlineForPartitions];
        foreach (
            var directory in candidates
                .OrderBy(directory => !directory.HasFreeSpace)
                .ThenBy(directory => directory.Id != preferred)
                .ThenBy(directory => directory.Count)
        )
        {
            try
            {
                return directory.GetOrCreate(partition, topicId, config, wallClockMs);
            }
            catch (IOException e)
            {
                // This directory is full or has just gone offline: try the next one.
                fault ??= e;
            }
        }

        throw fault ?? new IOException($"No log directory is online to create the log of {partition}.");
    }

    public void Delete(TopicPartition partition) => Remove(partition, directory => directory.Delete(partition));

    /// <summary>Removes a partition's log but preserves its files; see <see cref="LogDirectory.MarkStray"/>.</summary>
    public void MarkStray(TopicPartition partition) => Remove(partition, directory => directory.MarkStray(partition));

    /// <summary>
    /// Removes a partition's logs. The future log is deleted first, because alone it could be mistaken for the current log.
    /// </summary>
    private void Remove(TopicPartition partition, Action<LogDirectory> remove)
    {
        lock (_places)
        {
            try
            {
                foreach (var directory in All)
                    directory.Futures.Delete(partition);
            }
            finally
            {
                foreach (var directory in All)
                    remove(directory);
            }
        }
    }

    /// <summary>The moves that are in progress, by target and partition.</summary>
    public IReadOnlyList<LogMove> Moves =>
        [
            .. All.SelectMany(target =>
                    target.Futures.All.Select(copy => Find(copy.Partition) is { } log ? new LogMove(log, copy, target) : null)
                )
                .OfType<LogMove>(),
        ];

    public LogMove? FindMove(PartitionLog log) =>
        All.Select(target =>
                target.Futures.Find(log.Partition) is { } copy && Find(log.Partition) == log ? new LogMove(log, copy, target) : null
            )
            .FirstOrDefault(move => move is not null);

    /// <summary>
    /// Starts moving a log to another directory (<see cref="LogMove"/>), and cancels any move to a different target. If the target is the
    /// log's own directory, it only cancels. Throws <see cref="IOException"/>.
    /// </summary>
    public void BeginMove(PartitionLog log, LogDirectory target, Uuid topicId, long wallClockMs)
    {
        lock (_places)
        {
            // The log may have been deleted meanwhile.
            if (Find(log.Partition) != log)
                return;
            // While a copy stays in use, compaction must not begin even for a moment.
            log.Swaps.IsMoving &= Of(log) != target && target.Futures.Find(log.Partition) is not null;
            foreach (var directory in All.Where(directory => directory != target))
                directory.Futures.Delete(log.Partition);
            if (Of(log) == target)
                return;
            target.Futures.GetOrCreate(log.Partition, topicId, log.Config, wallClockMs);
            log.Swaps.IsMoving = true;
        }
    }

    /// <summary>Cancels a move in progress. Throws <see cref="IOException"/>.</summary>
    public void EndMove(PartitionLog log, long wallClockMs) => BeginMove(log, Of(log), Uuid.Zero, wallClockMs);

    /// <summary>
    /// Completes a move by replacing the log with its future log, which blocks appends for a few milliseconds. Returns false if the future
    /// log lags too far, or the log cannot move now. Throws <see cref="IOException"/>; an error in the final step also fails the log.
    /// </summary>
    public bool TryFinish(LogMove move, long wallClockMs)
    {
        if (!move.TryPrepare(wallClockMs))
            return false;
        lock (_places)
        {
            if (Find(move.Log.Partition) != move.Log || !move.IsUnderWay)
                return false;
            var hasMoved = Of(move.Log).Futures.TryMoveAway(move, wallClockMs);
            if (!hasMoved)
                return false;
        }

        // With flush.policy=group, all its records are durable now.
        ((IJournaledLog)move.Log.Journal).OnSynced();
        return true;
    }

    public bool HasFuture(TopicPartition partition) => All.Any(directory => directory.Futures.Find(partition) is not null);

    /// <summary>
    /// Recovers a partition that lost its log during a move. Promotes the future log if the controller has assigned its directory, because
    /// it had then nearly caught up (KIP-858). Deletes any other future log.
    /// </summary>
    public void RecoverFuture(TopicPartition partition, Uuid topicId, Uuid directoryId, long wallClockMs)
    {
        lock (_places)
        {
            foreach (var directory in All)
            {
                if (directory.Futures.Find(partition) is not { } copy)
                    continue;
                if (copy.TopicId == topicId && directory.Id == directoryId && Find(partition) is null)
                    directory.Futures.Promote(partition, wallClockMs);
                else
                    directory.Futures.Delete(partition);
            }
        }
    }

    /// <summary>
    /// Marks a partition's duplicate logs as strays, and returns whether there were any. It retains the log with the matching topic id in
    /// the assigned directory. Duplicates arise when a partition is recreated or reassigned here while its old directory is offline, or
    /// after a crash at the end of a move.
    /// </summary>
    /// <param name="assigned">The id of the directory in the metadata. If no log is there, the newest one stays.</param>
    public bool SetDuplicatesAside(TopicPartition partition, Uuid topicId, Uuid assigned)
    {
        var others = All.Select(directory => (Directory: directory, Log: directory.Find(partition)))
            .Where(place => place.Log is not null || place.Directory.OpenFailureOf(partition) is not null)
            .OrderByDescending(place => (place.Log?.TopicId ?? topicId) == topicId)
            .ThenByDescending(place => place.Directory.Id == assigned)
            .ThenByDescending(place => place.Log?.LeaderEpochs.Latest.Value)
            .ThenByDescending(place => place.Log?.LogEndOffset)
            .Skip(1)
            .ToList();
        others.ForEach(other => other.Directory.MarkStray(partition));
        return others.Count > 0;
    }

    /// <summary>Deletes a partition's most recent stray log; see <see cref="LogDirectory.DeleteLatestStray"/>.</summary>
    public void DeleteLatestStray(TopicPartition partition) => Each(directory => directory.DeleteLatestStray(partition));

    /// <summary>Returns a log's checkpointed high watermark at startup, or 0 if it had none.</summary>
    public long HighWatermarkOf(PartitionLog log) => Of(log).HighWatermarks.GetValueOrDefault(log.Partition);

    public void PurgeDeleted(long monotonicMs) => Each(directory => directory.PurgeDeleted(monotonicMs));

    public void WriteCheckpoints() => Each(directory => directory.WriteCheckpoints());

    /// <summary>Writes to each directory the high watermarks of its own logs.</summary>
    public void WriteHighWatermarks(IReadOnlyList<(PartitionLog Log, long Offset)> highWatermarks)
    {
        var byDirectory = highWatermarks.ToLookup(entry => Of(entry.Log), entry => KeyValuePair.Create(entry.Log.Partition, entry.Offset));
        Each(directory => directory.WriteHighWatermarks(byDirectory[directory]));
    }

    /// <summary>Runs an action on every online directory, even if it fails on some.</summary>
    private void Each(Action<LogDirectory> action) => Each(Online, action);

    private static void Each(IEnumerable<LogDirectory> directories, Action<LogDirectory> action)
    {
        IOException? fault = null;
        foreach (var directory in directories)
        {
            try
            {
                action(directory);
            }
            catch (IOException e)
            {
                fault ??= e;
            }
        }

        if (fault is not null)
            throw new IOException(fault.Message, fault);
    }

    /// <summary>Shuts down all log directories cleanly; see <see cref="LogDirectory.Close"/>.</summary>
    public void Close(long brokerEpoch)
    {
        try
        {
            // The directory with the metadata log comes last: the node appends to that log until it stops.
            Each(All.Reverse(), directory => directory.Close(brokerEpoch));
        }
        finally
        {
            Dispose();
        }
    }

    public void Dispose()
    {
        foreach (var directory in All)
            directory.Dispose();
    }
}

/// <summary>A log directory that could not be opened at startup, with the reason.</summary>
public sealed record UnopenedDirectory(string Path, string Reason);
