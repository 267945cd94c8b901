using System.Text;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Messages;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.QueueService.Transactions;
using LogCluster.Rules;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// The publishing half of a channel. It validates and routes each message, passes it to the queue writers, and confirms it when all queues
/// have accepted it. Confirms are sent in publish order. A transaction buffers its messages until the commit.
/// </summary>
internal sealed class ChannelPublisher
{
    private readonly IPublisherChannel _channel;
    private readonly ClientSession _session;
    private readonly Action _onDone;
    private readonly MemoryCharge _transactionMemory;
    private readonly List<Routed> _transaction = [];
    private readonly List<string> _keys = [];

    /// <summary>The in-flight publishes, each with its confirm sequence number, or 0 without confirms.</summary>
    private readonly Queue<(Publication Publication, ulong Number, int InboundBytes, List<AmqpQueue> Queues)> _underWay = new();

    private ReplySender? _replies;
    private ulong _lastNumber;
    private long _refusedCount;
    private long _progressMs;
    private bool _isNoticePosted;

    public ChannelPublisher(IPublisherChannel channel, ClientSession session)
    {
        _channel = channel;
        _session = session;
        _transactionMemory = new(session.ShareOf(session.Node.Budgets.AmqpTemporary));
        _onDone = OnDone;
        session.Publishers.Add(this);
    }

    public bool Confirms { get; set; }

    public bool IsTransactional { get; set; }

    /// <summary>Whether the client declares before each publish, so that its messages arrive one per round trip.</summary>
    public bool IsPacedByDeclarations { get; set; }

    /// <summary>
    /// The monotonic time at which the wait for the oldest in-flight message began; <see cref="long.MaxValue"/> if there is none.
    /// </summary>
    public long WaitingSinceMs => _underWay.Count > 0 ? _progressMs : long.MaxValue;

    private AmqpContext Node => _session.Node;

    /// <summary>Routes and publishes a message, or buffers it in a transaction. Takes ownership of its memory unless it throws.</summary>
    /// <param name="replyAddress">The channel's direct reply-to address, if any.</param>
    /// <param name="transaction">The atomic transaction that buffers the message, which is then never confirmed.</param>
    public void Publish(in PublishRequest request, string? replyAddress, ClientTransaction? transaction = null)
    {
        var routed = Route(request, replyAddress);
        if (request.Instructions != default)
            Delay(routed, request.Instructions, request.Message.Bytes.Length);
        var bytes = request.Message.MemoryBytes;
        if (transaction is not null)
        {
            AttachBody(routed, request.Message);
            Enlist(routed, transaction);
            _session.InboundLimiter.Drop(request.Message);
        }
        else if (IsTransactional)
        {
            bytes += routed.Queues.Count * sizeof(long);
            if (_transactionMemory.Bytes + bytes > _transactionMemory.Budget.FreeBytes)
                throw AmqpException.Precondition("the transaction is too large for the memory of the node");
            _transactionMemory.Set(_transactionMemory.Bytes + bytes);
            AttachBody(routed, request.Message);
            _transaction.Add(routed);
            _session.InboundLimiter.Drop(request.Message);
        }
        else
        {
            AttachBody(routed, request.Message);
            Send(routed, (_session.InboundLimiter.Budget, bytes), inboundBytes: bytes);
            routed.Message.Release();
            request.Message.Release();
        }

        if (routed.Queues is [{ IsInMemory: false } first, ..])
            _session.Connection.Activity.OnTopic(first.Record.Topic, routed.Message.Bytes.Length);
        Node.Services.Quotas.ChargeProduced(
            _session.Client,
            (long)routed.Message.Bytes.Length * Math.Max(1, routed.Queues.Count + (routed.Replies?.Count ?? 0))
        );
    }

    public Publication? LastInFlightTo(AmqpQueue queue) =>
        _underWay.LastOrDefault(sent => sent.Queues.Exists(target => target.Id == queue.Id)).Publication;

    /// <summary>Waits until all earlier publishes have reached their queues, so that the channel's next method sees them.</summary>
    public Task DrainAsync() => _session.Waits.UntilAsync(() => _underWay.Count == 0, "a queue to accept a message");

