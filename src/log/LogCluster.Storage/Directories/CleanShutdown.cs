using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Journals;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage.Directories;

/// <summary>
/// Closes a log directory so that the next startup needs no recovery, and manages its clean shutdown marker. The marker remains until the
/// first change, so a startup that fails earlier causes no recovery. Thread-safe.
/// </summary>
internal sealed class CleanShutdown(IDisk disk, string directory, int recoveryThreads)
{
    /// <summary>
    /// The minimum thread count for saving logs. The work mixes CPU and I/O, so these threads help even on two processors.
    /// </summary>
    private const int ClosingThreadsMin = 4;

    /// <summary>
    /// The number of unflushed logs at which a disk flush runs in parallel with saving. Fewer logs are saved within milliseconds.
    /// </summary>
    private static int EarlyFlushLogsMin => Knob.Of(100);

    private readonly Lock _unmarking = new();

    /// <summary>
    /// Whether the clean shutdown marker exists. An unreadable marker counts and must be deleted too, because the next startup might read
    /// it.
    /// </summary>
    private volatile bool _isMarked = disk.FileExists(Path.Combine(directory, CleanShutdownMarker.FileName));

    /// <summary>The broker epoch in the marker at startup; null if there was no marker.</summary>
    public long? PreviousBrokerEpoch { get; } = CleanShutdownMarker.Read(disk, directory);

    /// <summary>
    /// Durably deletes the marker before the first change to a log or checkpoint, so that a later crash is detected. Leftover files do not
    /// count, because the next startup would clean them up again.
    /// </summary>
    public void BeforeChange(string path)
    {
        if (!_isMarked || IsLeftover(Path.GetFileName(path)))
            return;
        lock (_unmarking)
        {
            if (_isMarked)
                CleanShutdownMarker.Delete(disk, directory);
            _isMarked = false;
        }
    }

    /// <summary>Returns whether the name is that of a deleted file or directory, or of a file that can be rebuilt from the log.</summary>
    private static bool IsLeftover(string name) =>
        name.EndsWith(SegmentFile.Deleted, StringComparison.Ordinal)
        || name.EndsWith(SegmentFile.Snapshot, StringComparison.Ordinal)
        || name.StartsWith(LeaderEpochCheckpoint.FileName, StringComparison.Ordinal)
        || (PartitionDirectoryName.TryParse(name, out var parsed) && parsed.Kind == PartitionDirectoryKind.Deleting);

    /// <inheritdoc cref="LogDirectory.Close"/>
    public void Run(DirectoryLogs logs, LogJournal journal, long brokerEpoch)
    {
        // A node that stops before it registers retains the marker with its previous broker epoch.
        if (logs.IsOffline || (_isMarked && brokerEpoch == CleanShutdownMarker.NoBrokerEpoch))
            return;
        var all = logs.All();
        // A log whose directory was deleted from outside has nothing left to save.
        var present = all.FindAll(log => logs.Disk.DirectoryExists(log.Directory));
        CloseAll(logs.Disk, present.FindAll(log => !log.IsFailed));
        logs.Checkpoints.Write();
        // A log that could not be opened after a crash still needs its recovery.
        if (all.Exists(log => log.IsFailed) || (PreviousBrokerEpoch is null && logs.UnopenedPartitions().Count > 0))
            return;
        journal.Delete();
        // With an epoch, the marker tells the controller that this broker still has all of its records.
        CleanShutdownMarker.Write(logs.Disk, directory, present.Count == all.Count ? brokerEpoch : CleanShutdownMarker.NoBrokerEpoch);
    }

    private void CloseAll(WatchedDisk watched, List<PartitionLog> logs)
    {
        var jobs = logs.ConvertAll<Action>(log => log.Flusher.Save);
        // Saving many logs takes as long as flushing their records, so both run in parallel. The second flush covers the saved files.
        if (logs.Count(log => log.Flusher.HasUnflushed) >= EarlyFlushLogsMin)
            jobs.Insert(0, () => watched.TryFlushAll(directory));
        watched.RunInParallel(jobs, Math.Max(ClosingThreadsMin, recoveryThreads));
        var isFlushed = logs.Exists(log => log.Flusher.HasUnflushed) && watched.TryFlushAll(directory);
        foreach (var log in logs)
        {
            if (isFlushed)
                log.Flusher.CloseFlushed();
            else
                log.Close();
        }
    }
}
