using LogCluster.Broker.Metrics;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Groups;
using LogCluster.Node.Logging;
using LogCluster.Node.Modules;
using LogCluster.Node.Records;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Broker;

/// <summary>
/// The last startup stage of a broker: registers with the controller, and opens the client and inter-broker listeners. It is started and
/// stopped once.
/// </summary>
internal sealed class BrokerService : IDisposable
{
    /// <summary>How long a controlled shutdown waits for other brokers to take over leadership.</summary>
    private static readonly TimeSpan ControlledShutdownMax = TimeSpan.FromSeconds(30);

    /// <summary>How long a shutdown waits for kafkajs producers to close their connections, which usually takes one round trip.</summary>
    private static readonly TimeSpan DrainMax = TimeSpan.FromSeconds(2);

    private readonly NodeRuntime _runtime;
    private readonly NodeId _self;
    private readonly NodeConfig _config;
    private readonly NodeServices _services;
    private readonly NodeReplicas _replicas;
    private readonly MetadataQuorum _quorum;
    private readonly BrokerLifecycle _lifecycle;
    private readonly IsolationCheck _isolation;
    private readonly ClockMonitor _clock;
    private readonly AppendTimeTransfers _appendTimes;
    private readonly ConnectionServer _server;
    private readonly LeaderRouter _lagRouter;
    private readonly LeaderRouter _forwardingRouter;
    private readonly GroupSampler _sampler;
    private readonly BrokerMetrics? _metrics;
    private readonly AsyncLock _limitsTurn = new();

    public BrokerService(
        NodeRuntime runtime,
        BrokerIdentity identity,
        DuplicateNodeGuard duplicates,
        NodeConfig config,
        NodeReplicas replicas,
        MetadataQuorum quorum,
        NodeServices services,
        KafkaApis apis,
        BrokerMetrics? metrics
    )
    {
        _metrics = metrics;
        _runtime = runtime;
        _self = identity.Self;
        _config = config;
        _replicas = replicas;
        _quorum = quorum;
        _services = services;
        var client = quorum.OpenClient("lifecycle", identity.HeartbeatInterval, identity.HeartbeatInterval, waitsUntilApplied: true);
        _lifecycle = new BrokerLifecycle(
            identity,
            replicas.Partitions.Directories,
            client,
            services.Gate,
            duplicates,
            services.Metadata,
            quorum.Applied,
            quorum.Raft,
            runtime.Time,
            runtime.Logging.Of(LogArea.Node)
        );
        _isolation = new(_self, services.Gate, config.BrokerSessionTimeout, replicas.Replication, runtime);
        _clock = new(_self, quorum, replicas.Replication, new(runtime.Disk, replicas.Partitions.Directories.Metadata.Path), runtime);
        _clock.Load(replicas.Partitions.Directories.Logs);
        runtime.Clock.IsAlone = _clock.IsAlone;
        _appendTimes = new(_self, replicas.Partitions, replicas.Replication, runtime);
        services.BrokerCalls.Add(RpcCalls.DescribeAppendTimes, _appendTimes.Describe);
        var stranded = new StrandedClients(identity.Self, runtime.Time, runtime.Logging.Of(LogArea.Network));
        // Older releases accept this prefix as a node's client id.
        _forwardingRouter = new(_self, "broker", ProduceForwarder.RequestTimeout, replicas.Replication, runtime);
        var forwarder = new ProduceForwarder(_self, services.Records, replicas.Replication, _forwardingRouter);
        var table = new ApiTable(apis.ForBroker(forwarder), services.Authorizer, metrics?.Requests)
        {
            EntriesMax = runtime.Budgets.RequestEntriesMax,
            WaitingBudget = runtime.Budgets.Waiting,
            Stranded = stranded,
            Rpc = RpcHandlers.ForBroker(replicas, services, new(quorum, runtime), stranded, _clock),
        };
        _server = services.Listeners.Open(apis.WithGateway(table, _metrics?.Gateway), runtime.Budgets.ClientLimits(config));
        _lagRouter = new LeaderRouter(identity.Self, "group-lag", EndOffsets.Timeout, replicas.Replication, runtime);
        var ends = new EndOffsets(replicas.Partitions, _lagRouter, services.Metadata);
        _sampler = new(
            replicas.Groups.Coordinator,
            services.ShareProgress.Required,
            services.Metadata,
            replicas.Live,
            ends,
            runtime.Time,
            runtime.Logging.Of(LogArea.Groups)
        );
        Groups = new GroupReports(replicas.Groups.Coordinator, _sampler, replicas.Groups.Monitor);
    }

