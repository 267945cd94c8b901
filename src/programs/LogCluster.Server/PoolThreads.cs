using LogCluster.Core.Waiting;

namespace LogCluster.Server;

/// <summary>
/// Prevents the thread pool from exceeding the host's thread limit, which would abort the process. The pool's maximum equals its current
/// size, and its threads never exit (<c>NodeProgram.props</c>). If work queues up, for example behind a hung disk, a watcher tests whether
/// the host allows more threads before raising the maximum.
/// </summary>
internal static class PoolThreads
{
    /// <summary>
    /// The maximum processor count used for the initial pool size: one thread per processor, plus <see cref="Step"/> threads for flushes.
    /// </summary>
    private const int ProcessorsMax = 16;

    /// <summary>The number of threads by which the pool grows at a time.</summary>
    private const int Step = 4;

    /// <summary>The minimum pool size. The recovery of logs blocks one thread, and a signal needs another.</summary>
    private const int CountMin = 2;

    /// <summary>
    /// The spare threads that the host must allow, because event loops or other processes may start threads right after the probe.
    /// </summary>
    private const int Headroom = 8;

    private static readonly TimeSpan WatchInterval = TimeSpan.FromMilliseconds(500);

    /// <summary>Starts the threads of the pool, and the watcher. Call it once, before the node starts.</summary>
    public static void Reserve()
    {
        var processors = Math.Min(Environment.ProcessorCount, ProcessorsMax);
        var count = Math.Max(CountMin, ThreadPool.ThreadCount + CountAllowed(processors + Step - ThreadPool.ThreadCount));

        // A journal and its bypass may both be waiting for the disk.
        var working = Math.Min(processors + 1, count);
        GrowTo(count, working);
        // A lower maximum also lowers the number of threads that the pool wakes. The others sleep until it needs them.
        ThreadPool.SetMaxThreads(working, 1);
        ThreadPool.SetMaxThreads(count, 1);
        OptionalThreads.Start(1, "pool watcher", () => Watch(working));
    }

    private static void Watch(int working)
    {
        for (var wasShort = false; ; Thread.Sleep(WatchInterval))
        {
            ThreadPool.GetAvailableThreads(out var idle, out _);
            var isShort = idle == 0 && ThreadPool.PendingWorkItemCount > 0;
            if (isShort && wasShort)
                GrowTo(ThreadPool.ThreadCount + CountAllowed(Step), working);
            wasShort = isShort;
        }
    }

    /// <summary>Starts temporary threads to determine how many of the <c>wanted</c> threads the host allows.</summary>
    private static int CountAllowed(int wanted)
    {
        using var release = new ManualResetEventSlim(false, spinCount: 0);
        var trial = OptionalThreads.Start(wanted + Headroom, "trial", release.Wait);
        release.Set();
        foreach (var thread in trial)
            thread.Join();
        return Math.Max(0, trial.Count - Headroom);
    }

    /// <summary>
    /// Grows the pool by keeping each thread busy until all exist. Below its minimum, the pool starts a thread for any waiting work.
    /// </summary>
    private static void GrowTo(int count, int working)
    {
        ThreadPool.SetMinThreads(working, 1);
        ThreadPool.SetMaxThreads(count, 1);
        if (ThreadPool.ThreadCount >= count)
            return;
        ThreadPool.SetMinThreads(count, 1);
        for (var i = 0; i < count; i++)
            ThreadPool.UnsafeQueueUserWorkItem(_ => WaitForAll(), null);
        WaitForAll();
        ThreadPool.SetMinThreads(working, 1);

        // The timeout is for a runtime whose settings fix the size of the pool.
        void WaitForAll() => SpinWait.SpinUntil(() => ThreadPool.ThreadCount >= count, WatchInterval);
    }
}
