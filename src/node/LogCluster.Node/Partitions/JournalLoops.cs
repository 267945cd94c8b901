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

    private readonly AsyncSignal _syncs = new(runtime.Time);
    private readonly AsyncSignal _bypasses = new(runtime.Time);
    private readonly AsyncSignal _maintenanceDue = new(runtime.Time);

    public void Start()
    {
        directory.Journal.EntryAdded = () => _syncs.Set();
        directory.Journal.Bypass.FlushDue = () => _bypasses.Set();
        directory.Journal.MaintenanceDue = () => _maintenanceDue.Set();
        _ = runtime.Loops.RunAsync("journal", () => RunAsync(_syncs, () =>
            {
                var hasRoom = directory.Journal.TrySync();
                directory.Journal.Notify();
                return hasRoom ? Timeout.InfiniteTimeSpan : FullInterval;
            }));
        _ = runtime.Loops.RunAsync("journal bypass", () =>
            RunAsync(_bypasses, () => directory.Journal.Bypass.TryFlush(runtime.Time) ? Timeout.InfiniteTimeSpan : FullInterval)
        );
        _ = runtime.Loops.RunAsync("journal upkeep", () => RunAsync(_maintenanceDue, () =>
            {
                directory.MaintainJournal();
                return Timeout.InfiniteTimeSpan;
            }));
    }

    public void Stop()
    {
        _syncs.Close();
        _bypasses.Close();
        _maintenanceDue.Close();
    }

    /// <param name="turn">Returns the time after which the next turn is due without a wake-up.</param>
    private async Task RunAsync(AsyncSignal wakes, Func<TimeSpan> turn)
    {
        while (!wakes.IsClosed)
        {
            var known = wakes.Version;
            try
            {
                var pause = turn();

                // Loops that always have work must not keep all threads of the pool from timers and state machines.
                if (wakes.Version > known)
                    await Task.Yield();
                await wakes.WaitAsync(known, pause);
            }
            catch (IOException) when (directory.IsOffline)
            {
                // Its partitions are taken offline.
                return;
            }
        }
    }
}
