using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Node.Authorization;
using LogCluster.Node.Logging;
using LogCluster.Node.Quotas;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// The per-connection state that all channels of a client share. Used only on its strand, unless a member says otherwise.
/// </summary>
internal sealed class ClientSession
{
    /// <summary>The estimated memory of a channel, a link or a consumer.</summary>
    public const int ObjectBytes = 1_500;

    private readonly MemoryCharge _objects;
    private readonly VirtualHostPermissions _hostPermissions;
    private RequestUsage? _usage;

    /// <summary>Creates the session of a connection in a virtual host.</summary>
    /// <param name="user">The required value of the user-id property in published messages.</param>
    public ClientSession(QueueFrontend frontend, Connection connection, string virtualHost, string user, IStrandOwner owner)
    {
        QueueFrontend = frontend;
        Connection = connection;
        (VirtualHost, User) = (virtualHost, user);
        Id = Node.NewId();
        Strand = new(Node.Loop, owner);
        Alarm = new(Node.Time, Strand.Wake);
        Waits = new(Node, Alarm);
        Permissions = new(frontend, connection.Caller);
        _hostPermissions = new(frontend, connection.Caller);
        Admission = new(frontend, user, virtualHost);
        InboundLimiter = new(ShareOf(Node.Budgets.AmqpPublishes), Node, Strand.Wake, connection.Closing)
        {
            TransferBudget = ShareOf(Node.Budgets.AmqpTransfers),
        };
        OutboundLimiter = new(ShareOf(Node.Budgets.AmqpDeliveries), this);
        _objects = new(ShareOf(Node.Budgets.AmqpObjects));
    }

    public QueueFrontend QueueFrontend { get; }

    public Connection Connection { get; }

    public string VirtualHost { get; }

    public string User { get; }

    /// <summary>The client id supplied when connecting; empty for AMQP 0-9-1.</summary>
    public string ClientId { get; init; } = "";

    public Uuid Id { get; }

    public Strand Strand { get; }

    public Alarm Alarm { get; }

    public SessionWaits Waits { get; }

    public SessionPermissions Permissions { get; }

    public InboundLimiter InboundLimiter { get; }

    public OutboundLimiter OutboundLimiter { get; }

    public SessionOutput Output => field ??= new(this);

    public CreationLimiter Creations => field ??= new(this);

    public AmqpContext Node => QueueFrontend.Node;

    public TopologyCache Topology => QueueFrontend.Topology;

    public Client Client => new(Connection.Caller, AmqpContext.ClientId, "AMQP", Connection);

    /// <summary>The publishers of all open channels.</summary>
    public List<ChannelPublisher> Publishers { get; } = [];

    public SessionAdmission Admission { get; }

    /// <summary>The names of the exclusive queues that this session may have declared.</summary>
    public HashSet<string> ExclusiveQueues { get; } = new(StringComparer.Ordinal);

    /// <summary>The monotonic time until which the client's quota blocks deliveries.</summary>
    public long ThrottledUntilMs { get; set; } = long.MinValue;

    /// <summary>Whether the connection is closing, so its consumers get no more messages.</summary>
    public bool IsEnding { get; set; }

    /// <summary>Whether the connection is closing because the node is shutting down.</summary>
    public bool IsForced { get; set; }

    /// <summary>Whether the socket closed before either side had begun to close the connection.</summary>
    public bool IsLost { get; set; }

    /// <summary>
    /// Whether the client has consumed or declared a temporary queue. Consumers and such queues are lost when this node is fenced.
    /// </summary>
    public bool DependsOnNode { get; set; }

    /// <summary>Returns the user's share of a memory budget. Thread-safe.</summary>
    public MemoryBudget ShareOf(MemoryBudget budget) => budget.ShareOf(Connection.Caller.Principal);

    /// <summary>Starts timing a strand turn, which is charged to the client's quota.</summary>
    public void BeginTurn() => _usage = Node.Services.Quotas.BeginWork(Client);

    public void EndTurn() => _usage?.ChargeTime();

