using LogCluster.Core.Buffers;

namespace LogCluster.QueueService.Protocols;

/// <summary>
/// Limits how long a partly received message may hold its memory: it may fall only so far behind a minimum rate. The receive loop updates
/// it, and any thread may read it.
/// </summary>
/// <param name="budget">The budget that the message is charged to.</param>
public sealed class ArrivalDeadline(MemoryBudget budget)
{
    private const int LagMsMax = 60_000;

    /// <summary>The limit while other publishers wait for the memory.</summary>
    private const int LagMsMaxWhenShort = 5_000;

    /// <summary>The minimum rate, about 256 kbit/s. A frame of the usual size then arrives within the shorter limit.</summary>
    private const int BytesPerMsMin = 32;

    private long _sinceMs = long.MaxValue;

    public bool IsRunning => _sinceMs != long.MaxValue;

    /// <summary>The monotonic time at which the message is overdue; <see cref="long.MaxValue"/> without one.</summary>
    public long DueMs =>
        Volatile.Read(ref _sinceMs) is not long.MaxValue and var sinceMs
            ? sinceMs + (budget.IsExhausted ? LagMsMaxWhenShort : LagMsMax)
            : long.MaxValue;

    /// <summary>Starts the clock, or extends the deadline for received bytes. Progress earns no time in advance.</summary>
    public void OnProgress(int bytes, long monotonicMs) =>
        Volatile.Write(ref _sinceMs, IsRunning ? Math.Min(monotonicMs, _sinceMs + (bytes / BytesPerMsMin)) : monotonicMs);

    public void Stop() => Volatile.Write(ref _sinceMs, long.MaxValue);
}
