using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Journals;

namespace LogCluster.Storage.Directories;

/// <summary>Opens all logs of a directory in parallel at startup, and replays the journal into them. Runs once.</summary>
internal sealed class DirectoryRecovery(
    DirectoryLogs directory,
    LogJournal journal,
    LogDirectoryOptions options,
    ILogDirectoryObserver? observer
)
{
    private readonly JournalCoverage _coverage = new(directory.Disk, directory.Path);

    /// <summary>True if any log is missing, too short, corrupt, or could not be opened.</summary>
    public bool IsIncomplete { get; private set; }

    public JournalReport JournalReport { get; private set; } = JournalReport.Empty;

    public void Run()
    {
        directory.Checkpoints.CorruptFiles.ForEach(name => observer?.OnCheckpointCorrupt(directory.PathOf(name)));
        var found = new List<(string Name, TopicPartition Partition, SortedDictionary<TopicPartition, PartitionLog> Logs)>();
        var files = directory.Disk.ListFiles(directory.Path);
        foreach (var name in files.Where(SpillFiles.IsName))
            directory.Disk.DeleteFile(directory.PathOf(name));
        foreach (var name in directory.Disk.ListDirectories(directory.Path).Concat(files.Where(IsBrokenLink)))
        {
            if (!PartitionDirectoryName.TryParse(name, out var parsed) || parsed.Partition == DirectoryLogs.MetadataPartition)
                continue;
            switch (parsed.Kind)
            {
                case PartitionDirectoryKind.Log:
                    found.Add((name, parsed.Partition, directory.Current));
                    break;
                case PartitionDirectoryKind.Future:
                    found.Add((name, parsed.Partition, directory.Futures));
                    break;
                case PartitionDirectoryKind.Deleting:
                    directory.Removed.DeleteLater(name, delayMs: 0);
                    break;
                default:
                    // Strays stay for an operator to look at.
                    break;
            }
        }

        var begun = 0;
        directory.Disk.RunInParallel(
            found.ConvertAll<Action>(log =>
                () =>
                {
                    observer?.OnOpening(new RecoveryProgress(directory.Path, Interlocked.Increment(ref begun) - 1, found.Count));
                    TryOpenLog(log.Name, log.Partition, log.Logs);
                }
            ),
            options.RecoveryThreads
        );
        IsIncomplete |= directory.Checkpoints.RecoveryPoints.Any(durable => EndOffsetOf(durable.Key) < durable.Value);
        LowerCheckpoints();
        ReplayJournal();
        IsIncomplete |= directory.Current.Values.Any(log => log.LogEndOffset < log.RecoveryReport.FlushedEndOffset);
    }

    /// <summary>
    /// Returns whether a name is a dangling link to a log, as with an unmounted disk. Such a log fails to open, so no empty log replaces
    /// it.
    /// </summary>
    private bool IsBrokenLink(string name)
    {
        if (!PartitionDirectoryName.TryParse(name, out _))
            return false;
        try
        {
            _ = directory.Disk.Stat(directory.PathOf(name));
            return false;
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            return true;
        }
    }

    /// <summary>Returns the log end offset of a partition; 0 if its directory is gone.</summary>
    private long EndOffsetOf(TopicPartition partition) =>
        (directory.Current.GetValueOrDefault(partition) ?? directory.Futures.GetValueOrDefault(partition))?.LogEndOffset ?? 0;

    /// <summary>
    /// Rewrites the checkpoints if recovery truncated a log below its recovery point. Otherwise, after another crash, new records at those
    /// offsets would wrongly count as durable and compacted.
    /// </summary>
    private void LowerCheckpoints()
    {
        if (!directory.OfPartitions().Exists(log => log.LogEndOffset < directory.Checkpoints.RecoveryPointOf(log.Partition)))
            return;
        try
        {
            directory.Checkpoints.Write();
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            // A full disk takes no new records either. The next regular checkpoint retries.
        }
    }

    private void ReplayJournal()
    {
        var replay = new JournalReplay(directory.Disk, directory.Path, directory.Current, directory.Unopened.Keys, options.WallClockMs);
        JournalReport = replay.Run(journal);
        foreach (var (partition, fault) in replay.Failed)
        {
            directory.Current.Remove(partition, out var log);
            log!.Dispose();
            directory.Unopened.Add(partition, fault);
            OnUnopened(partition, fault);
        }

        foreach (var log in directory.Current.Values)
            log.Journal.Attach(journal, replay.HasEntriesOf(log));
    }

    /// <summary>
    /// Opens a log that stayed closed because journal entries are lost. With <paramref name="skipsGap"/>, empty batches fill the lost
    /// offsets, and the later entries are restored. Otherwise the log ends before the gap. Throws <see cref="IOException"/>.
    /// </summary>
    public void OpenAfterJournalGap(TopicPartition partition, bool skipsGap)
    {
        Invariant.Check(directory.Sync.IsHeldByCurrentThread);
        var log = OpenLog(partition.ToString(), partition, isCopy: false);
        try
        {
            if (skipsGap)
                JournalReplay.SkipGaps(directory.Disk, directory.Path, log, journal.FindFilesOfUnopened(partition), options.WallClockMs);
            log.Flush();
            journal.ForgetUnopened(partition);
            journal.InvalidateRemoved();
        }
        catch
        {
            log.Dispose();
            throw;
        }

        directory.Unopened.Remove(partition);
        directory.Current.Add(partition, log);
        log.Journal.Attach(journal);
    }

    /// <summary>Opens one log. A failure makes only its partition unavailable, but a device error fails the whole directory.</summary>
    private void TryOpenLog(string name, TopicPartition partition, SortedDictionary<TopicPartition, PartitionLog> logs)
    {
        try
        {
            var log = OpenLog(name, partition, isCopy: ReferenceEquals(logs, directory.Futures));
            lock (directory.Sync)
            {
                logs.Add(partition, log);
                IsIncomplete |= log.RecoveryReport.BytesTruncated + log.RecoveryReport.SegmentsDropped > 0;
            }
        }
        catch (Exception fault) when (fault is not IOException io || !DeviceFault.Is(io))
        {
            lock (directory.Sync)
            {
                if (ReferenceEquals(logs, directory.Current))
                    directory.Unopened.Add(partition, fault);
                OnUnopened(partition, fault);
            }
        }
    }

    /// <summary>Opens a log. It is truncated at corrupt records only if it is a copy, or if the journal replay restores them.</summary>
    private PartitionLog OpenLog(string name, TopicPartition partition, bool isCopy)
    {
        var config = options.TopicConfigs?.GetValueOrDefault(partition.Topic) ?? options.Config;
        try
        {
            return directory.Open(name, partition, config, options.WallClockMs, isRestorable: isCopy);
        }
        catch (CorruptLogException damage)
        {
            damage.TopicId = PartitionMetadata.Read(directory.Disk, directory.PathOf(name));
            if (_coverage.Covers(partition, damage.TopicId, damage.Offset, damage.End.Offset))
                return directory.Open(name, partition, config, options.WallClockMs, isRestorable: true);
            if (_coverage.EndOf(partition, damage.TopicId) is { } end && end.Offset > damage.End.Offset)
                damage.End = end;
            throw;
        }
    }

    private void OnUnopened(TopicPartition partition, Exception fault)
    {
        IsIncomplete = true;
        observer?.OnUnopened(partition, fault);
    }
}
