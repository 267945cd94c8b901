using LogCluster.Core;
using LogCluster.Core.Buffers;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Limits the memory of deliveries to one client, from their arrival on this node until they are written to the socket. Credit alone
/// cannot, because the last message may have any size. A connection may use as much of its user's share as it leaves free.
/// <para>
/// A report that does not fit is dropped, and its messages are requeued. Its leader session gets no credit until memory for that report is
/// reserved. Messages therefore wait in their queues, and nothing that holds memory waits for more.
/// </para>
/// Only <see cref="TryAdmit"/> may be called outside the strand.
/// </summary>
internal sealed class OutboundLimiter(MemoryBudget budget, ClientSession session)
{
    /// <summary>Limits byte credit to 1/N of the free memory, so that ordinary delivery reports fit.</summary>
    private const int CreditParts = 32;

    /// <summary>
    /// The initial lifetime of a memory reservation after the queue leader responds. It is short because the queue may now be empty, and
    /// doubles with each rejected report. If a reservation expires too early, its consumer falls behind all others waiting for memory.
    /// </summary>
    private const int ReservationMsMin = 100;
    private const int ReservationDoublingsMax = 5;

    /// <summary>The assumed transfer rate, used to extend a reservation while a busy leader reads and sends a large message.</summary>
    private const int ReservationBytesPerMs = 8 << 10;

    /// <summary>How long a reservation waits for the leader's response, so that an unresponsive leader cannot tie up memory.</summary>
    private const int LeaderResponseMsMax = 5_000;

    private const int CheckIntervalMs = 5_000;

    private static readonly TimeSpan StallMax = TimeSpan.FromSeconds(30);

    /// <summary>
    /// The stall timeout while only the same user is waiting for memory. A worker that is busy for longer also misses the usual heartbeats.
    /// </summary>
    private static readonly TimeSpan OwnStallMax = TimeSpan.FromMinutes(2);

    /// <summary>The bytes that are not charged to any budget, so that small messages flow while large ones wait.</summary>
    private readonly int _allowanceBytes = Knob.Of(128 << 10, name: "OutflowAllowanceBytes");
    private readonly int _chargedBytesMax = Knob.Of(1 << 30, name: "OutflowBytesMax");

    private readonly Lock _lock = new();
    private readonly Queue<(LeaderSession LeaderSession, int Bytes)> _refused = new();
    private readonly List<(LeaderSession LeaderSession, int Bytes, long EndMs, bool AwaitsLeader)> _reservations = [];

    /// <summary>The total bytes of reports, reservations and unsent frames.</summary>
    private long _heldBytes;
    private long _unsentBytes;

    /// <summary>The bytes charged to the budget. After each turn, this equals the held bytes beyond the allowance.</summary>
    private long _chargedBytes;
    private bool _isAcquiring;
    private bool _isClosed;

    /// <summary>The maximum byte credit to grant a consumer.</summary>
    public long CreditBytes => Math.Max(_allowanceBytes / 2, _refused.Count > 0 || budget.IsExhausted ? 0 : budget.FreeBytes / CreditParts);

    /// <summary>Whether any delivery is waiting for memory that this connection could release.</summary>
    public bool IsMemoryAwaited => budget.IsExhausted;

    /// <summary>Whether this client has long stopped reading while it holds memory that other clients are waiting for.</summary>
    public bool IsInTheWay =>
        _unsentBytes > _allowanceBytes
        && budget.IsExhausted
        && session.Connection.SlowSendTime > (budget.ShareOf(user: null).AwaitedBytes > 0 ? StallMax : OwnStallMax);

    /// <summary>
    /// Tries to reserve memory for a report. On success, the caller must release it with <see cref="Count"/>. Thread-safe.
    /// </summary>
    public bool TryAdmit(LeaderSession leaderSession, int bytes)
    {
        lock (_lock)
        {
            var reservedBytes = _reservations.Count > 0 ? TakeReservation(leaderSession) : 0;
            if (_isClosed || (reservedBytes < bytes && !TryCover(bytes)))
                return false;
            _heldBytes += bytes;
            return true;
        }
    }

    /// <summary>Tries to admit a message that is already in memory to the output buffer.</summary>
    public bool TryAddToOutput(int bytes)
    {
        lock (_lock)
        {
            if (!TryCover(bytes) && (_chargedBytes > 0 || _unsentBytes > _allowanceBytes || budget.FreeBytes == 0))
                return false;
            (_heldBytes, _unsentBytes) = (_heldBytes + bytes, _unsentBytes + bytes);
            return true;
        }
    }

