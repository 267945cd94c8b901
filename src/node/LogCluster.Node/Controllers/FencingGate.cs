using LogCluster.Core.Waiting;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Delays client requests while this broker may have lost its leaderships: after a long pause or disconnection, the controller may have
/// elected other leaders. Requests wait for the next heartbeat and for the metadata to catch up. They pass while no controller is
/// reachable, as in Kafka. At startup they wait until the broker is unfenced, because a fenced broker might list only dead brokers. No
/// request waits longer than <paramref name="silenceMax"/>. Thread-safe; the heartbeat loop updates it.
/// </summary>
public sealed class FencingGate(TimeProvider time, TimeSpan silenceMax)
{
    private readonly AsyncSignal _decisions = new(time);
    private readonly AsyncSignal _opened = new(time);
    private long _confirmedAt = time.GetTimestamp();
    private volatile bool _isControllerGone;

    /// <summary>The lease duration: how long this broker trusts its metadata after sending a heartbeat that received a response.</summary>
    public TimeSpan SilenceMax => silenceMax;

    /// <summary>Whether this broker may have missed controller decisions about itself.</summary>
    public bool IsInDoubt => _isControllerGone || Silence > silenceMax;

    /// <summary>The time since this broker sent the last heartbeat that got a response.</summary>
    public TimeSpan Silence => time.GetElapsedTime(Volatile.Read(ref _confirmedAt));

    /// <summary>Waits until a request may proceed. Completes immediately, except during startup and after the lease has expired.</summary>
    public ValueTask PassAsync()
    {
        if (_opened.Version == 0)
            return WaitAsync(_opened, 0);
        // Read this first, so that a change after the checks ends the wait.
        var decisions = _decisions.Version;
        return _isControllerGone || !IsInDoubt ? default : WaitAsync(_decisions, decisions);
    }

    private async ValueTask WaitAsync(AsyncSignal signal, long seen) => await signal.WaitAsync(seen, silenceMax);

    /// <summary>Opens the gate when this broker is first unfenced, or if it stops before being unfenced.</summary>
    public void Open() => _opened.Set();

    /// <summary>Records that a controller responds again. Requests wait until <see cref="Confirm"/>.</summary>
    public void OnControllerBack() => _isControllerGone = false;

    /// <summary>Lets waiting requests pass, because this broker has the current metadata.</summary>
    /// <param name="sentAt">The timestamp at which the answered heartbeat was sent. A delayed response proves nothing newer.</param>
    public void Confirm(long sentAt)
    {
        Volatile.Write(ref _confirmedAt, sentAt);
        _isControllerGone = false;
        if (!IsInDoubt)
            _decisions.Set();
    }

    public void OnControllerGone()
    {
        _isControllerGone = true;
        _decisions.Set();
    }
}
