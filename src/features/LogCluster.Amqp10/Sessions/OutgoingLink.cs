using LogCluster.Amqp10.Wire;
using LogCluster.Core;

namespace LogCluster.Amqp10.Sessions;

/// <summary>A link on which the broker sends. It follows the client's credit, and responds to drain and echo (section 2.6.7).</summary>
internal abstract class OutgoingLink(Session session, Attach attach) : Link(session, attach)
{
    private bool _mustEcho;
    private bool _mustDrain;

    /// <summary>The drain operation in progress, and whether the client has sent another flow frame since the drain began.</summary>
    private (Task? Task, bool IsStale) _drain;

    /// <summary>The number of deliveries waiting for the session window. A flow frame must not overtake them.</summary>
    public int WithheldCount { get; set; }

    /// <summary>Whether further deliveries would only accumulate in memory.</summary>
    public bool IsCongested => Session.Transfers.IsBlocked || Connection.IsOutputFull;

    public override bool HasWork => IsOpen && (_mustEcho || _mustDrain);

    public override void OnFlow(Flow flow)
    {
        // Deliveries that the client had not seen when it sent the flow have used its credit already.
        if (flow.Credit is { } credit)
            Credit = (uint)Math.Clamp(credit - (long)(int)(DeliveryCount - (flow.DeliveryCount ?? 0)), 0, credit);
        (_mustEcho, _mustDrain, _drain.IsStale) = (_mustEcho || flow.Echoes, flow.Drains, true);
    }

    public override void Flush()
    {
        if (!IsOpen)
            return;
        if (_mustDrain && Credit > 0 && _drain is { IsStale: true, Task: null or { IsCompleted: true } })
            _drain = (Connection.GuardAsync(DrainAsync), IsStale: false);
        var isDrained = _mustDrain && (Credit == 0 || _drain is { IsStale: false, Task.IsCompleted: true });
        if (WithheldCount > 0 || !(_mustDrain ? isDrained : _mustEcho))
            return;
        if (isDrained)
            (DeliveryCount, Credit) = (DeliveryCount + Credit, 0);
        WriteFlow(isDrained);
        _mustEcho = _mustDrain = false;
    }

    /// <summary>Records the delivery id assigned to an unsettled delivery when its first frame is sent.</summary>
    public virtual void OnSent(uint id, ulong tag) { }

    /// <summary>Completes when all available messages have been sent, as far as the credit allows.</summary>
    protected virtual Task DrainAsync() => Task.CompletedTask;

    protected override void WriteFlow(bool drains)
    {
        Invariant.Check(WithheldCount == 0 && (!drains || Credit == 0));
        base.WriteFlow(drains);
    }

    protected override Task CloseAsync()
    {
        Session.Transfers.Drop(this);
        Invariant.Check(WithheldCount == 0);
        return Task.CompletedTask;
    }

    /// <summary>Sends a delivery on this link.</summary>
    /// <param name="tag">The delivery tag of an unsettled delivery; null to send it settled.</param>
    protected void Send(ulong? tag, Payload payload)
    {
        DeliveryCount++;
        Session.Transfers.Send(this, tag, payload);
    }
}
