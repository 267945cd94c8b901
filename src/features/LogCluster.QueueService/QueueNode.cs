using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Coordination;
using LogCluster.Node.Links;
using LogCluster.Node.Logging;
using LogCluster.Node.Rpc;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.Protocol.Rpc;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Forwarding;
using LogCluster.QueueService.Leaders;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Messages;
using LogCluster.QueueService.Protocols;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Stores;
using LogCluster.QueueService.Topologies;
using LogCluster.QueueService.Transactions;

namespace LogCluster.QueueService;

/// <summary>
/// The queue service of a broker. It stays inactive until the cluster's first AMQP client triggers the creation of <c>__amqp_topology</c>.
/// It then runs on every broker, because brokers without an AMQP listener may also lead queues. Thread-safe.
/// </summary>
public sealed class QueueNode
{
    private const int MaintenanceIntervalMs = 1_000;
    private const int MaintenancePauseMsMax = 10_000;

    /// <summary>How long shutdown waits for client acknowledgements to be stored.</summary>
    private const int DrainMsMax = 3_000;

    private static readonly TimeSpan CallTimeout = TimeSpan.FromSeconds(10);
    private static readonly RetryPolicy DrainPolls = RetryPolicy.Every(10);

    private readonly AmqpContext _node;
    private readonly NodeLinks _links;
    private readonly TopologyLeader _topologyLeader;
    private readonly CoordinatorLeadership _leadership;
    private readonly LeaderTable _leaders;
    private readonly QueueFrontend _frontend;
    private readonly QueueCleaner _cleaner;
    private readonly CoordinatorBridge _transactions;

    /// <summary>The restored topics whose queues must not expire yet.</summary>
    private readonly HashSet<Uuid> _unreleased = [];
    private AclImage? _acls;
    private bool _watchesTransactions;
    private volatile bool _isRunning;
    private volatile bool _isDraining;

    /// <summary>Creates the queue service of a broker.</summary>
    /// <param name="router">The router for connections to other nodes.</param>
    public QueueNode(AmqpContext node, LeaderRouter router)
    {
        _node = node;
        var protocol = new LinkProtocol(RpcCalls.SendLinkFrame, new QueueLinkCodec(node.Budgets.Bodies), CallTimeout)
        {
            OnBreak = OnBreak,
            OnKafkaPeer = peer => node.LogOf(LogArea.Groups).LogAmqpPeerRunsKafka(peer),
            Handled = node.Metrics?.InternalRequests,
        };
        _links = new(protocol, node, router);
        var provisioner = new QueueProvisioner(node, _links, router);
        provisioner.RegisterHandlers();
        var topology = new TopologyCache(node, _links, OnQueueDeleted, OnOptionsChanged);
        _topologyLeader = new(node, provisioner);
        _topologyLeader.RegisterHandlers(_links);
        _leadership = new(_topologyLeader, _topologyLeader, node.Partitions, log => log, node.Time);
        _frontend = new(node, topology, _links, new(topology, _links, node));
        _frontend.RegisterHandlers();
        var delays = new DelaySurvey(topology, _links, node);
        _links.HandleInOrder<DelayInquiry>((inquiry, call) => _links.Respond(call, delays.Serve(inquiry)));
        _links.Handle<DelayBacklog, DelayBacklog?>(request => DelayBackpressure.ServeAsync(request, node));
        _leaders = new(
            topology,
            provisioner,
            new(node, topology, _frontend.Writers, delays, new DeadLetterQueueCreator(_frontend).Request, host =>
                DirectSession.CreateDelayQueueAsync(_frontend, host)
            ),
            _links,
            node
        );
        _leaders.RegisterHandlers();
        ClusterSurvey.RegisterHandlers(_frontend, _leaders);
        _transactions = new(topology, _links, node);
        _transactions.RegisterHandlers();
        _cleaner = new(topology, node);
        node.Services.Transactions.Coordinator.Queues.Register(_transactions);
        node.Services.Authorizer.QueueStorage.Register(new QueueStorageGuard(_frontend));
    }

    internal AmqpContext Context => _node;

    /// <summary>The frontend, for reading statistics. Clients use <see cref="OpenFrontendAsync"/>.</summary>
    internal QueueFrontend Frontend => _frontend;