    public GroupReports Groups { get; }

    /// <summary>True if the controller has fenced this broker, according to the local metadata. Thread-safe.</summary>
    private bool IsFenced => _services.Metadata.Current.Brokers.GetValueOrDefault(_self) is { IsFenced: true };

    /// <summary>
    /// A sentence that explains why this broker is out of service, such as fencing; null if it is in service. Thread-safe.
    /// </summary>
    public string? ReasonOutOfService => IsFenced ? IsolationCheck.FencedReason : _isolation.Reason;

    /// <summary>A sentence fragment that describes the current startup step, for readiness messages. Thread-safe.</summary>
    public string MissingForStart =>
        _lifecycle.BrokerEpoch < 0
            ? _quorum.Raft.Leader == NodeId.None
                ? "it is waiting for the controllers to elect a leader"
                : $"it is waiting for controller {_quorum.Raft.Leader} to register this broker"
            : !_services.Metadata.Registered.IsCompleted
                ? "it is waiting for the metadata log"
                : IsFenced
                    ? "it is waiting for the controller to unfence this broker"
                    : "it is preparing its listeners";

    /// <summary>The Kafka listeners and their bound addresses; empty until this broker is registered.</summary>
    public IReadOnlyList<(string Name, PeerAddress Address)> Addresses { get; private set; } = [];

    /// <inheritdoc cref="ConnectionServer.HasRoom"/>
    public bool AcceptsConnections => _server.HasRoom;

    /// <summary>
    /// Registers the broker, opens its listeners, and waits until it is unfenced. Throws the exceptions of
    /// <see cref="BrokerLifecycle.RegisterAsync"/>.
    /// </summary>
    public async Task StartAsync(NodeSettings settings, ProcessLimits limits, Action<Exception> fail, CancellationToken stop)
    {
        await _lifecycle.RegisterAsync(_config.InitialBrokerRegistrationTimeout, stop);
        _replicas.Parts.CheckMetadata();
        _replicas.SetStraysAside();
        _ = _runtime.Loops.RunAsync("clock monitor", _clock.RunAsync);
        _replicas.Partitions.Opened = _appendTimes.Request;
        _replicas.Partitions.MovedAway = _appendTimes.Retain;
        foreach (var partition in _replicas.Partitions.All)
            _appendTimes.Request(partition);
        _ = _runtime.Loops.RunAsync("append times", _appendTimes.RunAsync);
        _server.Limits = _server.Limits with
        {
            ReservedMax = limits.ConnectionsShare,
            Balancers = settings.Gateway.Balancers,
            NodesListener = settings.Listeners.Count > 1 ? settings.InterBrokerListener : null,
        };
        _replicas.Live.Changed += current => _ = SetConnectionsMaxAsync(current, limits);
        await SetConnectionsMaxAsync(_replicas.Live.Current, limits).WaitAsync(stop);
        // A heartbeat says which log directories are cordoned.
        _replicas.Live.Changed += _ => _lifecycle.SendSoon();
        _metrics?.ObserveThrottling(
            () => _replicas.Replication.Quotas.Leader.IsExceeded,
            () => _replicas.Replication.Quotas.Follower.IsExceeded
        );
        _metrics?.Observe(Groups, _config.MetricsGroupsMax);
        _metrics?.Observe(_replicas.Transactions.Coordinator);
        _metrics?.Observe(_clock);
        _metrics?.Observe(_replicas.Partitions, _server, _runtime.Budgets);
        // Before the listeners open: the first fetch of a follower may change an ISR.
        var timeout = _config.ControllerSocketTimeout;
        _replicas.Start(_quorum.OpenClient("replication", timeout, timeout, waitsUntilApplied: false));
        // A standalone node cannot outlive its controller.
        if (!settings.Quorum.IsAlone)
            _ = _runtime.Loops.RunAsync("producer ids", _replicas.Transactions.ProducerIds.PrefetchAsync);
        Addresses = [.. settings.Listeners.Select(listener => (listener.Name, _server.Listen(listener.Name, listener.Address)))];
        await _lifecycle.StartAsync(_runtime.Loops, fail).WaitAsync(stop);
        _ = _runtime.Loops.RunAsync("group statuses", () => _replicas.Groups.Monitor.RunAsync(_sampler));
        if (!settings.Quorum.IsAlone)
            _ = _runtime.Loops.RunAsync("isolation check", _isolation.RunAsync);
        await _replicas.Parts.OnUnfencedAsync(stop);
    }