    /// <summary>
    /// Publishes the transaction's messages and waits for their queues. A single write is atomic. Otherwise, as in RabbitMQ, a commit that
    /// fails or is interrupted may have reached some queues (docs/internals/queues.md#queue-transactions).
    /// </summary>
    public async Task CommitAsync()
    {
        var refusedCount = _refusedCount;
        // The permission may have been revoked since the publish.
        foreach (
            var entry in _transaction
                .SelectMany(routed => routed.Exchange is null ? routed.Queues : (IEnumerable<Destination>)[routed.Exchange])
                .Distinct()
        )
            _session.Permissions.Require(entry, AclOperation.Write, entry is AmqpQueue queue ? queue.DirectProtection : entry.Protection);
        var hasLostQueue = _transaction.Exists(routed => routed.Queues.Exists(queue => _session.Topology.FindQueue(queue.Id) is null));
        if (!hasLostQueue && IsSingleWrite())
        {
            await CommitAtomicallyAsync();
            return;
        }

        foreach (var routed in _transaction)
        {
            _transactionMemory.Budget.Charge(routed.Message.MemoryBytes);
            Send(routed, (_transactionMemory.Budget, routed.Message.MemoryBytes), inboundBytes: 0);
        }

        Rollback();
        await DrainAsync();
        if (hasLostQueue || _refusedCount > refusedCount)
            throw AmqpException.Precondition("partial tx completion");
    }

    public void Rollback()
    {
        _transaction.ForEach(static routed => routed.Message.Release());
        _transaction.Clear();
        _transactionMemory.Set(0);
    }

    /// <summary>Rolls back the transaction and stops tracking in-flight messages, which are still written to their queues.</summary>
    public void Close()
    {
        _session.Publishers.Remove(this);
        Rollback();
        while (_underWay.TryDequeue(out var sent))
            _session.InboundLimiter.ReleaseMessage(sent.InboundBytes);
    }

    /// <summary>Confirms completed publishes, combining consecutive publishes with the same outcome into one callback.</summary>
    public void Flush()
    {
        while (_underWay.TryPeek(out var first) && first.Publication.IsDone)
        {
            var isRefused = first.Publication.IsRefused;
            var last = first;
            var count = 0;
            for (; _underWay.TryPeek(out var next) && next.Publication.IsDone && next.Publication.IsRefused == isRefused; count++)
            {
                last = _underWay.Dequeue();
                _session.InboundLimiter.ReleaseMessage(last.InboundBytes);
            }

            _progressMs = Node.MonotonicMs;
            Node.Metrics?.Published.Add(count);
            if (isRefused)
            {
                _refusedCount += count;
                _session.Connection.Activity.OnError(count);
                Node.Metrics?.Refused.Add(count);
            }

            if (last.Number > 0)
                _channel.Confirm(last.Number, count, isTaken: !isRefused);
        }
    }

    /// <summary>
    /// Returns whether the transaction's messages can be written as one batch, to a queue that cannot reject any of them.
    /// </summary>
    private bool IsSingleWrite() =>
        _transaction is [{ Queues: [{ IsInMemory: false, IsDelayQueue: false } queue] }, _, ..]
        && queue.PartitionCount(Node.Image) == 1
        && !QueueCapacityCheck.MayReject(queue, _session.Topology)
        && _transaction.TrueForAll(routed => routed is { Queues: [var target], Replies: null } && target.Id == queue.Id)
        && _transaction.Sum(static routed => (long)routed.Message.Bytes.Length) <= CommitWriter.CommitBatchBytes;

    private async Task CommitAtomicallyAsync()
    {
        var atomic = new ClientTransaction(_session);
        _transactionMemory.Set(0);
        _transaction.ForEach(routed => Enlist(routed, atomic));
        _transaction.Clear();
        if (await atomic.CommitAsync() is { } failure)
            throw AmqpException.Precondition($"the transaction was rolled back: {failure}");
    }

    private Routed Route(in PublishRequest request, string? replyAddress)
    {
        if (request.BodyBytes > AmqpMessage.BodyBytesMax)
            throw AmqpException.Precondition(
                $"message size {request.BodyBytes} is larger than configured max size {AmqpMessage.BodyBytesMax}"
            );
        var exchange =
            request.Exchange.Length == 0
                ? null
                : _session.FindPublishTarget(request.Exchange) ?? throw _session.NotFound("exchange", request.Exchange);

        var routed = new Routed(Prepare(request.Message.WithoutBody(), replyAddress), exchange, request.Mandatory);

        _keys.Clear();
        _keys.Add(request.Key);
        AddKeys("CC", request.Message.Properties.VisibleKeys);
        AddKeys("BCC", request.Message.Properties.HiddenKeys);
        Charge(RoutingTable.ChargedStepsOf(_keys));
        if (exchange is not null)
        {
            foreach (var key in _keys)
                _session.Permissions.RequireKey(PermissionKind.Write, exchange, key);
            if (FindInstructedQueue(exchange, request.Message.Properties) is { } delayQueue)
                routed.Queues.Add(delayQueue);
            else
                RouteThrough(exchange, _keys, request.Message.Properties, routed);
            return routed;
        }

        foreach (var key in _keys)
        {
            if (ReplyConsumer.TryParse(key) is { } address)
                (routed.Replies ??= []).Add(address);
            else if (_session.FindDirectTarget(key) is { } queue)
                AddDirectTarget(queue, routed);
        }

        if (routed.Replies is not null)
            _session.RequireVirtualHost();
        return routed;
    }

