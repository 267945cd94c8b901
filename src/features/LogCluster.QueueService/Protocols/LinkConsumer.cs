using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Messages;
using LogCluster.QueueService.Topologies;
using LogCluster.Rules.Selectors;

namespace LogCluster.QueueService.Protocols;

/// <summary>Consumes messages for one link, using link credit instead of a prefetch limit. Survives queue leader failovers.</summary>
public sealed class LinkConsumer : LinkEndpoint, IConsumerChannel
{
    /// <summary>The estimated bytes per unsettled delivery, including the protocol layer's state.</summary>
    private const int UnsettledBytes = 256;

    private readonly IConsumerOwner _owner;
    private readonly ChannelConsumers _consumers;
    private readonly MemoryCharge _memory;
    private ReplyConsumer? _replies;
    private int _selectorObjects;
    private (string Exchange, string Key)? _topic;

    /// <summary>
    /// Whether the link is closing to preserve a dead letter. Such a close must not count towards its messages' delivery limits.
    /// </summary>
    private bool _retainsDeadLetter;

    public LinkConsumer(QueueConnection connection, IConsumerOwner owner)
        : base(connection, owner)
    {
        (_owner, _memory) = (owner, new(Session.ShareOf(Session.Node.Budgets.AmqpObjects)));
        _consumers = new(this, Session) { Credit = 0 };
    }

    /// <summary>The number of further messages that the client accepts.</summary>
    public uint Credit
    {
        get => _consumers.Credit!.Value;
        set => _consumers.Credit = value;
    }

    /// <summary>Whether the link receives copies, whose outcomes have no effect.</summary>
    public bool Browses { get; private set; }

    /// <summary>Whether the client releases prefetched messages that its application has not seen, as JMS clients do.</summary>
    public bool ReleasesPrefetch { get; init; }

    public int UnsettledCount => _consumers.Unsettled.PushedCount;

    /// <summary>Whether the consumer must be flushed in every turn.</summary>
    public bool HasWork => _consumers.HasWork || _replies is { HasWork: true };

    /// <summary>Whether the link has closed, but must still be flushed because a transaction has its messages.</summary>
    public bool IsRetained => !_consumers.DeferredClose.IsCompleted;

    public IEnumerable<SurveyResult.ConsumerFacts> Facts => _consumers.Describe();

    bool IConsumerChannel.IsOutputFull => Credit == 0 || !_owner.IsOpen || _owner.IsCongested;

    /// <summary>
    /// Whether deliveries must pause because the link is not open, is congested, or lacks memory. Unsettled deliveries may use an eighth of
    /// the memory that they leave free, so that new links still find room.
    /// </summary>
    bool IConsumerChannel.IsBusy => !_owner.IsOpen || _owner.IsCongested || 8 * _memory.Bytes > _memory.Budget.FreeBytes;

    /// <summary>Starts consuming from a queue, or browsing it.</summary>
    /// <param name="selector">A JMS selector; empty for all messages.</param>
    public async Task OpenAsync(LinkAddress source, ConsumerOptions options, string selector, bool browses)
    {
        CheckSelector(selector);
        var objects = MessageSelector.MemoryBytesOf(selector) / ClientSession.ObjectBytes;
        Session.CountObjects(objects);
        _selectorObjects = objects;
        await Session.WaitForTurnAsync();
        if (source.Kind == AddressKind.Exchange)
        {
            _topic = RouteOf(source);
            Authorize();
            source = new(AddressKind.Queue, await DeclareTemporaryAsync(subscription: null));
            await new SubscriptionOperations(Session).BindAsync(source.Name, _topic.Value);
        }
        else if (RouteOf(source).Exchange.Length > 0)
        {
            await SubscribeAsync(new("", "", IsDurable: false, IsShared: false) { Topic = source.Name, Selector = selector }, options);
            return;
        }

        _ = Session.FindQueue(source.Name, AclOperation.Read);
        if (source.Kind == AddressKind.AutoCreatedQueue)
            await new QueueOperations(Session).AutoCreateAsync(source.Name, options.IsSingleActive);
        if (
            options.IsSingleActive
            && Session.Readable(source.Name) is var queue
            && !new QueueArguments(queue.Arguments).HasSingleActiveConsumer
        )
            throw AmqpException.Precondition($"consumer.exclusive requires that {queue} is created with x-single-active-consumer=true");
        if (source.BindingKey is { } topic && !browses)
            await new SubscriptionOperations(Session).BindConsumerQueueAsync(source.Name, topic);
        Browses = browses;
        await _consumers.ConsumeAsync(source.Name, options.ToRequest() with { Selector = selector, Browses = browses });
    }

