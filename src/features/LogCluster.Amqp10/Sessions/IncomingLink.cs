using LogCluster.Amqp10.Wire;
using LogCluster.Core;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Amqp10.Sessions;

/// <summary>
/// A link on which the client sends. It processes deliveries in order, and grants credit only as they complete, so a blocked target stops
/// this link while the connection continues to read.
/// </summary>
internal abstract class IncomingLink(Session session, Attach attach) : Link(session, attach)
{
    private readonly Queue<IncomingDelivery> _waiting = new();
    private Task _processing = Task.CompletedTask;
    private long _progressMs;
    private bool _mustEcho;

    public override bool HasWork => UnsettledCount > 0 || (IsOpen && Credit == 0);

    public override long WaitingSinceMs => _waiting.Count > 0 ? _progressMs : long.MaxValue;

    protected override int UnsettledCount => _waiting.Count;

    /// <summary>The maximum sum of link credit and deliveries in progress.</summary>
    protected abstract int Window { get; }

    /// <summary>Takes ownership of a complete or aborted delivery.</summary>
    public void Receive(IncomingDelivery delivery)
    {
        if (!IsClosing && FaultOf(delivery) is { } fault)
            Fail(fault);
        Invariant.Check(Credit > 0 || IsClosing);
        (DeliveryCount, Credit) = (DeliveryCount + 1, Credit - Math.Min(Credit, 1));
        Touch();
        if (IsClosing || delivery.Transfer.IsAborted)
        {
            delivery.Dispose();
            return;
        }

        _waiting.Enqueue(delivery);
        Session.Window.WaitingBytes += delivery.MemoryBytes;
        if (_waiting.Count == 1)
            _processing = ProcessAllAsync();
    }

    public override void OnFlow(Flow flow) => _mustEcho |= flow.Echoes;

    public override void Flush()
    {
        if (!IsOpen)
            return;
        var window = Connection.IsOutputFull && DeliveryCount != Request.InitialDeliveryCount ? 0 : Window;
        var addedCredit = window - UnsettledCount - Credit;
        var grants = addedCredit >= Math.Max(1, window / 4);
        Credit += grants ? (uint)addedCredit : 0;
        if (grants || _mustEcho)
            WriteFlow(drains: false);
        _mustEcho = false;
    }

    /// <summary>
    /// Processes a message. The body is valid until the call completes. Throw <see cref="AmqpException"/> to reject the message.
    /// </summary>
    protected abstract ValueTask ProcessAsync(IncomingDelivery delivery, MessageSections sections, ReadOnlyMemory<byte> body);

    /// <summary>Returns whether an error concerns the link's target, so that later messages would fail as well.</summary>
    protected virtual bool EndsLink(AmqpException error) => false;

    /// <summary>Completes when the deliveries that preceded the close have been processed.</summary>
    protected override async Task CloseAsync()
    {
        await _processing;
        Invariant.Check(_waiting.Count == 0);
    }

    /// <summary>Settles a range of deliveries.</summary>
    /// <param name="error">The reason for a rejection.</param>
    protected void WriteOutcome(uint first, uint last, Descriptor outcome, AmqpException? error = null) =>
        Session.Writer.WriteDisposition(Role.Receiver, first, last, settled: true, state: new(outcome, error));

    private AmqpException? FaultOf(IncomingDelivery delivery) =>
        delivery switch
        {
            _ when Credit == 0 => Errors.Of("amqp:link:transfer-limit-exceeded", "the client sent a message without link credit"),
            { Transfer.IsAborted: true } => null,
            { IsTooLarge: true } => Errors.Of(
                "amqp:link:message-size-exceeded",
                $"a message of {delivery.SizeBytes} bytes exceeds the limit of {IncomingDelivery.BytesMax}"
            ),
            { Transfer.DeliveryId: null } => Errors.InvalidField("the first transfer of a delivery requires a delivery-id"),
            _ => null,
        };

    private async Task ProcessAllAsync()
    {
        for (; _waiting.TryPeek(out var delivery); Release(_waiting.Dequeue()))
        {
            _progressMs = Connection.MonotonicMs;
            if (Failure is not null || Connection.HasFailed)
                continue;
            try
            {
                if (delivery.Transfer is not { Format: 0, HasState: false })
                    throw Errors.Unsupported("custom message formats or resumed deliveries");
                if (delivery.Transfer.TransactionId is not null && (delivery.Transaction is null || this is not PublishLink))
                    throw TransactionIds.Unknown();
                var (sections, body) = MessageSections.Split(await delivery.JoinAsync());
                await ProcessAsync(delivery, sections, body);
                delivery.EndSend(failure: null);
            }
            catch (AmqpException e)
            {
                delivery.EndSend(e.Message);
                Reject(delivery.Transfer, e);
            }
            catch (Exception e)
            {
                Connection.OnFailure(e);
            }
        }

        Touch();
    }

    private void Release(IncomingDelivery delivery)
    {
        Session.Window.WaitingBytes -= delivery.MemoryBytes;
        delivery.Dispose();
    }

    /// <summary>Rejects a message. A pre-settled message has no outcome, so the link is detached to notify the client.</summary>
    private void Reject(Transfer transfer, AmqpException error)
    {
        if (transfer is { IsSettled: false, DeliveryId: { } id } && !error.IsOfNode())
            WriteOutcome(id, id, Descriptor.Rejected, error);
        if (transfer.IsSettled || error.IsOfNode() || EndsLink(error))
            Fail(error);
    }
}
