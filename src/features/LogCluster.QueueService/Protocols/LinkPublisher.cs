using LogCluster.Core.Buffers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Messages;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Protocols;

/// <summary>
/// Publishes the messages of one link. Unlike a channel it never blocks its connection: it waits for memory on its own.
/// </summary>
public sealed class LinkPublisher : LinkEndpoint, IPublisherChannel
{
    private readonly IPublisherOwner _owner;
    private readonly ChannelPublisher _publisher;
    private readonly Queue<int> _pendingSizes = new();
    private LinkAddress? _target;
    private ((string Exchange, string Key) Names, byte[] Encoded) _route;
    private long _pendingBytes;
    private int _reservedBytes;
    private bool _isReturned;
    private DeliveryInstructions _instructions;

    /// <summary>The delivery time of the last message that was sent through the delay queue.</summary>
    private long _lastDueMs;

    /// <summary>The address of the last message that had both a group and a duplicate id.</summary>
    private LinkAddress? _groupedWithIds;

    /// <summary>The last resolved bare name, which is valid for one topology version.</summary>
    private (long Version, LinkAddress Address) _resolved = (-1, default);

    /// <summary>A decaying maximum of the message sizes.</summary>
    private int _expectedBytes;

    public LinkPublisher(QueueConnection connection, IPublisherOwner owner)
        : base(connection, owner) => (_owner, _publisher) = (owner, new(this, Session) { Confirms = true });

    /// <inheritdoc cref="ChannelPublisher.WaitingSinceMs"/>
    public long WaitingSinceMs => _publisher.WaitingSinceMs;

    private MemoryBudget Budget => Session.InboundLimiter.Budget;

    private bool HasRoom => _pendingBytes <= Session.InboundLimiter.PendingBytesMax(_expectedBytes) && !Session.Connection.Mute.IsOn;

    /// <summary>
    /// Opens the link to a fixed target, auto-creating the target if its address kind allows. Verifies that the target exists and is
    /// writable, and returns it resolved.
    /// </summary>
    public async Task<LinkAddress> OpenAsync(LinkAddress target)
    {
        await Session.WaitForTurnAsync();
        _target = target = await ResolveTargetAsync(target);
        await CreateIfMissingAsync(target);
        var (exchange, key) = RouteOf(target);
        if (!Exists(target))
            throw exchange.Length > 0 ? Session.NotFound("exchange", exchange) : Session.NotFound("queue", key);
        return target;
    }

    /// <summary>
    /// Determines the kind of an unspecified address like <see cref="LinkEndpoint.ResolveAsync"/>, except for a queue that yields to
    /// its topic (<see cref="QueueOperations.YieldsToTopicAsync"/>).
    /// </summary>
    public async ValueTask<LinkAddress> ResolveTargetAsync(LinkAddress address)
    {
        if (address.Kind != AddressKind.Unspecified)
            return address;
        await Session.WaitForTopologyAsync();
        var version = Session.Topology.Version;
        if (_resolved.Version == version && _resolved.Address.Name == address.Name)
            return _resolved.Address;
        var resolved = (await ResolveAsync(address)) with { IsInferred = true };
        if (resolved.Kind == AddressKind.AutoCreatedQueue && await new QueueOperations(Session).YieldsToTopicAsync(address.Name))
            resolved = resolved with { Kind = AddressKind.Topic };
        _resolved = (version, resolved);
        return resolved;
    }

    /// <summary>Switches a link with a bare name from its queue to the topic, once that queue yields. Returns the link's target.</summary>
    public async ValueTask<LinkAddress> FollowSubscribersAsync()
    {
        if (_target is { Kind: AddressKind.AutoCreatedQueue } queue)
            _target = await ResolveTargetAsync(queue with { Kind = AddressKind.Unspecified });
        return _target!.Value;
    }

    /// <summary>Waits until the quota, the memory budget and the topology allow the next <see cref="Publish"/>.</summary>
    public async ValueTask ReserveAsync(LinkAddress address, MessageProperties properties, int bodyBytes)
    {
        var bytes = AmqpMessage.MemoryBytesOf(properties.Bytes.Length + bodyBytes);
        _expectedBytes = Math.Max(bytes, _expectedBytes - (_expectedBytes / 8));
        if (!HasRoom)
            await Session.Waits.UntilClientMayAsync(() => HasRoom);
        if (_target?.Kind != address.Kind)
            await CreateIfMissingAsync(address);
        _instructions = InstructionsOf(address, properties.ToSections());
        if (_instructions != default && Session.FindDelayQueue() is null && Exists(address))
            await DirectSession.CreateDelayQueueAsync(Session.QueueFrontend, Session.VirtualHost);
        try
        {
            await Budget.AcquireAsync(bytes, cancellation: Session.Connection.Closing);
        }
        catch (OperationCanceledException)
        {
            throw new AmqpException(ReplyCode.InternalError, "the connection was closed while a message waited for memory");
        }

        _reservedBytes += bytes;
        await Session.WaitForTopologyAsync();
    }

