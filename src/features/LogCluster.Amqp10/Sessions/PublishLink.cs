using LogCluster.Amqp10.Wire;
using LogCluster.Core;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Protocols;

namespace LogCluster.Amqp10.Sessions;

/// <summary>A link that publishes to its target address. An anonymous link publishes to the address in each message instead.</summary>
internal sealed class PublishLink : IncomingLink, IPublisherOwner
{
    private readonly LinkPublisher _publisher;
    private readonly Queue<(Transfer Transfer, bool IsRouted)> _unconfirmed = new();
    private LinkAddress? _target;

    /// <summary>Whether the target is a bare name without a capability, so that each message may select its routing type.</summary>
    private bool _isUnspecified;

    public PublishLink(Session session, Attach attach)
        : base(session, attach) => _publisher = new(session.Connection, this);

    public override LinkEndpoint Endpoint => _publisher;

    public override long WaitingSinceMs => Math.Min(base.WaitingSinceMs, _publisher.WaitingSinceMs);

    protected override int UnsettledCount => base.UnsettledCount + _unconfirmed.Count;

    /// <summary>Ample for any message size. Without credit, clients buffer sends, and their commit or close overtakes those.</summary>
    protected override int Window => 2_048;

    public override void Flush()
    {
        _publisher.Flush();
        base.Flush();
    }

    /// <summary>Settles the oldest deliveries, with one disposition for each run of consecutive ids with the same outcome.</summary>
    public void OnConfirmed(int count, AmqpException? refusal)
    {
        Invariant.Check(count <= _unconfirmed.Count);
        while (count-- > 0)
        {
            if (_unconfirmed.Dequeue() is not ({ IsSettled: false, DeliveryId: { } first }, var isRouted))
                continue;
            var last = first;
            for (
                ;
                count > 0 && _unconfirmed.Peek() is var next && (next.Transfer.DeliveryId, next.IsRouted) == (last + 1, isRouted);
                count--
            )
                last = _unconfirmed.Dequeue().Transfer.DeliveryId!.Value;
            var outcome = isRouted ? Descriptor.Accepted : Descriptor.Released;
            WriteOutcome(first, last, refusal is null ? outcome : Descriptor.Rejected, refusal);
        }
    }

    protected override async Task OpenAsync()
    {
        _target = await ResolveAsync();
        _isUnspecified = _target?.Kind == AddressKind.Unspecified;
        if (_target is { } target)
            _target = await _publisher.OpenAsync(target);
    }

    protected override async ValueTask ProcessAsync(IncomingDelivery delivery, MessageSections sections, ReadOnlyMemory<byte> body)
    {
        if (_isUnspecified)
            _target = await _publisher.FollowSubscribersAsync();
        var address = await _publisher.ResolveTargetAsync(AddressOf(sections));

        // A reply to a client that has left must not roll back the work on its request.
        if (delivery.Transaction is not null && _publisher.HasVanished(address))
        {
            WriteProvisionalOutcome(delivery.Transfer, Descriptor.Accepted);
            return;
        }

        await _publisher.ReserveAsync(address, new(sections.Bytes), body.Length);
        var isRouted = _publisher.Publish(address, new(sections.Bytes), body, delivery.Transaction);
        if (delivery.Transaction is null)
            _unconfirmed.Enqueue((delivery.Transfer, isRouted));
        else
            WriteProvisionalOutcome(delivery.Transfer, isRouted ? Descriptor.Accepted : Descriptor.Released);
        if (!isRouted && _target is { Kind: not AddressKind.Exchange })
            Fail(Errors.Deleted(Address));
    }

    protected override bool EndsLink(AmqpException error) =>
        _target is not null && error.Code is ReplyCode.NotFound or ReplyCode.AccessRefused;

    protected override async Task CloseAsync()
    {
        await base.CloseAsync();
        await _publisher.CloseAsync(IsOrderly);
    }

    /// <summary>Reports the outcome that a delivery has if its transaction commits (section 4.4.1).</summary>
    private void WriteProvisionalOutcome(Transfer transfer, Descriptor outcome)
    {
        if (transfer is not { IsSettled: false, DeliveryId: { } id, TransactionId: { } transactionId })
            return;
        Session.Writer.WriteDisposition(Role.Receiver, first: id, last: null, settled: true, new(outcome, TransactionId: transactionId));
    }

    private LinkAddress AddressOf(MessageSections message)
    {
        var address = _target
            ?? (
                message[PropertyField.To].Text is { Length: > 0 } to
                    ? Addresses.Parse(to, Addresses.KindOf(message.Annotations))
                    : throw AmqpException.Precondition("a message on an anonymous link requires an address in its 'to' property")
            );
        if (_isUnspecified && !message.Annotations[Addresses.RoutingTypeAnnotation].IsNull)
            return address with { Kind = Addresses.KindOf(message.Annotations) };
        return address.RoutesBySubject ? address with { Key = Addresses.Checked(message[PropertyField.Subject].Text ?? "") } : address;
    }
}
