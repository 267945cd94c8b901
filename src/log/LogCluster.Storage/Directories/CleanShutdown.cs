using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Journals;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage.Directories;

/// <summary>
/// Closes a log directory so that the next start needs no recovery, and keeps the marker that says so. The marker stays until the first
/// change, so a start that fails before costs no recovery. Thread-safe.
/// </summary>
internal sealed class CleanShutdown(IDisk disk, string directory, int recoveryThreads)
{
    /// <summary>Saving a log both computes and waits, so this many also help on two processors.</summary>
    private const int ClosingThreadsMin = 4;

    /// <summary>Fewer logs are saved within milliseconds, so a flush meanwhile gains nothing.</summary>
    private static int EarlyFlushLogsMin => Knob.Of(100);

    private readonly Lock _unmarking = new();

    /// <summary>The marker is still there. One that cannot be read must go, too: the next start may be able to read it.</summary>
    private volatile bool _isMarked = disk.FileExists(Path.Combine(directory, CleanShutdownMarker.FileName));

    /// <summary>The broker epoch in the marker that the start found; null without a marker.</summary>
    public long? PreviousBrokerEpoch { get; } = CleanShutdownMarker.Read(disk, directory);

    /// <summary>
    /// Durably deletes the marker before the first change to a log or a checkpoint: from then on, a stop without a new marker is a crash.
    /// Opening a log may remove leftovers, which the next start would do again.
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

    /// <summary>Deleted files, and what is rebuilt from the log if it is missing or damaged.</summary>
    private static bool IsLeftover(string name) =>
        name.EndsWith(SegmentFile.Deleted, StringComparison.Ordinal)
        || name.EndsWith(SegmentFile.Snapshot, StringComparison.Ordinal)
        || name.StartsWith(LeaderEpochCheckpoint.FileName, StringComparison.Ordinal)
        || (PartitionDirectoryName.TryParse(name, out var parsed) && parsed.Kind == PartitionDirectoryKind.Deleting);

    /// <inheritdoc cref="LogDirectory.Close"/>
    public void Run(DirectoryLogs logs, LogJournal journal, long brokerEpoch)
    {
        // A node that stops before its registration keeps the marker with the epoch of the last one.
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
