using LogCluster.Core;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Logging;
using LogCluster.Node.Modules;
using LogCluster.Node.Partitions;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;
using Microsoft.Extensions.Logging;

namespace LogCluster.Broker;

/// <summary>
/// Creates the startup stages of a node in order, and closes them. Each stage depends only on earlier ones, and is null until startup
/// reaches it. Any thread may read the stages.
/// </summary>
internal sealed class NodeStages(
    NodePlatform platform,
    NodeSettings settings,
    NodeModules modules,
    Authorizer authorizer,
    NodeLifecycle lifecycle
)
{
    private volatile RecoveryProgress? _recovery;
    private volatile DirectoryStalls? _stalls;
    private volatile StopCheck? _stopCheck;
    private ConnectionServer? _controllerServer;

    public NodeRuntime? Runtime { get; private set; }

    /// <summary>The progress of log recovery, while <see cref="Storage"/> opens.</summary>
    public RecoveryProgress? Recovery => _recovery;

    public NodeStorage? Storage { get; private set; }

    /// <summary>The search for the cluster, which only a node without data runs.</summary>
    public ClusterDiscovery? Discovery { get; private set; }

    public NodeReplicas? Replicas { get; private set; }

    public MetadataQuorum? Quorum { get; private set; }

    public NodeServices? Services { get; private set; }

    public DirectoryStalls? Stalls => _stalls;

    public StopCheck? StopCheck => _stopCheck;

    /// <summary>The broker role, which a controller-only node lacks.</summary>
    public BrokerService? Broker { get; private set; }

    private NodeConfig Config => platform.Config;

    private ILogger Log => platform.Logging.Of(LogArea.Node);

    /// <summary>Runs all stages, and completes when clients can connect.</summary>
    public async Task StartAsync(CancellationToken stop)
    {
        var disk = platform.CreateDisk();
        var duplicates = new DuplicateNodeGuard(settings.Self, disk, settings.DataDirectory, Config.BrokerSessionTimeout, platform.Time)
        {
            Failpoints = platform.Probe.Node,
        };
        var runtime = Runtime = platform.CreateRuntime(disk);
        var storage = await OpenStorageAsync(runtime, disk, duplicates, stop);
        var replicas = Replicas = CreateReplicas(runtime, storage);

        var identity = Identify(runtime, storage);
        var metadata = CreateMetadataCache(identity, replicas);
        var hostRules = platform.Probe.ControllerHost;
        var quorum = Quorum = MetadataQuorum.Open(runtime, settings, Config, storage.Directories, metadata, duplicates, hostRules);
        platform.Metrics?.Cluster.Observe(metadata, quorum.Raft, storage.Directories, new(() => replicas.Live.Current));

        var services = Services = CreateServices(storage, replicas, quorum, metadata);
        if (platform.Metrics is { } metrics)
            services.Clients.Observe(metrics.Meter);
        modules.Install(replicas.Environment, services, replicas.Parts, platform.OpenStore);
        var apis = new KafkaApis(runtime, settings, Config, services.ClusterId, replicas, quorum, services);

        _controllerServer = StartControllerServer(runtime, apis, quorum);
        quorum.Start(Fail);
        WatchDisks(runtime, storage, quorum);
        _stopCheck = new(settings.Self, metadata, replicas.Live, quorum, platform.Time, Log);
        if (Discovery is not null && settings.MayCreateCluster)
            await quorum.WaitForVotersAsync(stop);

        if (settings.IsBroker)
        {
            Broker = new(runtime, identity, duplicates, Config, replicas, quorum, services, apis, platform.Metrics);
            await Broker.StartAsync(settings, platform.Limits, Fail, stop);
        }

        lifecycle.OnStarted();
    }

    /// <summary>Stops all startup stages that have been created so far.</summary>
    /// <param name="isClean">False after a failed startup. The logs are then not flushed, and the next startup recovers them.</param>
    public async Task CloseAsync(bool isClean)
    {
        Runtime?.Loops.Stop();
        // Connections close before partitions. Otherwise waiting requests would fail with UNKNOWN_TOPIC_OR_PARTITION.
        var disconnected = Broker?.StopAsync();
        Quorum?.LocalController?.AbortVoterChanges();
        if (Replicas is not null)
            await Replicas.AbortWaitsAsync();
        var brokerEpoch = disconnected is null ? CleanShutdownMarker.NoBrokerEpoch : await disconnected;
        if (Replicas is not null)
            await Replicas.StopAsync();
        if (isClean && Quorum is not null)
            await Quorum.StopAsync();
        if (_controllerServer is not null)
            await _controllerServer.StopAsync();
        try
        {
            if (isClean)
            {
                Storage?.Close(brokerEpoch);
            }
            else
            {
                Quorum?.Dispose();
                Storage?.Dispose();
            }
        }
        finally
        {
            Stalls?.Stop();
        }
    }

    /// <summary>Checks, opens, recovers and formats the log directories.</summary>
    private async Task<NodeStorage> OpenStorageAsync(
        NodeRuntime runtime,
        ReservedDisk disk,
        DuplicateNodeGuard duplicates,
        CancellationToken stop
    )
    {
        foreach (var module in modules.All)
            module.CheckStorage(runtime, settings, Config);
        if (settings.Quorum.IsAlone && ZooKeeperSettings.AreGiven(Config))
            ZooKeeperSettings.LogZooKeeperIgnored(Log);
        var trustedTime = new TrustedTimeFile(runtime.Disk, settings.DataDirectory);
        var lastRunMs = settings.IsBroker ? trustedTime.EstimateIfMissing() : null;
        var storage = Storage = NodeStorage.Open(runtime, settings, progress => _recovery = progress);
        disk.KeepReserve();
        await FormatAsync(runtime, storage, stop);
        duplicates.RefuseIfMarked();
        new CopiedNode(runtime, settings, storage.Meta, new NodeId(Config.RestoreFromController), Config).RefuseOrRestore();
        if (lastRunMs is not null)
            trustedTime.Write(new(lastRunMs.Value));
        return storage;
    }

    /// <summary>Formats new log directories. A node without data first discovers or creates its cluster.</summary>
    private async Task FormatAsync(NodeRuntime runtime, NodeStorage storage, CancellationToken stop)
    {
        // The default of a container image is for new directories only.
        var clusterId = storage.IsBlank || Config.IsGiven("logcluster.cluster.id") ? Config.ClusterId : null;
        // Kafka requires manual formatting of a controller without auto-join. A configured cluster id replaces that step.
        var discovers =
            storage.IsBlank
            && settings.DiscoversItsCluster
            && (settings.MayCreateCluster || !settings.IsController || clusterId is not null);
        Discovery = discovers ? new ClusterDiscovery(runtime, settings, authorizer) : null;
        var discovered = Discovery is null ? null : await Discovery.RunAsync(ControllerLimits(runtime)).WaitAsync(stop);
        storage.Format(settings, clusterId, discovered);
    }

    private NodeReplicas CreateReplicas(NodeRuntime runtime, NodeStorage storage)
    {
        var replicas = new NodeReplicas(runtime, storage, settings.WithOwnDefaults(Config), platform.Probe, platform.Metrics);
        replicas.Live.Changed += new IdleSettings(Log).LogDynamic;
        _ = runtime.Loops.RunAsync("failed log directories", () =>
            storage.HandleFailuresAsync(replicas.Partitions, () => Broker?.NotifyController(), Fail)
        );
        return replicas;
    }

    private BrokerIdentity Identify(NodeRuntime runtime, NodeStorage storage)
    {
        var identity = new BrokerIdentity(
            settings.Self,
            storage.Meta.ClusterId,
            Uuid.Random(runtime.Random),
            settings.BrokerEndpoints,
            Config.BrokerRack is { Length: > 0 } rack ? rack : null,
            storage.Directories.PreviousBrokerEpoch ?? CleanShutdownMarker.NoBrokerEpoch,
            Config.BrokerHeartbeatInterval
        );
        return modules.All.Aggregate(identity, (sum, module) => module.Advertise(sum, Config));
    }

    /// <summary>Creates the metadata cache, which passes each image to the authorizer, the listeners and the replicas.</summary>
    private MetadataCache CreateMetadataCache(BrokerIdentity identity, NodeReplicas replicas)
    {
        var credentials = CredentialsImage.Empty;
        var metadata = new MetadataCache(settings.IsBroker ? (settings.Self, identity.IncarnationId) : null, platform.Time, Publish);
        platform.Authentication.Credentials = () => metadata.Credentials;
        // A directory id is random and lasting. Only those who may describe the cluster can read it, and they may list the users anyway.
        platform.Authentication.DecoySecret = () => $"{metadata.Current.Brokers.Values.FirstOrDefault()?.LogDirectories.FirstOrDefault()}";
        return metadata;

        void Publish(MetadataImage image, IReadOnlyCollection<Uuid> touched)
        {
            // A broker gets no image before its own registration. A controller's registration shows in the same way that it has caught up.
            if (settings.IsBroker || authorizer.IsReady || Quorum?.IsRegisteredIn(image) == true)
                authorizer.Image = image;
            if (image.Credentials.Users != credentials.Users || image.Credentials.Tokens.Count < credentials.Tokens.Count)
            {
                Services?.Listeners.ReviewLogins();
                _controllerServer?.ReviewLogins();
            }

            credentials = image.Credentials;
            replicas.Apply(image, touched);
            platform.Metrics?.Cluster.OnImage(settings.Self, image, touched);
        }
    }

    private NodeServices CreateServices(NodeStorage storage, NodeReplicas replicas, MetadataQuorum quorum, MetadataCache metadata) =>
        new(
            replicas.Environment,
            settings,
            storage.Meta.ClusterId,
            replicas.Groups.Coordinator,
            new(replicas.Transactions.Coordinator, replicas.Transactions.Verifier, replicas.Transactions.ProducerIds),
            quorum,
            metadata,
            authorizer,
            platform.Metrics?.Records,
            platform.Metrics?.Quotas
        );

    private ConnectionLimits ControllerLimits(NodeRuntime runtime) =>
        runtime.Budgets.ControllerLimits(Config) with
        {
            ConnectionsMax = settings.IsBroker ? platform.Limits.ConnectionsShare : platform.Limits.ConnectionsMax(int.MaxValue),
            ConnectionsMaxOrigin = "the controller's share of the open files",
            ReservedMax = platform.Limits.ConnectionsShare,
        };

    /// <summary>Opens the controller listeners. Returns null if the node is not a controller, or has no controller listener.</summary>
    private ConnectionServer? StartControllerServer(NodeRuntime runtime, KafkaApis apis, MetadataQuorum quorum)
    {
        if (quorum.LocalController is not { } controller || settings.ControllerListeners.Count == 0)
            return null;
        var table = new ApiTable(apis.ForController(controller), authorizer, platform.Metrics?.Requests)
        {
            EntriesMax = runtime.Budgets.RequestEntriesMax,
            Rpc = Services!.ControllerCalls,
        };
        var server = (runtime with { Network = runtime.Network.ForControllers() }).Serve(table, ControllerLimits(runtime));
        foreach (var listener in settings.ControllerListeners)
            server.Listen(listener.Name, listener.Address);
        return server;
    }

    /// <summary>
    /// Starts the disk stall check. During a stall the whole node yields its leadership, because its fetchers, maintenance and metadata
    /// updates all eventually block on one stalled disk.
    /// </summary>
    private void WatchDisks(NodeRuntime runtime, NodeStorage storage, MetadataQuorum quorum)
    {
        var stalls = _stalls = new(storage.Directories, Config.LogDirFailureTimeout, platform.Time, platform.Logging.Of(LogArea.Storage));
        _ = runtime.Loops.RunAsync("stalled disks", () => stalls.RunAsync(OnChecked));

        void OnChecked(bool isStalled)
        {
            Broker?.GiveWay(isStalled);
            if (!isStalled)
                return;
            lifecycle.OnStalled(stalls.Reasons);
            quorum.ResignInBackground();
        }
    }

    private void Fail(Exception reason)
    {
        Log.LogNodeFailed(reason, settings.Self, reason.Message);
        lifecycle.OnFailed(reason);
    }
}
