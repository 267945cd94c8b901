using System.Diagnostics;
using LogCluster.Core.Waiting;

namespace LogCluster.LoadGenerator.ShareGroups;

/// <summary>
/// One measurement of workers on a backlog. Each worker holds its first record until all have one, so that joining does not count.
/// </summary>
internal sealed class Drain(int workers, int backlog)
{
    public const int RecordBytes = 1_000;
    public const int LongestRunMs = 8_000;

    /// <summary>The records that a worker takes at a time. RocketMQ allows no more.</summary>
    public const int BatchRecords = 32;

    /// <summary>Shorter than the lock of a record, so that none is delivered twice.</summary>
    private static readonly TimeSpan JoinTimeMax = TimeSpan.FromSeconds(28);

    private readonly TaskCompletionSource _joined = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _started = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _drained = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private int _present;
    private int _acknowledged;

    /// <summary>Each worker calls this once. Completes when the clock starts.</summary>
    public Task JoinAsync()
    {
        var present = Interlocked.Increment(ref _present);
        if (present == workers)
            _joined.SetResult();
        return _started.Task;
    }

    public void Acknowledged(int records)
    {
        var total = Interlocked.Add(ref _acknowledged, records);
        if (total >= backlog)
            _drained.TrySetResult();
    }

    /// <summary>Measures until the backlog is empty, or the time is over.</summary>
    public async Task<DrainFigures> MeasureAsync(Func<double> cpuSeconds)
    {
        await _joined.Task.CompletesWithinAsync(JoinTimeMax, TimeProvider.System);
        var (present, before, clock) = (Volatile.Read(ref _present), cpuSeconds(), Stopwatch.StartNew());
        _started.SetResult();
        if (present < workers)
            throw new TimeoutException($"Only {present} of {workers} workers got a record.");
        await _drained.Task.CompletesWithinAsync(TimeSpan.FromMilliseconds(LongestRunMs), TimeProvider.System);
        return new(Volatile.Read(ref _acknowledged), clock.Elapsed.TotalSeconds, cpuSeconds() - before);
    }
}

internal sealed record DrainFigures(int Records, double Seconds, double CpuSeconds);
