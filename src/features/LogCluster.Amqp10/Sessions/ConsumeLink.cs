using LogCluster.Amqp10.Wire;
using LogCluster.Core.Wire;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Protocols;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp10.Sessions;

/// <summary>A link that delivers the messages of a queue or a topic, or direct replies.</summary>
internal sealed class ConsumeLink : OutgoingLink, IConsumerOwner
{
    private const string DirectReplyCapability = "rabbitmq:volatile-queue";

    private readonly LinkConsumer _consumer;

    /// <summary>The subscription from which the link consumes; null until consumption starts.</summary>
    private Subscription? _subscription;

    public ConsumeLink(Session session, Attach attach)
        : base(session, attach) =>
        _consumer = new(session.Connection, this)
        {
            ReleasesPrefetch = attach.Source.Value.IsNull || attach.Source.Kind != AddressKind.Unspecified,
        };

    public override LinkConsumer Endpoint => _consumer;

    public override bool HasWork => base.HasWork || _consumer.HasWork;

    protected override uint Credit
    {
        get => _consumer.Credit;
        set => _consumer.Credit = value;
    }

    protected override int UnsettledCount => _consumer.UnsettledCount;

    public override void Flush()
    {
        base.Flush();
        _consumer.Flush();
    }

    public void Deliver(ulong tag, DeliveryHistory history, AmqpMessage message)
    {
        using var prefix = new WireWriter();
        var footer = DeliveryEncoder.WritePrefix(new(prefix), message, history);
        var payload = new Payload(prefix.WrittenMemory, message.Body, footer);
        if (payload.Length <= Request.MessageBytesMax)
            Send(Request.IsPreSettled ? null : tag, payload);
        else
            Fail(Errors.Of("amqp:link:message-size-exceeded", $"a message of {payload.Length} bytes exceeds the link's max-message-size"));
    }

    public void OnCancelled() => Fail(Errors.Deleted(Address));

    public override void OnSent(uint id, ulong tag)
    {
        if (_consumer.Browses)
            Session.Unsettled.HasCopies = true;
        else
            Session.Unsettled.Add(id, this, tag);
    }

    /// <summary>
    /// Settles a delivery with the client's outcome (section 3.4). A missing outcome falls back to the source's default outcome, and then
    /// to <c>released</c>.
    /// </summary>
    public void Settle(ulong tag, TypedValue state, ClientTransaction? transaction)
    {
        var outcome = UnsettledTransfers.IsOutcome(state) ? state : Request.Source.DefaultOutcome;
        var modified = outcome is { Descriptor: Descriptor.Modified, IsList: true } ? outcome.Items : default;
        var (hasFailed, isUndeliverable, annotations) = (modified.Next().Flag == true, modified.Next().Flag == true, modified.Next());
        var settlement =
            outcome.Descriptor == Descriptor.Accepted ? Settlement.Accepted
            : outcome.Descriptor == Descriptor.Rejected ? Settlement.Rejected
            : isUndeliverable ? Settlement.Undeliverable
            : hasFailed ? Settlement.Requeued
            : Settlement.Returned;
        _consumer.Settle(tag, settlement, annotations, transaction);
    }

    protected override async Task OpenAsync()
    {
        var source = Request.Source;
        var appended = DestinationOptions.Split(Address ?? "").Options;
        var (selector, noLocal) = JmsSources.FiltersOf(source, appended);
        var priority = appended.Priority ?? Request.Properties["rabbitmq:priority"].Number ?? Request.Properties["priority"].Number;
        var options = new ConsumerOptions(Request.Name, Request.IsPreSettled, priority) { IsSingleActive = appended.IsExclusive };
        var named = JmsSources.SubscriptionOf(Request, Connection.Parameters.ClientId);
        if (source.Value.IsNull)
        {
            var stored = await _consumer.FindAsync(named);
            (Address, Node) = (stored.Topic, JmsSources.SourceOf(stored));
            await SubscribeAsync(stored, options);
            return;
        }

        if (source.IsDynamic && source.Has(DirectReplyCapability))
        {
            Address =
                Request.IsPreSettled && selector.Length == 0
                    ? Addresses.OfQueue(_consumer.OpenReplies())
                    : throw Errors.InvalidField("direct reply-to requires the sender settle mode 'settled', and no selector");
            return;
        }

        if (await ResolveAsync() is not { } address || address is { Kind: AddressKind.Exchange, BindingKey: null })
            throw Errors.InvalidField("the source address must be /queues/QUEUE, /exchange/EXCHANGE/KEY, or the name of a queue or topic");
        address = await _consumer.ResolveAsync(address, named);
        if (address.Kind == AddressKind.Topic)
            await SubscribeAsync(named with { Topic = address.Name, Selector = selector, NoLocal = noLocal }, options);
        else
            await _consumer.OpenAsync(address, options, selector, browses: source.Copies);
    }

    protected override Task DrainAsync() => _consumer.DrainAsync();

    protected override async Task CloseAsync()
    {
        await base.CloseAsync();
        Session.Unsettled.Forget(this);
        await _consumer.CloseAsync(IsOrderly);
        try
        {
            // A detach only suspends a durable subscription, unless it closes the link (section 2.6.6).
            if (_subscription is { IsDurable: true } && IsOrderly && IsClosedByClient)
                await _consumer.UnsubscribeAsync(_subscription);
        }
        catch (AmqpException e)
        {
            Fail(e);
        }
    }

    private async Task SubscribeAsync(Subscription subscription, ConsumerOptions options)
    {
        await _consumer.SubscribeAsync(subscription, options);
        _subscription = subscription;
    }
}
