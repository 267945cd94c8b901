using LogCluster.Core.Buffers;

namespace LogCluster.QueueService.Protocols;

/// <summary>
/// Limits how long a partially received message may occupy memory, by enforcing a minimum transfer rate. The receive loop updates it, and
/// any thread may read it.
/// </summary>
/// <param name="budget">The budget that the message is charged to.</param>
public sealed class ArrivalDeadline(MemoryBudget budget)
{
    private const int LagMsMax = 60_000;

    /// <summary>How far a transfer may lag behind the minimum rate while other publishers wait for memory.</summary>
    private const int LagMsMaxWhenShort = 5_000;

    /// <summary>
    /// The minimum transfer rate, about 256 kbit/s. At this rate, a typical frame arrives within <c>LagMsMaxWhenShort</c>.
    /// </summary>
    private const int BytesPerMsMin = 32;

    private long _sinceMs = long.MaxValue;

    public bool IsRunning => _sinceMs != long.MaxValue;

    /// <summary>The monotonic time at which the message is overdue; <see cref="long.MaxValue"/> without one.</summary>
    public long DueMs =>
        Volatile.Read(ref _sinceMs) is not long.MaxValue and var sinceMs
            ? sinceMs + (budget.IsExhausted ? LagMsMaxWhenShort : LagMsMax)
            : long.MaxValue;

    /// <summary>Starts the deadline, or extends it in proportion to the received bytes. Fast progress earns no credit for later.</summary>
    public void OnProgress(int bytes, long monotonicMs) =>
        Volatile.Write(ref _sinceMs, IsRunning ? Math.Min(monotonicMs, _sinceMs + (bytes / BytesPerMsMin)) : monotonicMs);

    public void Stop() => Volatile.Write(ref _sinceMs, long.MaxValue);
}
