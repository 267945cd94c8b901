using LogCluster.Amqp.Runtime;
using LogCluster.Amqp.Topologies;
using LogCluster.Amqp.Wire;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Node.Authorization;
using LogCluster.Node.Logging;
using LogCluster.Protocol;

namespace LogCluster.Amqp.Sessions;

/// <summary>All that the channels of one connection share. Only its strand uses it, unless a member says otherwise.</summary>
internal sealed class Session
{
    private readonly MemoryCharge _objects;

    public Session(Gateway gateway, Connection connection, SessionTerms terms, IStrandOwner owner)
    {
        Gateway = gateway;
        Connection = connection;
        Terms = terms;
        Id = Node.NewId();
        Strand = new(Node.Loop, owner);
        Alarm = new(Node.Time, Strand.Wake);
        Output = new(connection);
        Waits = new(Node, Alarm);
        Rights = new(Node, connection.Caller);
        Inflow = new(Node, Strand.Wake, connection.Closing);
        _objects = new(Node.Budgets.AmqpObjects);
    }

    public Gateway Gateway { get; }

    public Connection Connection { get; }

    public SessionTerms Terms { get; }

    public Uuid Id { get; }

    public Strand Strand { get; }

    public Alarm Alarm { get; }

    public SessionOutput Output { get; }

    public SessionWaits Waits { get; }

    public SessionRights Rights { get; }

    public Inflow Inflow { get; }

    public AmqpContext Node => Gateway.Node;

    public TopologyCopy Topology => Gateway.Topology;

    public string VirtualHost => Terms.VirtualHost;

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

    /// <summary>Counts channels, consumers and attachments in the node's budget. Throws if there is no room for more.</summary>
    public void CountObjects(int change)
    {
        const int ObjectBytes = 1_500;
        if (change > 0 && _objects.Bytes + (change * ObjectBytes) > Node.Budgets.AmqpObjects.FreeBytes)
            throw new AmqpException(ReplyCode.ResourceError, "the node has no memory for more channels and consumers of this connection");
        _objects.Set(_objects.Bytes + (change * ObjectBytes));
    }

    /// <summary>Completes when the topology of this node has every change that a client may know of.</summary>
    public Task WaitForTopologyAsync() =>
        Topology.HasLease ? Task.CompletedTask : Waits.UntilAsync(() => Topology.HasLease, "the leader of __amqp_topology");

    /// <summary>Repeats a change of the topology until it has a result.</summary>
    public Task<ChangeResult> ChangeAsync(IMessage change) =>
        Waits.RetryAsync(() => Topology.TryChangeAsync(change), "the leader of __amqp_topology");

    /// <summary>The topic whose ACLs count for a queue or an exchange that does not exist yet.</summary>
    public Resource ResourceOf(string name, bool mustHash = false) =>
        Resource.Topic(ResourceNames.Of(VirtualHost, name, Node.Config.AmqpVirtualHosts, mustHash));

    /// <summary>Finds an exchange on which the client has this right. Without the right it does not learn whether there is one.</summary>
    public AmqpExchange? FindExchange(string name, AclOperation operation) =>
        Guard(Topology.FindExchange(VirtualHost, name), "exchange", name, operation);

    /// <summary>The same for a queue.</summary>
    public AmqpQueue? FindQueue(string name, AclOperation operation) =>
        Guard(Topology.FindQueue(VirtualHost, name), "queue", name, operation);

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
        if (!Rights.IsUnlimited && !Rights.Check(operation, found?.Guarded ?? ResourceOf(name)))
            throw Rights.Refusal(Destination.Describe(kind, name, VirtualHost), operation, found?.Guarded ?? ResourceOf(name));
        return found;
    }
}

/// <summary>The result of a handshake.</summary>
internal sealed record SessionTerms
{
    public const int ChannelsMaxOffered = 2_047;

    public string VirtualHost { get; init; } = "";

    /// <summary>The name that the property user-id must have.</summary>
    public string User { get; init; } = "";

    /// <summary>How the client describes itself.</summary>
    public FieldTable ClientProperties { get; init; }

    /// <summary>On the wall clock.</summary>
    public long ConnectedMs { get; init; }

    public int FrameBytesMax { get; init; } = AmqpFraming.FrameBytesMax;

    public int ChannelsMax { get; init; } = ChannelsMaxOffered;

    /// <summary>0 without heartbeats.</summary>
    public int HeartbeatMs { get; init; }

    /// <summary>The client understands basic.cancel from a server.</summary>
    public bool TakesCancels { get; init; }

    /// <summary>The client understands connection.blocked.</summary>
    public bool TakesBlocks { get; init; }
}
