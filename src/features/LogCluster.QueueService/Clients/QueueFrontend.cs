using System.Collections.Concurrent;
using LogCluster.Core;
using LogCluster.Node.Links;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.QueueService.Transactions;

namespace LogCluster.QueueService.Clients;

/// <summary>The node services shared by all AMQP connections. Thread-safe.</summary>
internal sealed record QueueFrontend(AmqpContext Node, TopologyCache Topology, NodeLinks Links, WriterTable Writers)
{
    /// <summary>The local receivers of inter-node messages, by id: leader sessions and direct reply-to consumers.</summary>
    public Registry<ILinkReceiver> Addresses { get; } = new();

    public Registry<IOpenConnection> Connections { get; } = new();

    /// <summary>The client ids that connections of this node have claimed, each with its session id.</summary>
    public ConcurrentDictionary<(string VirtualHost, string ClientId), Uuid> ClientIds { get; } = new();

    /// <summary>Serializes the decisions of <see cref="SessionAdmission"/>.</summary>
    public Lock AdmissionLock { get; } = new();

    public Committer Committer { get; } = new(Topology, Links, Node);

    public QueueRemover Remover { get; } = new(Topology, Links, Node);

    public ExchangeMeters ExchangeMeters { get; } = new(Topology, Node);

    public IsolationMonitor Isolation { get; } = new(Node, Topology);

    /// <summary>Registers the handlers that route inter-node messages to the receivers in <see cref="Addresses"/>.</summary>
    public void RegisterHandlers()
    {
        Links.HandleInOrder<QueueReport>(OnReport);
        Links.HandleInOrder<DirectReply>(OnReply);
        Links.HandleInOrder<QueueRollCall>(OnRollCall);
    }

    private void OnReport(QueueReport report, Incoming message)
    {
        if (Addresses.Find(report.LeaderSession) is LeaderSession leaderSession)
        {
            leaderSession.OnMessage(message);
            return;
        }

        // A leader that has paused may have read a late frame from before this node's restart, and now serves its channel.
        Links.Announce(message.From);
        QueueLinkCodec.Release(report);
    }

    private void OnReply(DirectReply reply, Incoming call)
    {
        if (Addresses.Find(reply.Address) is ReplyConsumer consumer)
        {
            consumer.OnMessage(call);
            return;
        }

        QueueLinkCodec.Release(reply);
        Links.Respond(call, new QueueCounts());
    }

    private void OnRollCall(QueueRollCall request, Incoming call)
    {
        var leaderSessions = Addresses.All.OfType<LeaderSession>().Where(one => one.IsTo(request.Queue, request.Partition)).ToList();
        leaderSessions.ForEach(leaderSession => leaderSession.RetryNow());
        Links.Respond(call, new QueueRollCall { LeaderSessions = leaderSessions.ConvertAll(leaderSession => leaderSession.Id) });
    }
}

/// <summary>The thread-safe interface of an open connection.</summary>
internal interface IOpenConnection
{
    SessionAdmission Admission { get; }

    /// <summary>Whether backpressure has blocked the connection's publishers for some seconds.</summary>
    bool IsBlocked { get; }

    void PostClose(AmqpException reason);

    /// <summary>
    /// Closes the connection if it lost consumers or temporary queues when this node was fenced, so that the client recreates them.
    /// </summary>
    void PostFenced();

    /// <summary>Notifies the connection that ACLs or permissions have changed.</summary>
    void PostPermissionsChanged();

    /// <summary>Returns the connection's details, or null if it is closing.</summary>
    Task<SurveyResult.ConnectionFacts?> DescribeAsync();
}

/// <summary>A thread-safe map by id, whose enumeration order is deterministic for the simulator.</summary>
internal sealed class Registry<T>
    where T : class
{
    private readonly Dictionary<Uuid, T> _items = [];

    public List<T> All
    {
        get
        {
            lock (_items)
                return [.. _items.Values];
        }
    }

    public T? Find(Uuid id)
    {
        lock (_items)
            return _items.GetValueOrDefault(id);
    }

    public void Add(Uuid id, T item)
    {
        lock (_items)
            _items.Add(id, item);
    }

    public void Remove(Uuid id)
    {
        lock (_items)
            _items.Remove(id);
    }
}
