using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.QueueService.Leaders;

/// <summary>
/// Lets the consumers of a full queue publish to the sources whose messages wait for it, such as a retry queue, before they acknowledge.
/// <para>
/// Each such publish adds one to a debt, and each acknowledgement repays one. Publishes are allowed while there are unacknowledged
/// deliveries, and the debt is below their number plus <see cref="Slack"/>. The broker need not know which connection publishes for
/// which consumer. After <see cref="Slack"/> publishes, the queue reserves its room for the waiting messages, so that its own
/// publishers cannot fill the cycle. Only the loop of the queue leader calls it.
/// </para>
/// </summary>
internal sealed class RetryAllowance
{
    /// <summary>The publishes that need no matching delivery, because other clients may publish to the same sources.</summary>
    public const int Slack = 1_000;

    /// <summary>How long room stays reserved after the last request of a waiting source, which polls more often.</summary>
    private const int ReservationMs = 1_000;

    /// <summary>The time without waiting messages after which the debt is cancelled.</summary>
    private const int ResetAfterMs = 10_000;

    private long _debt;
    private long _publishCount;
    private long _ackCount;
    private long _awaitedAtMs = long.MinValue;

    /// <summary>Applies a request for room, and adds the allowance to its response.</summary>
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
