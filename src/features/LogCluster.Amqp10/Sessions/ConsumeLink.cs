using LogCluster.Amqp10.Wire;
using LogCluster.Core.Wire;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Protocols;

namespace LogCluster.Amqp10.Sessions;

/// <summary>A link that delivers the messages of a queue or a topic, or direct replies.</summary>
internal sealed class ConsumeLink : OutgoingLink, IConsumerOwner
{
    private const string DirectReplyCapability = "rabbitmq:volatile-queue";

    private readonly LinkConsumer _consumer;

    public ConsumeLink(Session session, Attach attach)
        : base(session, attach) => _consumer = new(session.Connection, this);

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

    public override void OnSent(uint id, ulong tag) => Session.Unsettled.Add(id, this, tag);

    /// <summary>Applies an outcome (section 3.4). Without one, the source's default outcome applies, or else released.</summary>
    public void Settle(ulong tag, TypedValue state)
    {
        var outcome = UnsettledTransfers.IsOutcome(state) ? state : Request.Source.DefaultOutcome;
        var modified = outcome is { Descriptor: Descriptor.Modified, IsList: true } ? outcome.Items : default;
        var (hasFailed, isUndeliverable, annotations) = (modified.Next().Flag == true, modified.Next().Flag == true, modified.Next());
        var settlement =
            outcome.Descriptor == Descriptor.Accepted ? Settlement.Accepted
            : outcome.Descriptor == Descriptor.Rejected || isUndeliverable ? Settlement.Rejected
            : hasFailed ? Settlement.Requeued
            : Settlement.Returned;
        _consumer.Settle(tag, settlement, annotations);
    }

    protected override async Task OpenAsync()
    {
        var source = Request.Source;
        if (UnsupportedFeatureOf(source) is { } feature)
            throw Errors.Unsupported(feature);
        if (source.IsDynamic && source.Has(DirectReplyCapability))
        {
            Address = Request.IsPreSettled
                ? Addresses.OfQueue(_consumer.OpenReplies())
                : throw Errors.InvalidField("direct reply-to requires the sender settle mode 'settled'");
            return;
        }

        if (await ResolveAsync() is not { Kind: not AddressKind.Exchange } address)
            throw Errors.InvalidField("the source address must be /queues/QUEUE, or the name of a queue or topic");
        await _consumer.OpenAsync(address, Request.Name, Request.IsPreSettled, Request.Properties["rabbitmq:priority"].Number);
    }

    protected override Task DrainAsync() => _consumer.DrainAsync();

    protected override async Task CloseAsync()
    {
        await base.CloseAsync();
        Session.Unsettled.Forget(this);
        await _consumer.CloseAsync(IsOrderly);
    }

    /// <summary>Finds what a source asks for in vain. Clients do not notice if a broker ignores a filter.</summary>
    private static string? UnsupportedFeatureOf(Terminus source) =>
        source switch
        {
            _ when source.Filters.Entries.FirstOrDefault(filter => !filter.Value.IsNull) is ({ IsNull: false } name, _) =>
                $"the filter '{name.Text}'",
            { IsTopic: true } when source.IsDurable || source.Has("shared") => "durable or shared subscriptions; bind a queue to amq.topic",
            { IsTopic: false, Copies: true } => "browsing a queue with the distribution mode 'copy'",
            _ => null,
        };
}