    /// <summary>Starts consuming from a topic subscription, which is created or replaced if necessary.</summary>
    public async Task SubscribeAsync(Subscription subscription, ConsumerOptions options)
    {
        const int AttemptsMax = 4;
        const int RetryPauseMs = 200;
        await Session.WaitForTurnAsync();
        CheckSelector(subscription.Selector);
        if (options.IsSingleActive && subscription.IsShared)
            throw AmqpException.Precondition("a shared subscription does not support consumer.exclusive");
        Subscription.CheckLength("subscription name", subscription.Name);
        _topic = RouteOf(new(AddressKind.Topic, subscription.Topic));
        Authorize();
        if (!subscription.IsPrivate && _topic.Value.Exchange != Subscription.Exchange)
            throw new AmqpException(ReplyCode.NotFound, "a temporary topic has no durable or shared subscriptions");
        // The previous consumer may still be leaving, and a non-durable subscription may be ending with it.
        for (var attempt = 1; !await TrySubscribeAsync(subscription, options); attempt++)
            await (attempt < AttemptsMax ? Session.Node.PauseAsync(RetryPauseMs) : throw SubscriptionOperations.InUse(subscription));
    }

    /// <inheritdoc cref="SubscriptionOperations.Find"/>
    public async Task<Subscription> FindAsync(Subscription named)
    {
        await Session.WaitForTurnAsync();
        return new SubscriptionOperations(Session).Find(named);
    }

    /// <inheritdoc cref="SubscriptionOperations.DeleteAsync"/>
    public Task UnsubscribeAsync(Subscription subscription) => new SubscriptionOperations(Session).DeleteAsync(subscription);

    /// <summary>Starts receiving direct replies, which are pre-settled. Returns the queue name that responders publish to.</summary>
    public string OpenReplies() => (_replies = new(tag: "", _consumers, Session)).Address;

    /// <inheritdoc cref="ChannelConsumers.DrainAsync"/>
    public Task DrainAsync()
    {
        FlushReplies();
        return _consumers.DrainAsync();
    }

    /// <summary>Settles a delivery.</summary>
    /// <param name="annotations">A validated map to merge into the annotations of its redeliveries and dead letters, or null.</param>
    /// <param name="transaction">The transaction whose commit applies the outcome, or null.</param>
    public void Settle(ulong tag, Settlement outcome, TypedValue annotations, ClientTransaction? transaction)
    {
        Touch();
        var delivery = _consumers.Unsettled.Select(tag, multiple: false)[0];
        if (outcome == Settlement.Returned && !ReleasesPrefetch && delivery.LeaderSession.Options.CountsReturns)
            outcome = Settlement.Requeued;
        if (outcome == Settlement.Undeliverable)
        {
            // Qpid JMS reports this outcome for any message whose absolute expiry time has passed.
            var options = delivery.LeaderSession.Options;
            if (delivery.HasIgnoredExpiry && options is { DeadLetterExchange: null, KeepsRejected: false })
            {
                RetainDeadLetter(delivery.LeaderSession.Queue, transaction);
                return;
            }

            outcome = options.OwnDeadLetterQueue is not null && transaction is null ? outcome : Settlement.Rejected;
        }

        var isDropped = annotations.IsMap && !delivery.LeaderSession.HasRoomForAnnotations;
        if (isDropped)
            Session.Node.Metrics?.DroppedAnnotations.Add(1);
        var encoded = isDropped ? [] : ConsumerAnnotations.Encode(annotations);
        if (encoded.Length > ConsumerAnnotations.BytesMax)
        {
            transaction?.Fail("the annotations of an outcome are too large");
            _owner.Fail(
                new(ReplyCode.ResourceError, $"the annotations of an outcome may have at most {ConsumerAnnotations.BytesMax} bytes")
            );
            return;
        }

        if (transaction is null)
            _consumers.Settle(delivery, outcome, encoded);
        else
            transaction.Add(_consumers, delivery, outcome, encoded);
    }

    /// <summary>
    /// Records that the link is closing abnormally, which counts only against its oldest delivery (docs/internals/queues.md#amqp-10). Call
    /// it before the transactions of the connection roll back.
    /// </summary>
    public void OnLost()
    {
        if (!Session.IsForced)
            _consumers.Unsettled.MarkLost();
    }

    /// <inheritdoc cref="ChannelConsumers.Flush"/>
    public void Flush()
    {
        _memory.Set((long)UnsettledCount * UnsettledBytes);
        Guard(_consumers.Flush);
        FlushReplies();
        Session.Alarm.WakeBy(_consumers.DueMs);
    }

    void IConsumerChannel.Deliver(string consumerTag, ulong tag, DeliveryHistory history, AmqpMessage message) =>
        _owner.Deliver(tag, history, message);