    /// <inheritdoc cref="IQueueDeclarations.Version"/>
    public long DeclarationsVersion => _frontend.Topology.Version;

    /// <inheritdoc cref="TopologyCache.Outage"/>
    public string? Outage => _frontend.Topology.Outage;

    /// <summary>
    /// Returns a queue's declaration, or null while this node does not know the topology. A deleted queue gets default settings.
    /// </summary>
    public QueueDeclaration? DeclarationOf(string queueId)
    {
        var hasLease = _frontend.Topology.HasLease;
        var declaration = Uuid.TryParse(queueId, out var id) ? _frontend.Topology.DeclarationOf(id) : null;
        return declaration ?? (hasLease ? new(MessageFormat.Published) : null);
    }

    /// <summary>Applies a metadata image, after the partitions have applied it. Calls must not overlap.</summary>
    /// <param name="touched">The topics that have changed since the last call.</param>
    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        _leadership.Apply(image, touched);
        _links.FollowMetadata();
        FollowReleases(image, touched);
        if (!ReferenceEquals(_acls, image.Acls))
            _frontend.Connections.All.ForEach(open => open.PostPermissionsChanged());
        _acls = image.Acls;
        if (image.Standby.Role != StandbyRole.None && _frontend.Connections.All is [_, ..] connections && image.HasForeignQueues())
            connections.ForEach(open => open.PostClose(ClientLogin.NotPrimary()));
        if (!_node.Cluster.IsLive(_node.Self))
        {
            _frontend.Topology.OnFenced();
            _frontend.Connections.All.ForEach(open => open.PostFenced());
        }

        if (
            !_watchesTransactions
            && image.FindTopic(SystemTopic.Transactions.Name) is not null
            && image.FindTopic(SystemTopic.AmqpTopology.Name) is not null
        )
        {
            _watchesTransactions = true;
            _node.Spawn(() => _node.Runtime.Loops.RunAsync("AMQP transactions", () => RepeatAsync(_transactions.AbortAbandonedAsync)));
        }

