using System.Diagnostics.Metrics;
using LogCluster.Storage.Disk;

namespace LogCluster.Broker.Metrics;

/// <summary>Measures the flushes of a disk. All other calls go straight through.</summary>
internal sealed class MeteredDisk(IDisk disk, FlushMetrics metrics) : ForwardingDisk(disk)
{
    public override IDiskFile Open(string path, DiskOpen mode)
    {
        var file = Inner.Open(path, mode);
        return mode == DiskOpen.ReadOnly ? file : new MeteredFile(file, metrics);
    }

    public override void FlushDirectory(string path) => metrics.Measure(() => Inner.FlushDirectory(path));

    public override bool TryFlushAll(string directory)
    {
        var isDone = false;
        metrics.Measure(() => isDone = Inner.TryFlushAll(directory));
        return isDone;
    }

    public override IReadOnlyList<IOException?> FlushConcurrently(IReadOnlyList<IDiskFile> files)
    {
        IReadOnlyList<IOException?> faults = [];
        metrics.Measure(() => faults = Inner.FlushConcurrently(files));
        metrics.CountErrors(faults.Count(fault => fault is not null));
        return faults;
    }

    private sealed class MeteredFile(IDiskFile file, FlushMetrics metrics) : ForwardingFile(file)
    {
        private long _writeStartedAt;

        public override void Flush() => metrics.Measure(base.Flush);

        public override bool TryStartWrite(DirectWriter writer, long offset, ReadOnlySpan<byte> blocks)
        {
            _writeStartedAt = metrics.Now;
            return base.TryStartWrite(writer, offset, blocks);
        }

        public override void FinishWrite(DirectWriter writer) => metrics.Measure(() => base.FinishWrite(writer), _writeStartedAt);
    }
}

/// <summary>The metrics for disk flushes: count, duration and errors.</summary>
internal sealed class FlushMetrics(Meter meter, TimeProvider time)
{
    private readonly Histogram<double> _duration = meter.CreateHistogram<double>(
        "logcluster.disk.flush.duration",
        "s",
        "Flushes of files, directories or file systems."
    );
    private readonly Counter<long> _failed = meter.CreateCounter<long>("logcluster.disk.flush.errors", null, "Flushes that failed.");

    public long Now => time.GetTimestamp();

    public void CountErrors(int count) => _failed.Add(count);

    /// <summary>Runs a flush, or finishes one that began at an earlier timestamp, and records its outcome.</summary>
    public void Measure(Action flush, long? startedAt = null)
    {
        var started = startedAt ?? Now;
        try
        {
            flush();
            _duration.Record(time.GetElapsedTime(started).TotalSeconds);
        }
        catch (IOException)
        {
            _failed.Add(1);
            throw;
        }
    }
}