    /// <summary>Returns the exchange's delay queue if a message has <see cref="DelayInstructions"/>; otherwise null.</summary>
    private AmqpQueue? FindInstructedQueue(AmqpExchange exchange, MessageProperties properties)
    {
        if (exchange.DelayQueue is null || _session.Topology.DelayQueueOf(exchange) is not { HasEnvelopes: false } delayQueue)
            return null;
        if (DelayInstructions.LacksId(properties, delayQueue))
            throw AmqpException.Precondition($"the header {QueueHeaders.Action} requires the header {QueueHeaders.MessageId}");
        if (DelayInstructions.ActionOf(properties) is not { } action)
            return DelayInstructions.Deduplicates(delayQueue) && !DelayInstructions.IdOf(properties).IsEmpty ? delayQueue : null;
        if (Node.Image.FindObstacle(ReleaseLevel.V013) is { } obstacle)
            throw AmqpException.Precondition($"the header x-action is not available, because {obstacle}");
        var id = Encoding.UTF8.GetString(DelayInstructions.IdOf(properties).Span);
        if (action == "cancel")
            Node.Services.Authorizer.Audit.Cancelled(_session.Client.Sender, delayQueue.Record.DelayTopic, [id]);
        return delayQueue;
    }

    /// <summary>
    /// Adds a queue to a message's targets. If the queue represents a temporary topic, adds the subscribers instead, because responders
    /// know only the name.
    /// </summary>
    private void AddDirectTarget(AmqpQueue queue, Routed routed)
    {
        if (Declarations.IsGenerated(queue.Name) && _session.Topology.FindExchange(queue.VirtualHost, queue.Name) is { } topic)
            RouteThrough(topic, [""], routed.Message.Properties, routed);
        else
            routed.Queues.Add(queue);
    }

    private void RouteThrough(AmqpExchange exchange, List<string> keys, MessageProperties properties, Routed routed)
    {
        var work = new RoutingWork(RoutingTable.StepsMax);
        routed.IsDenied = _session.Topology.Route(exchange, keys, properties, routed.Queues, work) is not null;
        Charge(work.ChargedSteps);
        if (exchange.Name != Subscription.Exchange)
            _session.Permissions.RequireTopics(routed.Queues, keys);
        if (_session.ClientId.Length > 0)
            routed.Queues.RemoveAll(IsOwnNoLocal);
        if (work.IsExceeded)
            throw AmqpException.Precondition($"the message is too costly to route from {exchange}; use fewer or shorter keys");
    }

    private bool IsOwnNoLocal(AmqpQueue queue) =>
        queue.Subscription is { NoLocal: true } own
        && (own.IsPrivate ? queue.Record.Connection == _session.Id : own.ClientId == _session.ClientId);

    /// <summary>Redirects a routed message to the delay queue, and charges the publisher for its later copies.</summary>
    private void Delay(Routed routed, DeliveryInstructions instructions, int sizeBytes)
    {
        if (routed.Replies is not null || routed.Queues.Exists(queue => queue.IsDelayQueue))
            throw AmqpException.Precondition("a direct reply or a message with x-delay cannot have a delivery time or a duplicate id");
        if (routed.Queues is [])
            return;
        var delayQueue = _session.FindDelayQueue() ?? throw _session.NotFound("exchange", DeliveryDelays.Exchange);
        routed.Message = DeliveryDelays.Wrap(routed.Message, instructions, routed.Queues, delayQueue, Node.Clock.DeliveryMs);
        Node.Services.Quotas.ChargeProduced(_session.Client, (long)sizeBytes * routed.Queues.Count);
        routed.DelayedTargets = [.. routed.Queues];
        routed.Queues.Clear();
        routed.Queues.Add(delayQueue);
    }

    /// <summary>Charges routing work to the user, and pauses the connection while the user is throttled.</summary>
    private void Charge(long steps)
    {
        if (Node.RoutingThrottle.Charge(_session.Connection.Caller.Principal.Name, steps) is > 0 and var pauseMs)
            _session.Connection.Mute.Extend(TimeSpan.FromMilliseconds(pauseMs));
    }

