using LogCluster.Core.Waiting;
using LogCluster.Node.Runtime;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Journals;

namespace LogCluster.Node.Partitions;

/// <summary>
/// Runs the journal loops of one log directory. Started and stopped once.
/// <list type="bullet">
/// <item>The commit loop runs on the event loop, after the requests of a turn. It starts and finishes direct writes, and so releases the
/// produce responses without a thread switch.</item>
/// <item>The sync loop does the same on a pool thread whenever a write must block, and always if there is no direct I/O.</item>
/// <item>The bypass loop flushes the logs that bypass the journal.</item>
/// <item>The maintenance loop flushes journaled logs, and removes old files.</item>
/// </list>
/// </summary>
public sealed class JournalLoops(LogDirectory directory, NodeRuntime runtime)
{
    /// <summary>The time until the next attempt while the disk is full, or no file can be opened.</summary>
    private static readonly TimeSpan FullInterval = TimeSpan.FromMilliseconds(100);

    private readonly AsyncSignal _commits = new(runtime.Time);
    private readonly AsyncSignal _syncs = new(runtime.Time);
    private readonly AsyncSignal _bypasses = new(runtime.Time);
    private readonly AsyncSignal _maintenanceDue = new(runtime.Time);
    private IDisposable? _completions;

    private LogJournal Journal => directory.Journal;

    /// <summary>Starts the loops. Call it on the thread pool.</summary>
    public void Start(bool usesDirectIo)
    {
        if (usesDirectIo && runtime.Network.CanWatch && Journal.EnableDirectWrites() is { } descriptor)
        {
            _completions = runtime.Network.Watch(descriptor, _commits.Set);
            _ = runtime.Network.RunOnLoopAsync(() => runtime.Loops.RunAsync("journal", () => RunAsync(_commits, Commit)));
        }

        Journal.EntryAdded = _completions is null ? _syncs.Set : _commits.Set;
        Journal.Bypass.FlushDue = _bypasses.Set;
        Journal.MaintenanceDue = _maintenanceDue.Set;
        _ = runtime.Loops.RunAsync("journal", () => RunAsync(_syncs, Sync));
        _ = runtime.Loops.RunAsync("journal bypass", () => RunAsync(_bypasses, Bypass));
        _ = runtime.Loops.RunAsync("journal upkeep", () => RunAsync(_maintenanceDue, directory.MaintainJournal));
    }

    public void Stop()
    {
        _completions?.Dispose();
        _commits.Close();
        _syncs.Close();
        _bypasses.Close();
        _maintenanceDue.Close();
    }

    private TimeSpan Commit()
    {
        if (!Journal.TrySyncDirectly())
            _syncs.Set();
        Journal.Notify();
        return Timeout.InfiniteTimeSpan;
    }

    private TimeSpan Sync()
    {
        // Under constant load, this is the only way back to direct writes.
        var hasRoom = Journal.TrySyncDirectly() || Journal.TrySync();
        Journal.Notify();
        return hasRoom ? Timeout.InfiniteTimeSpan : FullInterval;
    }

    private TimeSpan Bypass()
    {
        var isDone = Journal.Bypass.TryFlush(runtime.Time);
        var pause = Journal.Bypass.AddFlushMarks(runtime.Time);
        return isDone ? pause : FullInterval;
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
