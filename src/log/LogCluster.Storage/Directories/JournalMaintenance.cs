using LogCluster.Storage.Journals;

namespace LogCluster.Storage.Directories;

/// <summary>Flushes logs at the journal's request, and removes obsolete journal files.</summary>
internal static class JournalMaintenance
{
    /// <summary>
    /// The maximum number of logs with new files to flush individually. For more, flushing the whole file system is faster, although it
    /// also waits for all unflushed data of other topics and processes.
    /// </summary>
    private static int FlushedSinglyMax => Knob.Of(32);

    /// <summary>The same limit for all logs, most of which need only a concurrent flush of their active segment.</summary>
    private static int FlushedJointlyMax => 8 * FlushedSinglyMax;

    /// <inheritdoc cref="LogDirectory.MaintainJournal"/>
    public static TimeSpan Run(LogJournal journal, WatchedDisk disk, string directory, bool recycles)
    {
        List<PartitionLog> logs = [.. journal.TakeUnflushed().Cast<JournalLink>().Select(link => link.Owner).Where(log => log.IsUsable)];
        if (logs.Count > 0)
        {
            var shortage = Flush(logs, disk, directory);
            journal.OnFlushed(logs.ConvertAll(log => log.Journal));
            if (shortage is not null)
            {
                // The caller pauses after a failure, and the next run flushes these logs again.
                logs.ForEach(log => journal.Join(log.Journal));
                throw shortage;
            }
        }

        journal.Trim(recycles);
        journal.StartWriteBack();
        return journal.Spares.Expire(atOnce: !recycles);
    }

    /// <summary>Flushes the logs. Returns the exception if a flush failed for lack of file descriptors; otherwise null.</summary>
    private static IOException? Flush(List<PartitionLog> logs, WatchedDisk disk, string directory)
    {
        IOException? shortage = null;
        var areMany = logs.Count > FlushedJointlyMax || logs.Count(log => log.Flusher.HasNewFiles) > FlushedSinglyMax;
        // Most of the work is done here. The second flush covers what the plans have beyond it.
        var isWholeDisk = areMany && TryFlushAll(disk, directory);
        var plans = new List<(JournalLink Link, FlushPlan Plan)>();
        foreach (var log in logs)
            UnlessUnusable(() => plans.Add((log.Journal, log.Flusher.BeginFlush())));
        isWholeDisk = isWholeDisk && TryFlushAll(disk, directory);
        if (!isWholeDisk)
            JointFlush.FlushActiveSegments(disk, directory, plans);
        foreach (var (link, plan) in plans)
            UnlessUnusable(() => link.Owner.Flusher.FinishFlush(plan, isWholeDisk && IsHere(plan.Directory)));
        return shortage;

        // A log that fails, or is deleted meanwhile, does not keep others from being flushed. Its users notice that.
        void UnlessUnusable(Action flush)
        {
            try
            {
                flush();
            }
            catch (Exception e) when (e is IOException or ObjectDisposedException)
            {
                if (e is IOException fault && OutOfHandles.Is(fault))
                    shortage = fault;
            }
        }

        // A log may have moved to another disk, while the journal here still has entries of it.
        bool IsHere(string logDirectory) => Path.GetDirectoryName(logDirectory) == directory;
    }

    /// <summary>
    /// Flushes the directory's whole file system. A failure takes the directory offline, because it affects all logs and later flushes
    /// cannot be trusted.
    /// </summary>
    private static bool TryFlushAll(WatchedDisk disk, string directory)
    {
        try
        {
            return disk.TryFlushAll(directory);
        }
        catch (IOException fault) when (OutOfHandles.Is(fault))
        {
            return false;
        }
        catch (IOException fault)
        {
            disk.Fail(fault);
            throw;
        }
    }
}
