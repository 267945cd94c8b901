using LogCluster.Storage.Journals;

namespace LogCluster.Storage.Directories;

/// <summary>
/// All log directories of a node (<c>log.dirs</c>, KIP-112, KIP-858). Each may have a device of its own, so one that fails goes offline
/// alone. The first one holds the metadata log. The log of a partition is in one of them. Thread-safe; the owner calls <see cref="Close"/>.
/// </summary>
public sealed class LogDirectorySet : IDisposable
{
    /// <summary>Held while logs are created, moved and removed: a search during a move could miss the log in both directories.</summary>
    private readonly Lock _places = new();

    private LogDirectorySet(IReadOnlyList<LogDirectory> all, IReadOnlyList<UnopenedDirectory> unopened) =>
        (All, Unopened) = (all, unopened);

    /// <summary>All opened directories, in the order of the configuration, including those that are offline by now.</summary>
    public IReadOnlyList<LogDirectory> All { get; private set; }

    /// <summary>The directories that were offline from the start.</summary>
    public IReadOnlyList<UnopenedDirectory> Unopened { get; private set; }

    /// <summary>The directory with the metadata log; the node cannot run without it.</summary>
    public LogDirectory Metadata => All[0];

    /// <summary>True if <see cref="Metadata"/> is not among <c>log.dirs</c>. The owner sets it before it uses any log.</summary>
    public bool KeepsMetadataApart { get; set; }

    /// <summary>The opened directories that may hold partitions, including those that are offline by now.</summary>
    public IEnumerable<LogDirectory> ForPartitions => All.Skip(KeepsMetadataApart ? 1 : 0);

    public IEnumerable<LogDirectory> OnlineForPartitions => ForPartitions.Where(directory => !directory.IsOffline);

    public IEnumerable<LogDirectory> Online => All.Where(directory => !directory.IsOffline);

    /// <summary>Whether there may be logs that this set does not show.</summary>
    public bool HasOffline => Unopened.Count > 0 || All.Any(directory => directory.IsOffline);

    /// <summary>The broker epoch of the last clean stop; null unless every directory has the same one.</summary>
    public long? PreviousBrokerEpoch =>
        Unopened.Count == 0 && ForPartitions.Select(directory => directory.PreviousBrokerEpoch).Distinct().ToList() is [var epoch]
            ? epoch
            : null;

    /// <summary>
    /// Opens the directories and creates those that are missing. Skips a directory with any fault, except the first. Throws for that
    /// one, and IOException when another process uses one of them.
    /// A partition may have logs in two of them, see <see cref="SetDuplicatesAside"/>.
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
            // Each may have a device of its own, so they recover side by side. A Random is for one thread.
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
            // The node ends with the first directory, so that one fails only with its device.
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

    /// <summary>True for any fault of a directory, except that another process uses it: then the node may be running twice.</summary>
    public static bool CostsOnlyItsDirectory(Exception fault) =>
        fault is InvalidDataException or IOException { HResult: not LogDirectory.LockedCode };

    /// <summary>
    /// Closes a directory other than the first, as if it could not be opened. Only during the start, before logs are in use.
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
    /// Continues the moves that a stop has interrupted. A future log that no longer belongs to a move is deleted; one without a log waits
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

    /// <summary>See <see cref="LogDirectory.OpenFailureOf"/>.</summary>
    public Exception? OpenFailureOf(TopicPartition partition) =>
        All.Select(directory => directory.OpenFailureOf(partition)).FirstOrDefault(reason => reason is not null);

    /// <summary>The logs of all directories, by directory, topic and partition.</summary>
    public IEnumerable<PartitionLog> Logs => All.SelectMany(directory => directory.Logs);

    /// <summary>
    /// The log of a partition, created if there is none: in a directory with free space, preferably the one with this id, else the one with
    /// the fewest logs. Throws IOException when no directory can create it.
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
        // The controller gives new partitions to a broker without such a directory only if somebody asks for it.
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

    /// <summary>See <see cref="LogDirectory.MarkStray"/>.</summary>
    public void MarkStray(TopicPartition partition) => Remove(partition, directory => directory.MarkStray(partition));

    /// <summary>Removes the future log first: alone it could be taken for the log.</summary>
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
    /// Begins to move a log to another directory; see <see cref="LogMove"/>. A move to a third directory ends, and a move to the log's own
    /// directory only does that. Throws <see cref="IOException"/>.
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

    /// <summary>Ends a move in progress; the log stays where it is. Throws <see cref="IOException"/>.</summary>
    public void EndMove(PartitionLog log, long wallClockMs) => BeginMove(log, Of(log), Uuid.Zero, wallClockMs);

    /// <summary>
    /// Lets the future log take the place of the log. False if it lacks too much, or if the log cannot move now. Appends wait for some
    /// milliseconds. Throws <see cref="IOException"/>; the log has failed then if the fault came in the very last step.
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
    /// Call it for a partition that lost its log during a move. Its future log becomes the log if the controller knows its directory: it
    /// had nearly all records then (KIP-858). Any other one is deleted.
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
    /// Sets aside all logs of a partition but one, and returns whether there were others. A partition gets a second log when it is created
    /// again, or comes back to this node, while the directory of the first one is offline. A crash at the end of a move also leaves two.
    /// The right one belongs to the topic and is where the metadata says.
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

    /// <summary>See <see cref="LogDirectory.DeleteLatestStray"/>.</summary>
    public void DeleteLatestStray(TopicPartition partition) => Each(directory => directory.DeleteLatestStray(partition));

    /// <summary>The high watermark that was last written before this start; 0 if there was none.</summary>
    public long HighWatermarkOf(PartitionLog log) => Of(log).HighWatermarks.GetValueOrDefault(log.Partition);

    public void PurgeDeleted(long monotonicMs) => Each(directory => directory.PurgeDeleted(monotonicMs));

    public void WriteCheckpoints() => Each(directory => directory.WriteCheckpoints());

    /// <summary>Writes to each directory the high watermarks of its own logs.</summary>
    public void WriteHighWatermarks(IReadOnlyList<(PartitionLog Log, long Offset)> highWatermarks)
    {
        var byDirectory = highWatermarks.ToLookup(entry => Of(entry.Log), entry => KeyValuePair.Create(entry.Log.Partition, entry.Offset));
        Each(directory => directory.WriteHighWatermarks(byDirectory[directory]));
    }

    /// <summary>Runs the action in every online directory, also after a failure in one of them.</summary>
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

    /// <summary>See <see cref="LogDirectory.Close"/>.</summary>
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

/// <summary>A log directory that is offline since the start, and why.</summary>
public sealed record UnopenedDirectory(string Path, string Reason);
