using System.Diagnostics.Metrics;

namespace LogCluster.Server.Metrics;

/// <summary>Process and garbage collector metrics, named as in the Prometheus client libraries where possible.</summary>
internal static class ProcessMetrics
{
    public const string MeterName = "LogCluster.Process";

    public static void Observe(IMeterFactory factory)
    {
        var meter = factory.Create(MeterName);
        // The exact time would need /proc, which a chroot may lack.
        var started = TimeProvider.System.GetUtcNow() - DateTimeOffset.UnixEpoch;
        meter.CreateObservableGauge("process.resident_memory", () => Environment.WorkingSet, "By", "Resident memory (RSS) of the process.");
        meter.CreateObservableCounter(
            "process.cpu",
            () => Environment.CpuUsage.TotalTime.TotalSeconds,
            "s",
            "CPU time of the process, user and kernel."
        );
        meter.CreateObservableGauge("process.start_time", () => started.TotalSeconds, "s", "Process start time, as a Unix timestamp.");
        meter.CreateObservableGauge("process.open_fds", CountOpenFiles, null, "Open files and sockets.");
        meter.CreateObservableGauge("dotnet.gc.heap", () => GC.GetTotalMemory(forceFullCollection: false), "By", "Managed memory in use.");
        meter.CreateObservableGauge(
            "dotnet.gc.committed",
            () => GC.GetGCMemoryInfo().TotalCommittedBytes,
            "By",
            "Memory committed by the garbage collector."
        );
        meter.CreateObservableCounter(
            "dotnet.gc.allocated",
            () => GC.GetTotalAllocatedBytes(),
            "By",
            "Managed memory allocated since startup."
        );
        meter.CreateObservableCounter(
            "dotnet.gc.pause",
            () => GC.GetTotalPauseDuration().TotalSeconds,
            "s",
            "Total garbage collection pause time."
        );
        meter.CreateObservableCounter("dotnet.gc.collections", Collections, null, "Garbage collections by generation.");
        meter.CreateObservableGauge("dotnet.threadpool.threads", () => ThreadPool.ThreadCount, null, "Thread pool size.");
        meter.CreateObservableGauge(
            "dotnet.threadpool.queue",
            () => ThreadPool.PendingWorkItemCount,
            null,
            "Work items in the thread pool queue."
        );
    }

    private static IEnumerable<Measurement<long>> Collections() =>
        Enumerable
            .Range(0, GC.MaxGeneration + 1)
            .Select(generation => new Measurement<long>(
                GC.CollectionCount(generation),
                new KeyValuePair<string, object?>("generation", generation)
            ));

    public static int CountOpenFiles() => Directory.Exists("/proc/self/fd") ? Directory.GetFiles("/proc/self/fd").Length : 0;
}
