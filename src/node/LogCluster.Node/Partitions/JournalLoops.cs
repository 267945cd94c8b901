using LogCluster.Core.Waiting;
using LogCluster.Node.Runtime;
using LogCluster.Storage.Directories;

namespace LogCluster.Node.Partitions;

/// <summary>
/// Runs the journal of one log directory, for topics with flush.policy=group. One loop makes its entries durable, after which producers get
/// their responses. A second does that for the logs that bypass it. The third flushes logs and deletes old files. All sleep without
/// such topics. Started and stopped once.
/// </summary>
public sealed class JournalLoops(LogDirectory directory, NodeRuntime runtime)
{
    /// <summary>The time until the next attempt while the disk is full, or no file can be opened.</summary>
    private static readonly TimeSpan FullInterval = TimeSpan.FromMilliseconds(100);

    private readonly OffsetMonitor _syncs = new(runtime.Time);
    private readonly OffsetMonitor _bypasses = new(runtime.Time);
    private readonly OffsetMonitor _upkeeps = new(runtime.Time);

    public void Start()
    {
        directory.Journal.EntryAdded = () => _syncs.Advance(_syncs.Current + 1);
        directory.Journal.Bypass.FlushDue = () => _bypasses.Advance(_bypasses.Current + 1);
        directory.Journal.MaintenanceDue = () => _upkeeps.Advance(_upkeeps.Current + 1);
        _ = runtime.Loops.RunAsync("journal", () => RunAsync(_syncs, () =>
            {
                var hasRoom = directory.Journal.TrySync();
                directory.Journal.Notify();
                return hasRoom ? Timeout.InfiniteTimeSpan : FullInterval;
            }));
        _ = runtime.Loops.RunAsync("journal bypass", () =>
            RunAsync(_bypasses, () => directory.Journal.Bypass.TryFlush(runtime.Time) ? Timeout.InfiniteTimeSpan : FullInterval)
        );
        _ = runtime.Loops.RunAsync("journal upkeep", () => RunAsync(_upkeeps, () =>
            {
                directory.MaintainJournal();
                return Timeout.InfiniteTimeSpan;
            }));
    }

    public void Stop()
    {
        _syncs.Close();
        _bypasses.Close();
        _upkeeps.Close();
    }

    /// <param name="turn">Returns the time after which the next turn is due without a wake-up.</param>
    private async Task RunAsync(OffsetMonitor wakes, Func<TimeSpan> turn)
    {
        while (!wakes.IsClosed)
        {
            var known = wakes.Current;
            try
            {
                var pause = turn();

                // Loops that always have work must not keep all threads of the pool from timers and state machines.
                if (wakes.Current > known)
                    await Task.Yield();
                await wakes.WaitForAsync(known + 1, pause);
            }
            catch (IOException) when (directory.IsOffline)
            {
                // Its partitions are taken offline.
                return;
            }
        }
    }
}