    /// <summary>Stops the session's timer and releases its delivery memory. Call it after the last turn that has work.</summary>
    public void Stop()
    {
        Alarm.Stop();
        OutboundLimiter.Close();
    }

    /// <summary>
    /// Forwards a queue's blocked messages before a deletion, using <see cref="QueueRemover.RequireFlushedAsync"/>. Skipped when an
    /// administrator deletes the virtual host.
    /// </summary>
    public Task FlushBeforeDeletionAsync(AmqpQueue queue, Destination deleted) =>
        Permissions.HasEveryPermission ? Task.CompletedTask : QueueFrontend.Remover.RequireFlushedAsync(queue, deleted);

    /// <summary>Deletes the session's exclusive queues after its connection has closed.</summary>
    public async Task DeleteExclusiveQueuesAsync()
    {
        const int RetryPauseMs = 200;
        foreach (var name in ExclusiveQueues)
        {
            while (!Node.IsStopped && Topology.FindQueue(VirtualHost, name) is { } queue && queue.Record.Connection == Id)
            {
                if (await QueueFrontend.Remover.TryDeferAsync(queue))
                    break;
                if (await Topology.TryChangeAsync(new TopologyRemoval { Id = queue.Id }) is null)
                    await Node.PauseAsync(RetryPauseMs);
            }
        }
    }

    /// <summary>
    /// Charges channels, consumers and leader sessions to the user's memory share. Throws <see cref="AmqpException"/> if the share is
    /// exhausted.
    /// </summary>
    public void CountObjects(int change)
    {
        if (change > 0 && _objects.Bytes + (change * ObjectBytes) > _objects.Budget.FreeBytes)
            throw new AmqpException(
                ReplyCode.ResourceError,
                "the node has no memory for more channels, links and consumers of this connection"
            );
        _objects.Set(_objects.Bytes + (change * ObjectBytes));
    }

    /// <summary>Waits until the client's quota allows another request, and the topology is current.</summary>
    public async Task WaitForTurnAsync()
    {
        await Waits.UntilClientMayAsync(() => !Connection.Mute.IsOn);
        await WaitForTopologyAsync();
    }

    /// <summary>Waits until this node's topology cache includes every change that a client could have observed.</summary>
    public Task WaitForTopologyAsync() =>
        Topology.HasLease ? Task.CompletedTask : Waits.UntilAsync(() => Topology.HasLease, "the leader of __amqp_topology");

    /// <summary>Returns each channel's latest publish to a queue, if it is still in flight.</summary>
    public List<Publication> PublishesTo(AmqpQueue queue) =>
        [.. Publishers.Select(publisher => publisher.LastInFlightTo(queue)).OfType<Publication>()];

    /// <summary>
    /// Waits until publishes of this connection have reached their queues. The wait is bounded, because
    /// a get or purge may be what frees the disk for a blocked publish.
    /// </summary>
    public Task WaitForPublishesAsync(List<Publication> pending)
    {
        const int TimeoutMs = 3_000;

        var endMs = Node.MonotonicMs + TimeoutMs;
        return Waits.UntilAsync(() => pending.TrueForAll(publication => publication.IsDone) || Node.MonotonicMs >= endMs, "a publish");
    }

    /// <summary>Submits a topology change, and retries until it gets a result or times out.</summary>
    public Task<ChangeResult> ChangeAsync(IMessage change) =>
        Waits.RetryAsync(() => Topology.TryChangeAsync(change), "the leader of __amqp_topology");

    /// <summary>
    /// Throws unless the client still has a permission in its virtual host. Guards operations without a resource, such as direct replies.
    /// </summary>
    public void RequireVirtualHost() => _hostPermissions.Require(VirtualHost);

    /// <summary>Returns the topic whose ACLs apply to a queue or exchange that does not exist yet.</summary>
    public Resource ResourceOf(string name, bool mustHash = false) =>
        Resource.Topic(ResourceNames.Of(VirtualHost, name, Node.Config.AmqpVirtualHosts, mustHash));

    /// <summary>Returns the Kafka resource and RabbitMQ name used to authorize a queue or exchange that does not exist yet.</summary>
    public Protection ProtectionOf(string name) => new(ResourceOf(name), new(VirtualHost, name));