    void IConsumerChannel.DeliverOne(ulong tag, bool isRedelivered, AmqpMessage message, long readyCount) =>
        throw new InvalidOperationException("A link gets no single messages.");

    void IConsumerChannel.Cancel(string consumerTag) => _owner.OnCancelled();

    private protected override void Authorize()
    {
        Session.RequireVirtualHost();
        foreach (var consumer in _consumers.All)
            Session.Permissions.RequireReading(consumer.Queue);
        if (_topic is var (name, key) && Session.FindExchange(name, AclOperation.Read) is { } exchange)
            Session.Permissions.RequireKey(PermissionKind.Read, exchange, key);
    }

    private protected override Task FinishAsync(bool isOrderly)
    {
        _replies?.End();
        _memory.Set(0);
        Session.CountObjects(-_selectorObjects);
        _selectorObjects = 0;
        // A close by the broker must flag messages as redelivered, but repeated restarts must not use up their delivery limit.
        foreach (var delivery in _consumers.Unsettled.All.Where(one => Session.IsForced && one.HasFailedBefore).ToList())
            _consumers.Settle(delivery, Settlement.Returned);
        return isOrderly || _retainsDeadLetter ? _consumers.CloseAfterTransactionsAsync() : _consumers.CloseAsync();
    }

    private static void CheckSelector(string selector)
    {
        Subscription.CheckLength("selector", selector);
        try
        {
            _ = MessageSelector.Parse(selector);
        }
        catch (FormatException e)
        {
            throw new AmqpException(ReplyCode.PreconditionFailed, e.Message) { Condition = "amqp:invalid-field" };
        }
    }

    private async Task<bool> TrySubscribeAsync(Subscription subscription, ConsumerOptions options)
    {
        var subscriptions = new SubscriptionOperations(Session);
        var queue = subscription.IsPrivate ? await DeclareTemporaryAsync(subscription) : subscription.QueueName;
        var isBound = false;
        try
        {
            if (!subscription.IsPrivate)
                await subscriptions.DeclareAsync(subscription);
            await subscriptions.BindAsync(queue, _topic!.Value);
            isBound = true;
            await _consumers.ConsumeAsync(queue, options.ToRequest() with { Exclusive = !subscription.IsShared });
            return true;
        }
        catch (AmqpException e)
            when (!subscription.IsPrivate && (e.Code == ReplyCode.NotFound || (isBound && e.Code == ReplyCode.AccessRefused)))
        {
            return false;
        }
    }

    private void RetainDeadLetter(AmqpQueue queue, ClientTransaction? transaction)
    {
        var reason =
            $"undeliverable-here would discard a dead letter of {queue} that has an absolute expiry time; "
            + "set jms.localMessageExpiry=false to consume the message, or settle it as rejected to discard it";
        _retainsDeadLetter = true;
        transaction?.Fail(reason);
        _owner.Fail(AmqpException.Precondition(reason));
    }

    private void FlushReplies()
    {
        if (_replies is { HasWork: true })
            Guard(_replies.Flush);
    }
}

/// <summary>The settings of a <see cref="LinkConsumer"/> that apply to any source.</summary>
/// <param name="Name">Identifies the consumer to operators.</param>
/// <param name="IsPreSettled">Whether messages count as acknowledged when they are delivered.</param>
/// <param name="Priority">The consumer priority, or null.</param>
public sealed record ConsumerOptions(string Name, bool IsPreSettled, long? Priority)
{
    /// <summary>Whether the queue must have a single active consumer, which ActiveMQ calls an exclusive consumer.</summary>
    public bool IsSingleActive { get; init; }

    internal ConsumeRequest ToRequest() =>
        new(
            Excerpt.Of(Name),
            IsPreSettled,
            Exclusive: false,
            Priority is { } number ? FieldTable.Of(Field.Of(ChannelConsumer.PriorityArgument, number)) : default
        );
}

/// <summary>The callbacks through which a <see cref="LinkConsumer"/> passes deliveries to the wire protocol.</summary>
public interface IConsumerOwner : ILinkOwner
{
    /// <summary>Whether the client knows that the link is open.</summary>
    bool IsOpen { get; }

    /// <summary>Whether further deliveries would only accumulate in memory.</summary>
    bool IsCongested { get; }

    /// <summary>Sends a message, which is borrowed until the call returns. If the link fails instead, the message is requeued.</summary>
    void Deliver(ulong tag, DeliveryHistory history, AmqpMessage message);

    /// <summary>
    /// Notifies the link that its consumer was cancelled. Causes are queue deletion, an exclusive consumer after a failover, or an overly
    /// expensive selector.
    /// </summary>
    void OnCancelled();
}
