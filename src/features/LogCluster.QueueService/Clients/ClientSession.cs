using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Node.Authorization;
using LogCluster.Node.Logging;
using LogCluster.Node.Quotas;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.Rules;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// A client as the service sees it, and all that the channels of its connection share. A protocol says who asks, and may add its own state.
/// Only its strand uses it, unless a member says otherwise.
/// </summary>
#pragma warning disable MA0053 // The protocols derive from it, each in its own project.
internal class ClientSession
#pragma warning restore MA0053
{
    private readonly MemoryCharge _objects;
    private readonly VirtualHostPermissions _hostRights;
    private RequestUsage? _usage;

    /// <param name="user">The name that the property user-id of its messages must have.</param>
    public ClientSession(QueueFrontend frontend, Connection connection, string virtualHost, string user, IStrandOwner owner)
    {
        QueueFrontend = frontend;
        Connection = connection;
        (VirtualHost, User) = (virtualHost, user);
        Id = Node.NewId();
        Strand = new(Node.Loop, owner);
        Alarm = new(Node.Time, Strand.Wake);
        Waits = new(Node, Alarm);
        Rights = new(Node, connection.Caller);
        _hostRights = new(frontend, connection.Caller);
        InboundLimiter = new(ShareOf(Node.Budgets.AmqpPublishes), Node, Strand.Wake, connection.Closing);
        OutboundLimiter = new(ShareOf(Node.Budgets.AmqpDeliveries), this);
        _objects = new(ShareOf(Node.Budgets.AmqpObjects));
    }

    public QueueFrontend QueueFrontend { get; }

    public Connection Connection { get; }

    public string VirtualHost { get; }

    public string User { get; }

    public Uuid Id { get; }

    public Strand Strand { get; }

    public Alarm Alarm { get; }

    public SessionWaits Waits { get; }

    public SessionPermissions Rights { get; }

    public InboundLimiter InboundLimiter { get; }

    public OutboundLimiter OutboundLimiter { get; }

    public AmqpContext Node => QueueFrontend.Node;

    public TopologyCache Topology => QueueFrontend.Topology;

    public Client Client => new(Connection.Caller, AmqpContext.ClientId, "AMQP", Connection);

    /// <summary>The names of the queues that it may have declared as exclusive.</summary>
    public HashSet<string> ExclusiveQueues { get; } = new(StringComparer.Ordinal);

    /// <summary>Until then its quota allows no more deliveries, on the monotonic clock.</summary>
    public long ThrottledUntilMs { get; set; } = long.MinValue;

    /// <summary>The connection is closing, so its consumers get no more messages.</summary>
    public bool IsEnding { get; set; }

    /// <summary>It closes because the node stops.</summary>
    public bool IsForced { get; set; }

    /// <summary>It has consumed, or declared a temporary queue. The cluster ends both when it fences this node.</summary>
    public bool DependsOnNode { get; set; }

    /// <summary>The part of a budget that its user may have. From any thread.</summary>
    public MemoryBudget ShareOf(MemoryBudget budget) => budget.ShareOf(Connection.Caller.Principal);

    /// <summary>Call it when a turn of the strand begins. The time of each turn counts in the client's quota.</summary>
    public void BeginTurn() => _usage = Node.Quotas.BeginWork(Client);

    public void EndTurn() => _usage?.ChargeTime();

    /// <summary>Call it after the last turn that has work.</summary>
    public void Stop()
    {
        Alarm.Stop();
        OutboundLimiter.Close();
    }

    /// <summary>Deletes the queues that it has exclusively, because its connection has ended.</summary>
    public async Task DeleteExclusiveQueuesAsync()
    {
        const int RetryPauseMs = 200;
        foreach (var name in ExclusiveQueues)
        {
            while (!Node.IsStopped && Topology.FindQueue(VirtualHost, name) is { } queue && queue.Record.Connection == Id)
            {
                if (await Topology.TryChangeAsync(new TopologyRemoval { Id = queue.Id }) is null)
                    await Node.PauseAsync(RetryPauseMs);
            }
        }
    }

    /// <summary>Counts channels, consumers and attachments in its user's share. Throws if there is no room for more.</summary>
    public void CountObjects(int change)
    {
        const int ObjectBytes = 1_500;
        if (change > 0 && _objects.Bytes + (change * ObjectBytes) > _objects.Budget.FreeBytes)
            throw new AmqpException(ReplyCode.ResourceError, "the node has no memory for more channels and consumers of this connection");
        _objects.Set(_objects.Bytes + (change * ObjectBytes));
    }

    /// <summary>Completes when the topology of this node has every change that a client may know of.</summary>
    public Task WaitForTopologyAsync() =>
        Topology.HasLease ? Task.CompletedTask : Waits.UntilAsync(() => Topology.HasLease, "the leader of __amqp_topology");

    /// <summary>Repeats a change of the topology until it has a result.</summary>
    public Task<ChangeResult> ChangeAsync(IMessage change) =>
        Waits.RetryAsync(() => Topology.TryChangeAsync(change), "the leader of __amqp_topology");

    /// <summary>For work that no name guards, such as a direct reply. Throws if the client has no right left in its virtual host.</summary>
    public void RequireVirtualHost() => _hostRights.Require(VirtualHost);

    /// <summary>The topic whose ACLs count for a queue or an exchange that does not exist yet.</summary>
    public Resource ResourceOf(string name, bool mustHash = false) =>
        Resource.Topic(ResourceNames.Of(VirtualHost, name, Node.Config.AmqpVirtualHosts, mustHash));

    /// <summary>Both names in ACLs of such a queue or exchange.</summary>
    public Protection ProtectionOf(string name) => new(ResourceOf(name), AmqpAclNames.Of(VirtualHost, name));

    /// <summary>Finds an exchange on which the client has this right. Without the right it does not learn whether there is one.</summary>
    public AmqpExchange? FindExchange(string name, AclOperation operation) =>
        Guard(Topology.FindExchange(VirtualHost, name), "exchange", name, operation);

    /// <summary>The same for a queue.</summary>
    public AmqpQueue? FindQueue(string name, AclOperation operation) =>
        Guard(Topology.FindQueue(VirtualHost, name), "queue", name, operation);

    /// <summary>
    /// Guards a passive declaration. As in RabbitMQ, any permission in the virtual host is enough for that. It lifts no denial, and shows
    /// no queue over a topic.
    /// </summary>
    public T? GuardPassive<T>(T? found, string kind, string name)
        where T : Destination =>
        !Rights.IsUnlimited
        && _hostRights.HasPermissionIn(VirtualHost)
        && Rights.AllowsWithPermission(AclOperation.Describe, found?.Protection ?? ProtectionOf(name))
            ? found
            : Guard(found, kind, name, AclOperation.Describe);

    /// <summary>Finds a queue to which the client may publish through the default exchange.</summary>
    public AmqpQueue? FindDirectTarget(string name)
    {
        var queue = Topology.FindQueue(VirtualHost, name);
        if (!Rights.IsUnlimited)
            Require(
                "queue",
                name,
                AclOperation.Write,
                queue?.DirectProtection ?? new(ResourceOf(name), Protection.OfDefaultExchange(VirtualHost))
            );
        return queue;
    }

    /// <summary>Finds a queue whose messages the client may take. Throws if there is none.</summary>
    public AmqpQueue Readable(string name)
    {
        var queue = FindQueue(name, AclOperation.Read) ?? throw NotFound("queue", name);
        Rights.RequireReading(queue);
        return Unlocked(queue);
    }

    public AmqpException NotFound(string kind, string name) =>
        new(ReplyCode.NotFound, $"no {Destination.Describe(kind, name, VirtualHost)}");

    /// <summary>Throws if another connection has the queue exclusively.</summary>
    public AmqpQueue Unlocked(AmqpQueue queue) =>
        queue.Record.Connection.IsZero || queue.Record.Connection == Id ? queue : throw Locked(queue);

    public static AmqpException Locked(AmqpQueue queue) =>
        new(ReplyCode.ResourceLocked, $"cannot obtain exclusive access to locked {queue}");

    public void Log(AmqpException reason) =>
        Node.Runtime.Logging.Of(LogArea.Network).LogAmqpClientFailed(Connection.Remote, Excerpt.OfBytes(reason.ReplyText, 500));

    private T? Guard<T>(T? found, string kind, string name, AclOperation operation)
        where T : Destination
    {
        if (!Rights.IsUnlimited)
            Require(kind, name, operation, found?.Protection ?? ProtectionOf(name));
        return found;
    }

    private void Require(string kind, string name, AclOperation operation, Protection target)
    {
        if (Rights.FindDenial(operation, target) is { } denial)
            throw Rights.Refusal(Destination.Describe(kind, name, VirtualHost), denial);
    }
}