    /// <summary>Sends the next heartbeat immediately, to report a state change to the controller. Thread-safe.</summary>
    public void NotifyController() => _lifecycle.SendSoon();

    /// <summary>
    /// Requests fencing while a disk is stalled, unless no other broker could take over. Also suspends the client listeners, because the
    /// local metadata may still name this broker as leader. Never blocks on disk I/O.
    /// </summary>
    public void GiveWay(bool isStalled)
    {
        var givesWay =
            isStalled
            && (_lifecycle.WantsFence || _services.Metadata.Current.Brokers.Values.Any(other => other.Id != _self && other.IsActive));
        if (givesWay == _lifecycle.WantsFence)
            return;
        _lifecycle.WantsFence = givesWay;
        _services.Listeners.Suspend(givesWay ? "a disk of this node does not respond" : null);
    }

    /// <summary>
    /// Performs a controlled shutdown: transfers partition leadership while still serving clients. A cluster's only broker retains its
    /// partitions.
    /// </summary>
    public async Task LeaveAsync()
    {
        await _replicas.Parts.DrainAsync();
        if (_services.Metadata.Current.Brokers.Count <= 1)
            return;
        var hasController = _quorum.Raft.View().HasLeaderContact;
        _runtime
            .Logging.Of(LogArea.Node)
            .LogStopAwaited(
                _self,
                hasController
                    ? "until other brokers have taken over the partitions that it leads"
                    : "for an active controller that could let other brokers take over",
                new Duration(hasController ? ControlledShutdownMax : BrokerLifecycle.SilenceMax)
            );
        await _replicas.Replication.PrepareHandoverAsync(_replicas.Partitions.All);
        await _lifecycle.LeaveAsync(ControlledShutdownMax);
        if (_runtime.Failpoints.DrainsProducers)
            await DrainProducersAsync();
    }

    /// <summary>Forwards the last requests of kafkajs producers, which may not retry them; see <see cref="ProduceForwarder"/>.</summary>
    /// <remarks>A client that does not close its connection delays the shutdown only briefly.</remarks>
    private Task<bool> DrainProducersAsync() =>
        _server.DrainAsync(connection => connection.ProtocolState is ForwardingLane).CompletesWithinAsync(DrainMax, _runtime.Time);

    /// <summary>
    /// Closes the connections immediately, and waits for running requests to finish. Returns this broker's last registered epoch; -1 if it
    /// never registered.
    /// </summary>
    public async Task<long> StopAsync()
    {
        var disconnected = _server.StopAsync();
        Dispose();
        // Its clients are gone, so a request that waits for a controller needs no response.
        _services.Controller.Dispose();
        await disconnected;
        return _lifecycle.EpochForShutdownMarker;
    }

    /// <summary>Stops the heartbeats and the background monitors.</summary>
    public void Dispose()
    {
        _lifecycle.Dispose();
        _isolation.Dispose();
        _clock.Dispose();
        _appendTimes.Dispose();
        _services.DeletionSurvey.Dispose();
        _replicas.Transactions.ProducerIds.StopPrefetching();
        _replicas.Groups.Monitor.Stop();
        _lagRouter.Dispose();
        _forwardingRouter.Dispose();
    }

    /// <summary>
    /// Applies the connection limits. It is asynchronous because overrides may contain host names, and the metadata loader must not wait
    /// for DNS.
    /// </summary>
    private async Task SetConnectionsMaxAsync(NodeConfig current, ProcessLimits limits)
    {
        using var turn = await _limitsTurn.AcquireAsync();
        var byAddress = new Dictionary<string, int>(StringComparer.Ordinal);
        foreach (var (host, count) in ConnectionOverrides.TryParse(current.MaxConnectionsPerIpOverrides ?? "") ?? [])
        {
            foreach (var address in await _runtime.Network.AddressesOfAsync(host, CancellationToken.None))
                byAddress[address] = count;
        }

        var configured = current.MaxConnections;
        _server.Limits = _server.Limits with
        {
            ConnectionsMax = limits.ConnectionsMax(configured),
            SocketsMax = limits.ConnectionsMax(int.MaxValue),
            ConnectionsMaxOrigin =
                limits.ConnectionsMax(configured) < configured ? "the clients' share of the open files" : "max.connections",
            ConnectionsPerAddressMax = current.MaxConnectionsPerIp,
            ConnectionsMaxByAddress = byAddress,
        };
    }
}
