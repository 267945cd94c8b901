using LogCluster.Storage.Journals;

namespace LogCluster.Storage.Directories;

/// <summary>Flushes the logs that the journal asks for, and deletes the files that it no longer needs.</summary>
internal static class JournalMaintenance
{
    /// <summary>More logs than this are flushed with their whole disk, which takes less time.</summary>
    private static int FlushedSinglyMax => Knob.Of(8);

    public static void Run(LogJournal journal, WatchedDisk disk, string directory)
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

        journal.Trim();
    }

    /// <summary>Returns the fault if a log could not be flushed for lack of file descriptors.</summary>
    private static IOException? Flush(List<PartitionLog> logs, WatchedDisk disk, string directory)
    {
        IOException? shortage = null;
        // Most of the work is done here. The second flush covers what the plans have beyond it.
        var isWholeDisk = logs.Count > FlushedSinglyMax && TryFlushAll(disk, directory);
        var plans = new List<(PartitionLog Log, FlushPlan Plan)>();
        foreach (var log in logs)
            UnlessUnusable(() => plans.Add((log, log.Flusher.BeginFlush())));
        isWholeDisk = isWholeDisk && TryFlushAll(disk, directory);
        foreach (var (log, plan) in plans)
            UnlessUnusable(() => log.Flusher.FinishFlush(plan, isWholeDisk && IsHere(plan.Directory)));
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
    /// Flushes the whole disk of a directory. After a failure no later flush proves anything, and all logs depend on this one.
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