    /// <summary>Validates the properties that the broker interprets, and returns the message as consumers will receive it.</summary>
    private AmqpMessage Prepare(AmqpMessage message, string? replyAddress)
    {
        var properties = message.Properties;
        MessageProperties.CheckPublishedSize(properties.Bytes.Length);
        if (properties.UserId is { } user && user != _session.User && !_session.Permissions.HasTag("impersonator"))
            throw AmqpException.Precondition($"user_id property set to '{user}' but authenticated user was '{_session.User}'");
        // The bare message of AMQP 1.0 is immutable.
        if (properties.IsAmqp10)
            return message;
        var basic = properties.ToBasic();
        if (basic is { Expiration: { } expiration, TtlMs: not <= QueueArguments.DurationMsMax })
            throw AmqpException.Precondition($"invalid expiration '{expiration}': it must be a number of milliseconds");
        if (basic.ReplyTo == ReplyConsumer.PseudoQueue)
            properties = new(
                basic.WithReplyTo(replyAddress ?? throw AmqpException.Precondition("fast reply consumer does not exist")).Bytes
            );
        properties = properties.WithoutHiddenKeys();
        return properties == message.Properties ? message : message.With(properties);
    }

    /// <summary>
    /// Attaches the published body to the routed message, which receives its own memory lease. The body is copied only if the head has
    /// changed.
    /// </summary>
    private void AttachBody(Routed routed, AmqpMessage published) =>
        routed.Message =
            routed.Message == published.WithoutBody()
                ? published.Retain()
                : routed.Message.WithBody(published.Body.Span, Node.Budgets.Bodies);

    private void AddKeys(string name, Field? keys)
    {
        if (keys is not { } header)
            return;
        var items = header.Items ?? throw AmqpException.Precondition($"invalid message: the header {name} must be an array");
        _keys.AddRange([.. items.Select(item => item.Text).OfType<string>().Except(_keys, StringComparer.Ordinal)]);
    }

    private void Enlist(Routed routed, ClientTransaction transaction)
    {
        Count(routed);
        if (routed is { Queues: [], Replies: null })
        {
            if (routed.IsMandatory)
                _channel.Return(routed.Message);
            if (routed.IsMandatory || routed.IsDenied)
                transaction.Fail("a message was unroutable: its queue was deleted, no binding matches, or its binding lacks a permission");
        }

        transaction.Add(new(routed.Message, routed.Exchange, routed.Queues, routed.DelayedTargets, routed.Replies));
    }

    private void Send(Routed routed, (MemoryBudget, int) memory, int inboundBytes)
    {
        Count(routed);
        var publication = new Publication(routed.Message, memory, _onDone)
        {
            MayLinger = IsPacedByDeclarations && !Confirms && _underWay.Count > 0,
        };
        if (_underWay.Count == 0)
            _progressMs = Node.MonotonicMs;
        _underWay.Enqueue((publication, Confirms ? ++_lastNumber : 0, inboundBytes, routed.Queues));
        foreach (var queue in routed.Queues)
            _session.QueueFrontend.Writers.Write(queue, publication);
        if (routed.Replies is { } addresses)
            (_replies ??= new(_session)).Send(addresses, publication);
        if (routed is { Queues: [], Replies: null, IsMandatory: true })
            _channel.Return(routed.Message);
        publication.EndPart(isTaken: routed is not { IsDenied: true, Queues: [] });
    }

    private void Count(Routed routed)
    {
        var targetCount = (routed.DelayedTargets ?? routed.Queues).Count + (routed.Replies?.Count ?? 0);
        _session.QueueFrontend.ExchangeMeters.OnPublished(_session.VirtualHost, routed.Exchange, targetCount, routed.IsMandatory);
        if (targetCount == 0)
            Node.Metrics?.Unroutable.Add(1);
    }

    /// <summary>Schedules a flush when a publish completes. All messages of a batch share one turn of the strand.</summary>
    private void OnDone()
    {
        if (!Interlocked.Exchange(ref _isNoticePosted, true))
            _channel.Post(() => Interlocked.Exchange(ref _isNoticePosted, false));
    }

    /// <summary>A published message with its routing result.</summary>
    /// <param name="Exchange">Null for the default exchange.</param>
    private sealed record Routed(AmqpMessage Message, AmqpExchange? Exchange, bool IsMandatory)
    {
        /// <summary>The message, which contains only the head until <see cref="AttachBody"/> is called.</summary>
        public AmqpMessage Message { get; set; } = Message;

        public List<AmqpQueue> Queues { get; } = [];

        /// <summary>The queues that <see cref="Delay"/> has replaced with the delay queue.</summary>
        public List<AmqpQueue>? DelayedTargets { get; set; }

        /// <summary>Whether a matching binding was skipped because its owner has lost a permission.</summary>
        public bool IsDenied { get; set; }

        public List<ReplyAddress>? Replies { get; set; }
    }
}