    /// <summary>Adjusts the number of held bytes. The budget is updated at the end of the turn.</summary>
    public void Count(long change)
    {
        lock (_lock)
            _heldBytes += change;
    }

    /// <summary>Calls <see cref="LeaderSession.Resume"/> once memory is reserved for the dropped report.</summary>
    public void WaitForRoom(LeaderSession leaderSession, int bytes) => _refused.Enqueue((leaderSession, bytes));

    /// <summary>Expires reservations, updates the budget and resumes waiting leader sessions. Call it at the end of each turn.</summary>
    /// <param name="unsentBytes">The frames that the socket has not taken yet.</param>
    public void Flush(long unsentBytes)
    {
        lock (_lock)
        {
            if (_isClosed)
                return;
            (_heldBytes, _unsentBytes) = (_heldBytes + unsentBytes - _unsentBytes, unsentBytes);
            EndReservations();
            SetCharge(Math.Max(0, _heldBytes - _allowanceBytes));
            ResumeRefused();
        }

        if (unsentBytes > _allowanceBytes)
            session.Alarm.WakeBy(session.Node.MonotonicMs + CheckIntervalMs);
    }

    public void Close()
    {
        lock (_lock)
        {
            _isClosed = true;
            SetCharge(0);
        }
    }

    private bool TryCover(int bytes)
    {
        var missingBytes = _heldBytes + bytes - _allowanceBytes - _chargedBytes;
        if (missingBytes <= 0)
            return true;
        if (_chargedBytes > budget.FreeBytes || _chargedBytes + missingBytes > _chargedBytesMax || !budget.TryAcquire(missingBytes))
            return false;
        _chargedBytes += missingBytes;
        return true;
    }

    private void SetCharge(long bytes)
    {
        if (bytes > _chargedBytes)
            budget.Charge(bytes - _chargedBytes);
        else if (bytes < _chargedBytes)
            budget.Release(_chargedBytes - bytes);
        _chargedBytes = bytes;
    }

    private int TakeReservation(LeaderSession leaderSession)
    {
        var index = _reservations.FindIndex(reservation => reservation.LeaderSession == leaderSession);
        if (index < 0)
            return 0;
        var bytes = _reservations[index].Bytes;
        _reservations.RemoveAt(index);
        _heldBytes -= bytes;
        return bytes;
    }

    private void EndReservations()
    {
        for (var i = _reservations.Count - 1; i >= 0; i--)
        {
            var (leaderSession, bytes, endMs, awaitsLeader) = _reservations[i];
            if (awaitsLeader && leaderSession is { WaitsForRoom: false, IsKnown: true })
            {
                var doublings = Math.Clamp(leaderSession.RefusalCount - 1, 0, ReservationDoublingsMax);
                endMs = session.Node.MonotonicMs + (ReservationMsMin << doublings) + (bytes / ReservationBytesPerMs);
                _reservations[i] = (leaderSession, bytes, endMs, AwaitsLeader: false);
            }

            if (leaderSession.HasEnded || endMs <= session.Node.MonotonicMs)
                _ = TakeReservation(leaderSession);
            else
                session.Alarm.WakeBy(endMs);
        }
    }

    private void ResumeRefused()
    {
        while (!_isAcquiring && _refused.TryPeek(out var next))
        {
            if (next.LeaderSession.HasEnded)
            {
                _refused.Dequeue();
            }
            else if (TryCover(next.Bytes))
            {
                ReserveNext();
            }
            else
            {
                // Until its own client has read, a connection takes no place in the line of the others.
                if (_unsentBytes == 0 && _reservations.Count == 0)
                    _ = AcquireAsync(next.Bytes);
                return;
            }
        }
    }

    private async Task AcquireAsync(int bytes)
    {
        _isAcquiring = true;
        try
        {
            await budget.AcquireAsync(bytes, cancellation: session.Connection.Closing);
        }
        catch (OperationCanceledException)
        {
            return;
        }

        lock (_lock)
        {
            (_isAcquiring, _chargedBytes) = (false, _chargedBytes + bytes);
            if (_isClosed)
                SetCharge(0);
            else
                ReserveNext();
        }
    }

    private void ReserveNext()
    {
        var (leaderSession, bytes) = _refused.Dequeue();
        _reservations.Add((leaderSession, bytes, session.Node.MonotonicMs + LeaderResponseMsMax, AwaitsLeader: true));
        _heldBytes += bytes;
        leaderSession.Resume();
    }
}
