using LogCluster.Core.Waiting;

namespace LogCluster.DeliveryEngine.Shipping;

/// <summary>
/// Lets a clean stop wait for the shipments in flight. One that stays stored is sent again after the start, when its target may have
/// forgotten the producer. Thread-safe.
/// </summary>
public sealed class RunningShippers(TimeProvider time)
{
    /// <summary>A target that is offline must not hold up the stop.</summary>
    private static readonly TimeSpan DrainTimeMax = TimeSpan.FromSeconds(2);

    private readonly OffsetMonitor _ended = new(time);
    private long _begunCount;
    private long _endedCount;
    private volatile bool _isDraining;

    /// <summary>No shipper may plan another shipment.</summary>
    public bool IsDraining => _isDraining;

    /// <summary>Completes when all shippers have ended, or after a short time.</summary>
    public async Task DrainAsync()
    {
        _isDraining = true;
        var startedAt = time.GetTimestamp();
        while (
            _ended.Current is var ended
            && ended < Interlocked.Read(ref _begunCount)
            && DrainTimeMax - time.GetElapsedTime(startedAt) is { Ticks: > 0 } left
        )
            await _ended.WaitForAsync(ended + 1, left);
    }

    internal async Task RunAsync(Func<Task> shipper)
    {
        Interlocked.Increment(ref _begunCount);
        try
        {
            await shipper();
        }
        finally
        {
            _ended.Advance(Interlocked.Increment(ref _endedCount));
        }
    }
}
