using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.QueueService.Leaders;

/// <summary>
/// Lets a full queue's consumers publish to the source queues that it blocks, such as a retry queue, before they acknowledge.
/// <para>
/// Each such publish adds one to a debt, and each acknowledgement repays one. Publishes are allowed while there are unacknowledged
/// deliveries, and the debt is below their number plus <see cref="Slack"/>. The broker need not know which connection publishes for
/// which consumer. After <see cref="Slack"/> publishes, the queue reserves its room for the waiting messages, so that its own
/// publishers cannot fill the cycle. Only the loop of the queue leader calls it.
/// </para>
/// </summary>
internal sealed class RetryAllowance
{
    /// <summary>
    /// The number of publishes allowed without a matching delivery, because other clients may publish to the same source queues.
    /// </summary>
    public const int Slack = 1_000;

    /// <summary>
    /// How long capacity stays reserved after a blocked source's last request. Sources poll more often than this interval.
    /// </summary>
    private const int ReservationMs = 1_000;

    /// <summary>The time without waiting messages after which the debt is cancelled.</summary>
    private const int ResetAfterMs = 10_000;

    private long _debt;
    private long _publishCount;
    private long _ackCount;
    private long _awaitedAtMs = long.MinValue;

    /// <summary>Updates the allowance from a capacity request, and adds the remaining allowance to the response.</summary>
    /// <param name="ackCount">The total number of acknowledgements that this leader has received.</param>
    public void Update(QueueRoom request, QueueRoom response, int unackedCount, long ackCount, long monotonicMs)
    {
        Invariant.Check(ackCount >= _ackCount && _debt <= _publishCount);
        if (monotonicMs > _awaitedAtMs + ResetAfterMs)
            (_debt, _publishCount) = (0, 0);
        if (request.IsAwaited)
            _awaitedAtMs = monotonicMs;
        _debt = Math.Max(0, _debt - (ackCount - _ackCount)) + request.UsedAllowance;
        (_publishCount, _ackCount) = (_publishCount + request.UsedAllowance, ackCount);
        response.Allowance = unackedCount == 0 ? 0 : Math.Max(0, unackedCount + Slack - _debt);
        response.IsReserved = _publishCount >= Slack && monotonicMs < _awaitedAtMs + ReservationMs;
    }
}
