using LogCluster.Core.Waiting;

namespace LogCluster.DeliveryEngine.Shipping;

/// <summary>
/// Lets a clean shutdown wait for in-flight shipments. An incomplete shipment is resent after the restart, when its target may have
/// forgotten the producer. Thread-safe.
/// </summary>
public sealed class RunningShippers(TimeProvider time)
{
    /// <summary>The longest wait for shippers, so that an offline target cannot block shutdown.</summary>
    private static readonly TimeSpan DrainTimeMax = TimeSpan.FromSeconds(2);

    private readonly OffsetMonitor _ended = new(time);
    private long _begunCount;
    private long _endedCount;
    private volatile bool _isDraining;

    /// <summary>Whether the node is shutting down, so that no shipper may plan another shipment.</summary>
    public bool IsDraining => _isDraining;

    /// <summary>Stops new shipments, and waits up to <c>DrainTimeMax</c> for the running shippers to finish.</summary>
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
