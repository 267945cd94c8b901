using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Protocols;

/// <summary>
/// One end of a link: a credit-based stream of messages to or from an address. It owns the temporary queues that were created for the
/// link. Used on the connection's strand; a rejected operation throws <see cref="AmqpException"/>.
/// </summary>
public abstract class LinkEndpoint
{
    private readonly ILinkOwner _owner;
    private readonly List<AmqpQueue> _temporary = [];

    private protected LinkEndpoint(QueueConnection connection, ILinkOwner owner)
    {
        (Session, _owner) = (connection.Session, owner);
        Session.Node.Metrics?.Links.Add(1);
    }

    /// <inheritdoc cref="ILinkOwner.IsClosing"/>
    public bool HasFailed => _owner.IsClosing;

    private protected ClientSession Session { get; }

    /// <summary>Creates a temporary queue or topic that is deleted with the link, and returns its name.</summary>
    public async Task<string> CreateTemporaryAsync(bool isTopic)
    {
        await Session.WaitForTurnAsync();
        var name = await DeclareTemporaryAsync(subscription: null);
        if (isTopic)
            await new ExchangeOperations(Session).CreateTemporaryTopicAsync(name);
        return name;
    }

    /// <summary>
    /// Determines the kind of an unspecified address: an existing queue, else a topic with an exact subscription, else a new queue.
    /// </summary>
    /// <param name="named">A consumer's subscription. If it is durable or shared, it is resumed, or created instead of a new queue.</param>
    public async ValueTask<LinkAddress> ResolveAsync(LinkAddress address, Subscription? named = null)
    {
        if (address.Kind != AddressKind.Unspecified)
            return address;
        await Session.WaitForTopologyAsync();
        var (topology, host, name) = (Session.Topology, Session.VirtualHost, address.Name);
        var subscribes = named is { IsPrivate: false };
        var isTopic =
            topology.FindQueue(host, name) is not null || Declarations.IsReserved(name)
                ? subscribes && topology.FindQueue(host, named!.QueueName)?.Subscription?.Topic == name
                : subscribes || topology.HasExactSubscription(host, name);
        return address with { Kind = isTopic ? AddressKind.Topic : AddressKind.AutoCreatedQueue };
    }

    /// <summary>Fails the link if its user has lost a permission that it requires.</summary>
    public void Reauthorize() => Guard(Authorize);

    /// <summary>
    /// Closes the endpoint, and waits until its work is stored and its temporary queues are deleted. Call it exactly once.
    /// </summary>
    /// <param name="isOrderly">Whether the client closed the link without an error, so that unsettled deliveries have not failed.</param>
    public async Task CloseAsync(bool isOrderly)
    {
        Session.Node.Metrics?.Links.Add(-1);
        await FinishAsync(isOrderly);
        foreach (var queue in _temporary)
        {
            if (!await Session.QueueFrontend.Remover.TryDeferAsync(queue))
                await Session.ChangeAsync(new TopologyRemoval { Id = queue.Id });
            Session.ExclusiveQueues.Remove(queue.Name);
        }
    }

    /// <inheritdoc cref="ILinkOwner.Touch"/>
    public void Touch() => _owner.Touch();

    /// <summary>
    /// Runs an action on the connection's strand. If the action throws <see cref="AmqpException"/>, the link fails. Thread-safe.
    /// </summary>
    public void Post(Action action) =>
        Session.Strand.Post(() =>
        {
            Touch();
            Guard(action);
        });

    private protected async Task<string> DeclareTemporaryAsync(Subscription? subscription)
    {
        var (name, _) = await new QueueOperations(Session).DeclareAsync(QueueRequest.Temporary with { Subscription = subscription });
        _temporary.Add(Session.Topology.FindQueue(Session.VirtualHost, name) ?? throw Session.NotFound("queue", name));
        return name;
    }

    private protected abstract void Authorize();

    private protected abstract Task FinishAsync(bool isOrderly);

    /// <summary>
    /// Returns the exchange and routing key of an address. A queue address maps to the default exchange, with the queue name as the key.
    /// </summary>
    private protected (string Exchange, string Key) RouteOf(LinkAddress address) =>
        address.Kind switch
        {
            AddressKind.Exchange => (address.Name, address.Key),
            AddressKind.Topic => Declarations.IsGenerated(address.Name) ? (address.Name, "") : (Subscription.Exchange, address.Name),
            AddressKind.AutoCreatedQueue
                when Declarations.IsGenerated(address.Name)
                    && Session.Topology.FindExchange(Session.VirtualHost, address.Name) is not null => (address.Name, ""),
            _ => ("", address.Name),
        };

    private protected void Guard(Action action)
    {
        try
        {
            action();
        }
        catch (AmqpException e)
        {
            _owner.Fail(e);
        }
    }
}

/// <summary>The callbacks that a wire protocol provides to a <see cref="LinkEndpoint"/>.</summary>
public interface ILinkOwner
{
    /// <summary>Whether the link is closing, and so must get no more deliveries.</summary>
    bool IsClosing { get; }

    /// <summary>Schedules a flush of the endpoint at the end of this turn.</summary>
    void Touch();

    /// <summary>Closes the link with an error, in a later turn.</summary>
    void Fail(AmqpException reason);
}

/// <summary>The queue, exchange or topic that a link or message addresses. Names and keys have at most 255 bytes.</summary>
/// <param name="Key">The routing key, for an exchange.</param>
public readonly record struct LinkAddress(AddressKind Kind, string Name, string Key = "")
{
    /// <summary>The key with which a consumer binds: this queue to amq.topic, or a temporary queue to this exchange.</summary>
    public string? BindingKey { get; init; }

    /// <summary>Whether the subject of each message is its routing key.</summary>
    public bool RoutesBySubject { get; init; }

    /// <summary>Whether the broker chose the kind, because a sender gave only a name.</summary>
    public bool IsInferred { get; init; }
}

/// <summary>The kinds of <see cref="LinkAddress"/>.</summary>
public enum AddressKind
{
    /// <summary>A queue that must exist.</summary>
    Queue,

    /// <summary>A queue that is created on first use.</summary>
    AutoCreatedQueue,
    Exchange,

    /// <summary>A routing key of amq.topic, or a temporary topic. It accepts messages even without subscribers.</summary>
    Topic,

    /// <summary>A name that may mean a queue or a topic; see <see cref="LinkEndpoint.ResolveAsync"/>.</summary>
    Unspecified,
}