    /// <summary>Returns whether an address names a temporary queue or topic that no longer exists.</summary>
    public bool HasVanished(LinkAddress address) => Declarations.IsGenerated(address.Name) && Session.Topology.HasLease && !Exists(address);

    /// <summary>Publishes a message, which is confirmed later. Returns false if it is unroutable.</summary>
    /// <param name="body">The message body, borrowed during the call. In a pooled buffer, the preceding bytes may be overwritten.</param>
    /// <param name="transaction">The transaction that buffers the message instead, or null.</param>
    public bool Publish(LinkAddress address, MessageProperties properties, ReadOnlyMemory<byte> body, ClientTransaction? transaction)
    {
        var names = RouteOf(address);
        if (names != _route.Names)
            _route = (names, AmqpMessage.RouteOf(names.Exchange, names.Key));
        var message = AmqpMessage.Of(_route.Encoded, properties, body: []).PrependTo(body, Session.Node.Budgets.Bodies);
        var isMandatory = address.Kind == AddressKind.Exchange || names.Exchange.Length == 0;
        Budget.Charge(message.MemoryBytes);
        ReleaseReservation();
        _isReturned = false;
        try
        {
            _publisher.Publish(
                new(names.Exchange, names.Key, isMandatory, message, (ulong)body.Length) { Instructions = _instructions },
                replyAddress: null,
                transaction
            );
        }
        catch (AmqpException)
        {
            Session.InboundLimiter.Drop(message);
            throw;
        }

        if (transaction is not null)
            return !_isReturned;
        _pendingSizes.Enqueue(message.MemoryBytes);
        _pendingBytes += message.MemoryBytes;
        return !_isReturned;
    }

    /// <inheritdoc cref="ChannelPublisher.Flush"/>
    public void Flush() => _publisher.Flush();

    void IPublisherChannel.Return(AmqpMessage message) => _isReturned = true;

    void IPublisherChannel.Confirm(ulong lastNumber, int count, bool isTaken)
    {
        const string Refusal =
            "a queue did not accept the message: it is full, its topic rejects the record, or its binding lacks a permission";
        for (var i = 0; i < count; i++)
            _pendingBytes -= _pendingSizes.Dequeue();
        _owner.OnConfirmed(count, isTaken ? null : new(ReplyCode.ResourceError, Refusal));
    }

    private protected override void Authorize()
    {
        if (_target is { } target)
            _ = Exists(target);
    }

    private protected override async Task FinishAsync(bool isOrderly)
    {
        ReleaseReservation();
        try
        {
            await _publisher.DrainAsync();
        }
        finally
        {
            _publisher.Close();
        }
    }

    /// <summary>Reads a message's instructions. A past delivery time is dropped, unless earlier messages have waited for it.</summary>
    private DeliveryInstructions InstructionsOf(LinkAddress address, MessageSections message)
    {
        var wallClockMs = Session.Node.Clock.DeliveryMs;
        var requested = DeliveryInstructions.Of(message, wallClockMs);
        if ((requested.DuplicateId is not null || _groupedWithIds == address) && !message[PropertyField.GroupId].IsNull)
            (_groupedWithIds, requested) = (address, requested with { FollowsIds = true });
        if (requested.DueMs <= wallClockMs && requested.DueMs != _lastDueMs)
            return requested with { DueMs = 0 };
        _lastDueMs = Math.Min(requested.DueMs, wallClockMs + QueueArguments.DurationMsMax);
        return requested with { DueMs = _lastDueMs };
    }

    /// <summary>Authorizes publishing to an address, and returns whether it exists.</summary>
    private bool Exists(LinkAddress address)
    {
        var (name, key) = RouteOf(address);

        // A key that comes from the subject is authorized with its message.
        if (address.RoutesBySubject)
            return name.Length == 0 || Session.FindPublishTarget(name) is not null;
        if (name.Length == 0)
            return ReplyConsumer.TryParse(key) is not null || Session.FindDirectTarget(key) is not null;
        if (Session.FindPublishTarget(name) is not { } exchange)
            return false;
        Session.Permissions.RequireKey(PermissionKind.Write, exchange, key);
        return true;
    }

    private async ValueTask CreateIfMissingAsync(LinkAddress address)
    {
        if (address.Kind != AddressKind.AutoCreatedQueue)
            return;
        await Session.WaitForTopologyAsync();
        if (!Exists(address))
            await new QueueOperations(Session).AutoCreateAsync(address.Name, isTentative: address.IsInferred);
    }

    private void ReleaseReservation()
    {
        Budget.Release(_reservedBytes);
        _reservedBytes = 0;
    }
}

/// <summary>The callbacks through which a <see cref="LinkPublisher"/> reports confirms to the wire protocol.</summary>
public interface IPublisherOwner : ILinkOwner
{
    /// <summary>
    /// Reports the outcome of the <c>count</c> oldest unconfirmed messages: stored with their queues' durability, or rejected with
    /// <c>refusal</c>.
    /// </summary>
    void OnConfirmed(int count, AmqpException? refusal);
}
