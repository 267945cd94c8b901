using LogCluster.Core.Waiting;
using LogCluster.Node.Runtime;
using LogCluster.Storage.Directories;

namespace LogCluster.Node.Partitions;

/// <summary>
/// Runs the three journal loops of one log directory, for topics with <c>flush.policy=group</c>. The first flushes journal entries, which
/// releases the produce responses. The second flushes logs that bypass the journal. The third flushes journaled logs and deletes old files.
/// All are idle without such topics. Started and stopped once.
/// </summary>
public sealed class JournalLoops(LogDirectory directory, NodeRuntime runtime)
{
    /// <summary>The time until the next attempt while the disk is full, or no file can be opened.</summary>
    private static readonly TimeSpan FullInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>The longest time that a flush waits for announced appends. They usually arrive within a few thread switches.</summary>
    private static readonly TimeSpan SiblingTimeout = TimeSpan.FromMilliseconds(5);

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
                if (directory.Journal.TryDeferSync())
                    return SiblingTimeout;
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

    /// <summary>
    /// Runs one iteration whenever the loop is signaled or its delay elapses, until it stops or the directory goes offline.
    /// </summary>
    /// <param name="turn">Returns the time after which the next turn is due without a wake-up.</param>
    private async Task RunAsync(AsyncSignal wakes, Func<TimeSpan> turn)
    {
        while (!wakes.IsClosed)
        {
            var known = wakes.Version;
            try
            {
                var pause = turn();

                // Yield, so that busy loops do not starve timers and state machines of pool threads.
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