        if (_isRunning || image.FindTopic(SystemTopic.AmqpTopology.Name) is null)
            return;
        _isRunning = true;
        _node.Spawn(() => _node.Runtime.Loops.RunAsync("AMQP topology", _frontend.Topology.RunAsync));
        _node.Spawn(() => _node.Runtime.Loops.RunAsync("AMQP leaders", () => RepeatAsync(StartLeadersAsync)));
        _node.Spawn(() => _node.Runtime.Loops.RunAsync("AMQP clean-up", () => RepeatAsync(TidyAsync)));
        _node.Spawn(() => _node.Runtime.Loops.RunAsync("AMQP clock", () => _leaders.WatchAsync(_frontend.ExchangeMeters.Sample)));
        _node.Spawn(() => _node.Runtime.Loops.RunAsync("AMQP isolation", () => _frontend.Isolation.RunAsync(_frontend.Connections)));
        _cleaner.Start();
    }

    /// <summary>Returns a listener protocol that serves each client with the first protocol that accepts its header.</summary>
    public ISessionProtocol Serve(params IQueueProtocol[] protocols) =>
        new ProtocolSelector(protocols, connection => new(connection, _node, OpenFrontendAsync));

    /// <inheritdoc cref="QueuePeek"/>
    public Task<RpcResult<PeekQueueResponse>> PeekAsync(PeekQueueRequest request, RpcContext context) =>
        new QueuePeek(_frontend, _leaders, context).ServeAsync(request);

    /// <summary>Re-evaluates topology leadership when a log becomes available after a failed creation.</summary>
    public void OnLogRecovered() => _leadership.Refresh();

    /// <summary>Processes a link frame from another node. Returns false if that node must begin a new stream.</summary>
    public bool Receive(ReadOnlyMemory<byte> frame) => _links.Receive(frame);

    /// <summary>
    /// Disconnects clients for shutdown, waits briefly for their channels to close, and makes the queues store their progress.
    /// </summary>
    public async Task DrainAsync()
    {
        _isDraining = true;
        _frontend.Connections.All.ForEach(open => open.PostClose(new(ReplyCode.ConnectionForced, "the node is stopping")));
        await _node.PollAsync(DrainPolls, _node.MonotonicMs + DrainMsMax, () => _frontend.Connections.All.Count == 0);
        await _leaders.DrainAsync();
    }

    /// <summary>Delivers the dead letters that wait in temporary queues. Call it before the shippers are drained.</summary>
    public Task PrepareDrainAsync()
    {
        _frontend.Writers.Rooms.IsStopping = true;
        return _frontend.Remover.FlushTemporaryAsync();
    }

    /// <summary>Stops the queue leaders, the links and the topology leader, after the module has stopped.</summary>
    public Task StopAsync()
    {
        Invariant.Check(_node.IsStopped);
        _leaders.All.ForEach(leader => leader.Stop());
        _links.Stop();
        return _topologyLeader.StopAsync();
    }

    /// <summary>Waits until the queue service has stopped modifying logs. Call after <see cref="StopAsync"/>.</summary>
    public Task WaitUntilStoppedAsync() => _cleaner.WaitUntilStoppedAsync();

    private void OnBreak(NodeId peer, bool isGone)
    {
        _leaders.All.ForEach(leader => leader.OnBreak(peer, isGone));
        _frontend.Addresses.All.ForEach(address => address.OnBreak(peer, isGone));
    }

    private void FollowReleases(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        foreach (var id in touched)
        {
            if (image.FindTopic(id) is { } topic && image.RestoreSourceOf(topic.Name) is not null)
                _unreleased.Add(id);
            else if (_unreleased.Remove(id))
                OnOptionsChanged();
        }
    }

    private void OnOptionsChanged() => _leaders.All.ForEach(leader => leader.OnOptionsChanged());

    private void OnQueueDeleted(Uuid id)
    {
        _leaders.Stop(id);
        _frontend.Writers.Forget(id);
    }

    /// <summary>Returns the entry point for a protocol's clients, or null if the node cannot serve them now.</summary>
    internal async Task<QueueFrontend?> OpenFrontendAsync() =>
        await _node.TopologyTopic.FindOrCreateAsync() is null || _isDraining ? null : _frontend;

    /// <summary>
    /// Runs a maintenance pass after each relevant change, until it returns true. Changes are frequent, so it pauses between passes for one
    /// millisecond per topic, unless the brokers have changed.
    /// </summary>
    private async Task RepeatAsync(Func<Task<bool>> work)
    {
        var restEndMs = long.MinValue;
        for ((object, object Brokers, object, long, long)? done = null; !_node.IsStopped; await _node.PauseAsync(MaintenanceIntervalMs))
        {
            (object, object Brokers, object, long, long) inputs = (
                _node.Image.Topics,
                _node.Image.Brokers,
                _node.Image.Standby,
                _frontend.Topology.AppliedOffset,
                _leaders.EndedCount
            );
            if (inputs == done || (inputs.Brokers == done?.Brokers && _node.MonotonicMs < restEndMs))
                continue;
            done = await work() ? inputs : null;
            restEndMs = _node.MonotonicMs + Math.Min(_node.Image.Topics.Count, MaintenancePauseMsMax);
        }
    }

    private Task<bool> StartLeadersAsync()
    {
        _leaders.StartAll();
        return Task.FromResult(true);
    }

    /// <summary>
    /// Deletes orphaned exclusive queues, whose declaration can take effect after the connection has closed, and cleans up the topology.
    /// </summary>
    private async Task<bool> TidyAsync()
    {
        var orphans = _frontend.Topology.Queues.FindAll(queue =>
            queue.Record.Node == _node.Self.Value
            && !queue.Record.Connection.IsZero
            && _frontend.Connections.Find(queue.Record.Connection) is null
            && !_frontend.Remover.IsDeferred(queue)
        );
        await orphans.Select(RemoveAsync).InOrderAsync();
        var isDone = await _frontend.Remover.RemoveAbandonedAsync();
        return await _topologyLeader.TidyAsync() && isDone && orphans.Count == 0;

        async Task<ChangeResult?> RemoveAsync(AmqpQueue queue) =>
            await _frontend.Remover.TryDeferAsync(queue)
                ? null
                : await _frontend.Topology.TryChangeAsync(new TopologyRemoval { Id = queue.Id });
    }
}
