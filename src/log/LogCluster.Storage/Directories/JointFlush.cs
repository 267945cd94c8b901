using LogCluster.Storage.Journals;

namespace LogCluster.Storage.Directories;

/// <summary>
/// Flushes several logs of a log directory. Their active segments are flushed concurrently, so that the file system and the disk combine
/// the work. Each log then flushes its remaining files, which it rarely has.
/// </summary>
internal static class JointFlush
{
    /// <summary>Flushes the logs, and returns those whose flush must be retried.</summary>
    public static List<IJournaledLog> Run(IDisk disk, string directory, IReadOnlyCollection<IJournaledLog> logs)
    {
        var postponed = new List<IJournaledLog>();
        var plans = new List<(JournalLink Link, FlushPlan Plan)>();
        foreach (var link in logs.Cast<JournalLink>())
        {
            if (!link.TryFlush(() => plans.Add((link, link.Owner.Flusher.BeginFlush()))))
                postponed.Add(link);
        }

        FlushActiveSegments(disk, directory, plans);
        foreach (var (link, plan) in plans)
        {
            if (!link.TryFlush(() => link.Owner.Flusher.FinishFlush(plan)))
                postponed.Add(link);
        }

        return postponed;
    }

    /// <summary>
    /// Flushes the active segments of planned flushes. It skips the logs that another thread is flushing, because waiting for one of them
    /// while holding the others could deadlock.
    /// </summary>
    public static void FlushActiveSegments(IDisk disk, string directory, List<(JournalLink Link, FlushPlan Plan)> plans)
    {
        if (plans.Count < 2)
            return;
        var locked = new List<(LogFlusher Flusher, FlushPlan Plan, IDiskFile File)>();
        try
        {
            // A log may have moved to another disk since its flush was scheduled.
            foreach (var (link, plan) in plans.Where(one => Path.GetDirectoryName(one.Plan.Directory) == directory))
            {
                if (plan.ActiveFile is { } file && link.Owner.Flusher.Flushing.TryEnter())
                    locked.Add((link.Owner.Flusher, plan, file));
            }

            var faults = disk.FlushConcurrently(locked.ConvertAll(one => one.File));
            foreach (var ((flusher, plan, _), fault) in locked.Zip(faults))
                flusher.OnActiveSegmentFlushed(plan, fault);
        }
        finally
        {
            locked.ForEach(one => one.Flusher.Flushing.Exit());
        }
    }
}