    /// <summary>
    /// Authorizes an operation on an exchange and returns the exchange, or null. A denial does not reveal whether it exists.
    /// </summary>
    public AmqpExchange? FindExchange(string name, AclOperation operation) =>
        Guard(Topology.FindExchange(VirtualHost, name), "exchange", name, operation);

    /// <summary>Authorizes an operation on a queue and returns the queue, or null. A denial does not reveal whether it exists.</summary>
    public AmqpQueue? FindQueue(string name, AclOperation operation) =>
        Guard(Topology.FindQueue(VirtualHost, name), "queue", name, operation);

    /// <summary>
    /// Authorizes a passive declaration. As in RabbitMQ, any permission in the virtual host suffices, but it neither overrides a deny ACL
    /// nor reveals a queue over an existing topic.
    /// </summary>
    public T? GuardPassive<T>(T? found, string kind, string name)
        where T : Destination =>
        !Permissions.IsUnlimited
        && _hostPermissions.HasPermissionIn(VirtualHost)
        && Permissions.AllowsWithPermission(AclOperation.Describe, found?.Protection ?? ProtectionOf(name))
            ? found
            : Guard(found, kind, name, AclOperation.Describe);

    /// <summary>Finds an exchange to which the client may publish.</summary>
    public AmqpExchange? FindPublishTarget(string name) =>
        FindExchange(name, AclOperation.Write) switch
        {
            { Record.IsInternal: true } closed => throw new AmqpException(ReplyCode.AccessRefused, $"cannot publish to internal {closed}"),
            var exchange => exchange,
        };

    /// <summary>Finds a queue to which the client may publish through the default exchange.</summary>
    public AmqpQueue? FindDirectTarget(string name)
    {
        var queue = Topology.FindQueue(VirtualHost, name);
        if (!Permissions.IsUnlimited)
            Require(
                "queue",
                name,
                AclOperation.Write,
                queue?.DirectProtection ?? new(ResourceOf(name), AmqpName.OfExchange(VirtualHost, ""))
            );
        return queue;
    }

    /// <summary>
    /// Returns a queue that the client may consume from. Throws <see cref="AmqpException"/> if it is missing, locked or not permitted.
    /// </summary>
    public AmqpQueue Readable(string name)
    {
        var queue = FindQueue(name, AclOperation.Read) ?? throw NotFound("queue", name);
        Permissions.RequireReading(queue);
        return Unlocked(queue);
    }

    /// <summary>Returns the queue that implements <see cref="DeliveryDelays"/> in this virtual host; null before its first use.</summary>
    public AmqpQueue? FindDelayQueue() =>
        Topology.FindExchange(VirtualHost, DeliveryDelays.Exchange) is { } exchange ? Topology.DelayQueueOf(exchange) : null;

    public AmqpException NotFound(string kind, string name) =>
        new(ReplyCode.NotFound, $"no {Destination.Describe(kind, name, VirtualHost)}");

    /// <summary>Returns the queue, or throws if it is exclusive to another connection.</summary>
    public AmqpQueue Unlocked(AmqpQueue queue) =>
        queue.Record.Connection.IsZero || queue.Record.Connection == Id ? queue : throw Locked(queue);

    public static AmqpException Locked(AmqpQueue queue) =>
        new(ReplyCode.ResourceLocked, $"cannot obtain exclusive access to locked {queue}");

    public void Log(AmqpException reason) =>
        Node.LogOf(LogArea.Network).LogAmqpClientFailed(Connection.Remote, Excerpt.OfBytes(reason.ReplyText, 500));

    private T? Guard<T>(T? found, string kind, string name, AclOperation operation)
        where T : Destination
    {
        if (!Permissions.IsUnlimited)
            Require(kind, name, operation, found?.Protection ?? ProtectionOf(name));
        return found;
    }

    private void Require(string kind, string name, AclOperation operation, Protection target)
    {
        if (Permissions.FindDenial(operation, target) is { } denial)
            throw Permissions.Refusal(Destination.Describe(kind, name, VirtualHost), denial);
    }
}
