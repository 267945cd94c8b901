using System.Diagnostics.Metrics;
using LogCluster.Broker.Metrics;
using LogCluster.Broker.Parts;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Node.Authentication;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Groups;
using LogCluster.Node.Logging;
using LogCluster.Node.Modules;
using LogCluster.Node.Partitions;
using LogCluster.Node.Records;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Rules;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Objects;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace LogCluster.Broker;

/// <summary>
/// Starts, wires and stops the components of one node: a broker, a controller, or both. It is started and stopped once. The disk, network,
/// clock and randomness are injected, so it runs unchanged in the simulator. Without a meter factory it records no metrics.
/// </summary>
public sealed class BrokerNode(
    NodeConfig config,
    IDisk disk,
    INetwork network,
    TimeProvider time,
    Random random,
    ILoggerFactory logging,
    IMeterFactory? meters = null
) : IAsyncDisposable
{
    private readonly TaskCompletionSource _failed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _stuck = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly BrokerMetrics? _metrics = meters is null ? null : new BrokerMetrics(meters, time, config.MetricsTopicsMax);
    private readonly NodeLogging _logging = new(logging, LogLevels.From(config), time);

    // The startup stages, in creation order. Each depends only on those above it. CloseAsync uses a different order.
    private NodeAuthentication? _authentication;
    private NodeRuntime? _runtime;
    private NodeStorage? _storage;
    private ClusterDiscovery? _discovery;
    private NodeReplicas? _replicas;
    private MetadataQuorum? _quorum;
    private NodeServices? _services;
    private ConnectionServer? _controllerServer;
    private BrokerService? _service;

    private Authorizer? _authorizer;
    private volatile RecoveryProgress? _recovery;
    private volatile StopCheck? _stopCheck;
    private volatile DirectoryStalls? _stalls;
    private volatile bool _isStarted;
    private volatile bool _isStopping;

    private ILogger Log => _logging.Of(LogArea.Node);

    /// <summary>The version that the node reports. A released binary sets a more precise version than its libraries have.</summary>
    public string Version { get; init; } = typeof(BrokerNode).Assembly.GetName().Version!.ToString(3);

    /// <summary>The node's authorizer. It is created on first use, because HTTP requests may arrive before startup.</summary>
    private Authorizer Authorizer =>
        _authorizer
        ?? LazyInitializer.EnsureInitialized(ref _authorizer, () =>
            new(AuthorizerSettings.PolicyOf(config), new AuditLog(_logging.Of(LogArea.Audit), time, _metrics?.Denials))
        );

    public ProcessLimits Limits { get; init; } = new(MemoryBytes: 4L << 30, OpenFilesMax: int.MaxValue);

    /// <inheritdoc cref="NodeRuntime.CountOpenFiles"/>
    public Func<int> CountOpenFiles { get; init; } = () => 0;

    /// <summary>The features of this node.</summary>
    public NodeModules Modules { get; init; } = NodeModules.Default;

    /// <summary>Opens an S3 bucket. If null, the node can use only a directory as its object store.</summary>
    public Func<S3Address, IObjectStore>? OpenS3 { get; init; }

    /// <summary>The hooks through which the simulator observes this node and injects bugs.</summary>
    internal NodeProbe Probe { get; init; } = new();

    /// <summary>The node's replicas, for the simulator; null until the log directories are open.</summary>
    internal NodeReplicas? Replicas => _replicas;

    /// <summary>The client-facing services, for tests; null until the metadata log is open.</summary>
    internal NodeServices? Services => _services;

    /// <summary>The node's memory pools, which the simulator checks for leaks.</summary>
    internal NodeBudgets? Budgets => _runtime?.Budgets;

    /// <summary>The node's authentication. It is created on first use, because the HTTP server starts before the node.</summary>
    public NodeAuthentication Authentication =>
        LazyInitializer.EnsureInitialized(ref _authentication, () => new(config, time, _logging.Of(LogArea.Network), _metrics?.Meter));

    public NodeId Self { get; private set; }

    /// <summary>The id of the node's cluster; empty until the node has formatted its directories.</summary>
    public string ClusterId => _storage?.Directories.Metadata.Meta?.ClusterId ?? "";

    /// <summary>The log directory that holds the metadata log.</summary>
    public string DataDirectory { get; private set; } = "";

    /// <summary>True while this node leads the metadata quorum. Thread-safe.</summary>
    public bool IsActiveController => _quorum?.Raft.IsLeader ?? false;

    /// <summary>The client listeners and their bound addresses.</summary>
    public IReadOnlyList<(string Name, PeerAddress Address)> Addresses => _service?.Addresses ?? [];

    /// <summary>True if the node is a broker and is below its connection limit.</summary>
    public bool AcceptsConnections => _service?.AcceptsConnections == true;

    /// <summary>A task that faults when the node has a fatal error. It never completes otherwise.</summary>
    public Task Failed => _failed.Task;

    /// <summary>
    /// A task that faults with <see cref="IOException"/> if a stalled disk blocks shutdown. It never completes otherwise.
    /// </summary>
    public Task StopStuck => _stuck.Task;

    /// <summary>Reports on the groups that this node coordinates. Null until startup completes, and on a controller-only node.</summary>
    public GroupReports? Groups => _isStarted ? _service?.Groups : null;

    /// <summary>The reasons why the node is not ready to serve, one sentence each; empty if it is ready. Thread-safe.</summary>
    public IReadOnlyList<string> ReasonsNotReady
    {
        get
        {
            if (_failed.Task.IsFaulted)
                return [$"The node cannot continue: {_failed.Task.Exception.InnerException?.Message}"];
            if (_isStopping)
                return ["The node is stopping."];
            if (!_isStarted || _replicas is null || _storage is null)
                return [$"The node is starting: {MissingForStart}."];
            return
            [
                .. _service?.ReasonOutOfService is { } reason ? [reason] : Array.Empty<string>(),
                .. _stalls?.Reasons ?? [],
                // The broker has resigned its leaderships. Continuing a rolling upgrade now could leave too few in-sync replicas.
                .. _storage.Full.Select(directory => $"The disk of {directory} is full: its partitions reject writes."),
                // Other brokers lead the partitions of a directory that failed, and this node serves the rest.
                .. _replicas
                    .Partitions.All.Where(partition => partition.Log.IsFailed && !partition.IsOffline)
                    .Select(partition => $"The log of {partition.TopicPartition} rejects writes."),
            ];
        }
    }

    /// <summary>
    /// Checks whether this node can stop without harming the cluster. Stopping is always safe before the node joins the quorum.
    /// Thread-safe.
    /// </summary>
    public Task<StopSafety> CheckStopAsync() => _stopCheck?.RunAsync() ?? Task.FromResult(new StopSafety([], []));

    /// <summary>
    /// Announces a planned shutdown, and waits up to <paramref name="limit"/> until it is safe. Waiting nodes stop one at a time, unless
    /// the cluster can tolerate losing all of them. Thread-safe.
    /// </summary>
    public Task<StopSafety> WaitForStopAsync(TimeSpan limit, CancellationToken aborted) =>
        _stopCheck?.WaitAsync(limit, aborted) ?? CheckStopAsync();

    private string MissingForStart =>
        (_service, _recovery) switch
        {
            _ when _discovery?.WaitReason is { } reason => reason.TrimEnd('.'),
            ({ } service, _) => service.MissingForStart,
            _ when _discovery is not null && _quorum is not null => "it is waiting for the new controllers to become voters",
            (_, { } recovery) => $"it has recovered {recovery.OpenCount} of {recovery.Count} logs in {recovery.Directory}",
            _ => "it is opening its log directories",
        };

    /// <summary>
    /// Validates a configuration, and returns it with the node's defaults applied. Throws <see cref="BrokerConfigurationException"/> with a
    /// one-sentence message if the node would not start.
    /// </summary>
    public static NodeConfig Check(NodeConfig config, string baseDirectory)
    {
        _ = (LogLevels.From(config), RackAwareReplicas.IsConfigured(config));
        var settings = NodeSettings.From(config, baseDirectory, NodeModules.Default.Listeners);
        new NodeAuthentication(config, TimeProvider.System, NullLogger.Instance, meter: null).Open(settings);
        return settings.WithOwnDefaults(config);
    }

    /// <summary>Returns the logger of an area, which uses the current log levels. Thread-safe.</summary>
    public ILogger LogOf(LogArea area) => _logging.Of(area);

    /// <summary>Returns the permissions of a caller on an HTTP page. Thread-safe.</summary>
    public Access AccessOf(Caller caller, string page) => new(Authorizer, caller, page);

    /// <summary>Returns a module's listeners and their bound addresses; empty until startup completes. Thread-safe.</summary>
    public IReadOnlyList<(string Name, PeerAddress Address)> AddressesOf(ListenerKind kind) =>
        _isStarted ? [.. _replicas!.Parts.OfType<ModuleHost>().SelectMany(host => host.AddressesOf(kind))] : [];

    /// <summary>Returns a component that a module has installed on this started node. Thread-safe.</summary>
    internal T Part<T>()
        where T : class, INodePart => _replicas!.Parts.Require<T>();

    /// <summary>Updates the sampled metrics. Call it before each scrape. Thread-safe.</summary>
    public Task RefreshMetricsAsync() => _metrics?.RefreshAsync() ?? Task.CompletedTask;

    /// <summary>
    /// Starts the node, and completes when clients can connect. Relative data directories are resolved against
    /// <paramref name="baseDirectory"/>. On failure, throws <see cref="BrokerConfigurationException"/>, <see cref="IOException"/> or
    /// <see cref="InvalidDataException"/> with a one-sentence message.
    /// </summary>
    /// <param name="stop">
    /// Cancels a startup that is waiting for other nodes. The node then shuts down cleanly, and the task is cancelled.
    /// </param>
    public async Task StartAsync(string baseDirectory, CancellationToken stop = default)
    {
        var startedAt = time.GetTimestamp();
        var settings = NodeSettings.From(config, baseDirectory, Modules.Listeners);
        (Self, DataDirectory) = (settings.Self, settings.DataDirectory);
        Authentication.Open(settings);
        new IdleSettings(Log).LogStatic(config);
        try
        {
            await UnlessFailed(StartAsync(settings, stop));
            var listeners = Addresses
                .Select(listener => $"{listener.Name}://{listener.Address}")
                .Concat(settings.ControllerListeners.Select(listener => $"{listener.Name}://{listener.Address}"));
            Log.LogNodeStarted(Self, new Duration(time.GetElapsedTime(startedAt)), string.Join(", ", listeners));
        }
        catch (OperationCanceledException) when (stop.IsCancellationRequested)
        {
            // A node that still looks for its cluster has no data.
            await (_replicas is null ? CloseAsync(isClean: false) : StopAsync());
            throw;
        }
        catch (Exception e)
        {
            _failed.TrySetException(e);
            await CloseAsync(isClean: false);
            throw;
        }
    }

    private async Task StartAsync(NodeSettings settings, CancellationToken stop)
    {
        var reserved = CreateDisk();
        var duplicates = new DuplicateNodeGuard(Self, reserved, DataDirectory, config.BrokerSessionTimeout, time)
        {
            Failpoints = Probe.Node,
        };
        var runtime = _runtime = CreateRuntime(reserved);
        foreach (var module in Modules.All)
            module.CheckStorage(runtime, settings, config);
        if (settings.Quorum.IsAlone && ZooKeeperSettings.AreGiven(config))
            ZooKeeperSettings.LogZooKeeperIgnored(Log);
        var trustedTime = new TrustedTimeFile(runtime.Disk, settings.DataDirectory);
        var lastRunMs = settings.IsBroker ? trustedTime.EstimateIfMissing() : null;
        var storage = _storage = NodeStorage.Open(runtime, settings, progress => _recovery = progress);
        reserved.KeepReserve();
        await FormatAsync(settings, runtime, storage, stop);
        duplicates.RefuseIfMarked();
        new CopiedNode(runtime, settings, storage.Meta, new NodeId(config.RestoreFromController), config).RefuseOrRestore();
        if (lastRunMs is not null)
            trustedTime.Write(lastRunMs.Value);

        var replicas = _replicas = new NodeReplicas(runtime, storage, settings.WithOwnDefaults(config), Probe, _metrics);
        replicas.Live.Changed += new IdleSettings(Log).LogDynamic;
        _ = runtime.Loops.RunAsync("failed log directories", () =>
            storage.HandleFailuresAsync(replicas.Partitions, () => _service?.NotifyController(), Fail)
        );

        var identity = Identify(settings, storage);
        var metadata = CreateMetadataCache(settings, identity, replicas);
        var quorum = _quorum = MetadataQuorum.Open(
            runtime,
            settings,
            config,
            storage.Directories,
            metadata,
            duplicates,
            Probe.ControllerHost
        );
        _metrics?.Cluster.Observe(metadata, quorum.Raft, storage.Directories);

        var clusterId = storage.Meta.ClusterId;
        var services = _services = new NodeServices(
            replicas.Environment,
            settings,
            clusterId,
            replicas.Groups.Coordinator,
            new(replicas.Transactions.Coordinator, replicas.Transactions.Verifier, replicas.Transactions.ProducerIds),
            quorum,
            metadata,
            Authorizer,
            _metrics?.Records,
            _metrics?.Quotas
        );
        Modules.Install(replicas.Environment, services, replicas.Parts, OpenStore);
        var apis = new KafkaApis(runtime, settings, config, clusterId, replicas, quorum, services);

        _controllerServer = StartControllerServer(settings, runtime, apis, quorum);
        quorum.Start(Fail);
        var stalls = _stalls = new DirectoryStalls(storage.Directories, config.LogDirFailureTimeout, time, _logging.Of(LogArea.Storage));
        _ = runtime.Loops.RunAsync("stalled disks", () => stalls.RunAsync(isStalled => OnDisksWatched(isStalled, stalls, quorum)));
        _stopCheck = new StopCheck(Self, metadata, replicas.Live, quorum, time, Log);
        if (_discovery is not null && settings.MayCreateCluster)
            await quorum.WaitForVotersAsync(stop);

        if (settings.IsBroker)
        {
            _service = new BrokerService(runtime, identity, duplicates, config, replicas, quorum, services, apis, _metrics);
            await _service.StartAsync(settings, Limits, Fail, stop);
        }

        _isStarted = true;
    }

    /// <summary>Formats new log directories. A node without data first discovers or creates its cluster.</summary>
    private async Task FormatAsync(NodeSettings settings, NodeRuntime runtime, NodeStorage storage, CancellationToken stop)
    {
        // The default of a container image is for new directories only.
        var clusterId = storage.IsBlank || config.IsGiven("logcluster.cluster.id") ? config.ClusterId : null;
        // Kafka requires manual formatting of a controller without auto-join. A configured cluster id replaces that step.
        var discovers =
            storage.IsBlank
            && settings.DiscoversItsCluster
            && (settings.MayCreateCluster || !settings.IsController || clusterId is not null);
        _discovery = discovers ? new ClusterDiscovery(runtime, settings, Authorizer) : null;
        var discovered = _discovery is null ? null : await _discovery.RunAsync(ControllerLimits(settings, runtime)).WaitAsync(stop);
        storage.Format(settings, clusterId, discovered);
    }

    /// <summary>Creates the metadata cache, which passes each image to the authorizer, the listeners and the replicas.</summary>
    private MetadataCache CreateMetadataCache(NodeSettings settings, BrokerIdentity identity, NodeReplicas replicas)
    {
        var userCount = 0;
        var metadata = new MetadataCache(settings.IsBroker ? (Self, identity.IncarnationId) : null, time, (image, touched) =>
        {
            // A broker gets no image before its own registration. A controller's registration shows in the same way that it has caught up.
            if (settings.IsBroker || Authorizer.IsReady || _quorum?.IsRegisteredIn(image) == true)
                Authorizer.Image = image;
            if (image.Credentials.Users.Count < userCount)
            {
                _services?.Listeners.ReviewLogins();
                _controllerServer?.ReviewLogins();
            }

            userCount = image.Credentials.Users.Count;
            replicas.Apply(image, touched);
            _metrics?.Cluster.OnImage(Self, image, touched);
        });
        Authentication.Credentials = () => metadata.Credentials;
        return metadata;
    }

    /// <summary>
    /// Handles the result of a disk stall check. The whole node yields its leadership, because its fetchers, maintenance and metadata
    /// updates all eventually block on one stalled disk.
    /// </summary>
    private void OnDisksWatched(bool isStalled, DirectoryStalls stalls, MetadataQuorum quorum)
    {
        _service?.GiveWay(isStalled);
        if (!isStalled)
            return;
        if (_isStopping)
            _stuck.TrySetException(new IOException(string.Join(' ', stalls.Reasons)));
        quorum.ResignInBackground();
    }

    private IObjectStore OpenStore(BucketAddress address) =>
        address.S3 is { } location
            ? OpenS3?.Invoke(location) ?? throw new InvalidDataException("This binary has no S3 client; use a directory.")
            : new DirectoryStore(disk, address.Directory!);

    private ReservedDisk CreateDisk()
    {
        var metered = _metrics is null ? disk : new MeteredDisk(disk, _metrics.Flushes);
        return new(new BoundedDisk(metered, Limits.LogFilesMax(config.LogOpenFilesMax)), config.DiskReservedBytes, time);
    }

    private NodeRuntime CreateRuntime(IDisk usable)
    {
        var budgets = new NodeBudgets(config, Limits.MemoryBytes);
        var failures = new NodeFailures(time, Log, _metrics?.Failures, Probe.Failed);
        foreach (var domain in Enum.GetValues<FailureDomain>())
            failures.Expect(domain, "");
        return new NodeRuntime(
            usable,
            network.WithReceiveBudget(budgets.FromLeaders),
            time,
            random,
            _logging,
            budgets,
            failures,
            new BackgroundLoops(failures, time),
            Authentication
        )
        {
            Version = Version,
            Failpoints = Probe.Node,
            Clock = new(time) { TrustsAnyTime = config.ClockTrusted },
            Process = Limits,
            CountOpenFiles = CountOpenFiles,
            Limits = new(Log, _metrics?.Quotas.Refusals),
        };
    }

    private BrokerIdentity Identify(NodeSettings settings, NodeStorage storage)
    {
        var identity = new BrokerIdentity(
            Self,
            storage.Meta.ClusterId,
            Uuid.Random(random),
            settings.BrokerEndpoints,
            config.BrokerRack is { Length: > 0 } rack ? rack : null,
            storage.Directories.PreviousBrokerEpoch ?? CleanShutdownMarker.NoBrokerEpoch,
            config.BrokerHeartbeatInterval
        );
        return Modules.All.Aggregate(identity, (sum, module) => module.Advertise(sum, config));
    }

    private ConnectionLimits ControllerLimits(NodeSettings settings, NodeRuntime runtime) =>
        runtime.Budgets.ControllerLimits(config) with
        {
            ConnectionsMax = settings.IsBroker ? Limits.ConnectionsShare : Limits.ConnectionsMax(int.MaxValue),
            ConnectionsMaxOrigin = "the controller's share of the open files",
            ReservedMax = Limits.ConnectionsShare,
        };

    /// <summary>Opens the controller listeners. Returns null if the node is not a controller, or has no controller listener.</summary>
    private ConnectionServer? StartControllerServer(NodeSettings settings, NodeRuntime runtime, KafkaApis apis, MetadataQuorum quorum)
    {
        if (quorum.LocalController is not { } controller || settings.ControllerListeners.Count == 0)
            return null;
        var table = new ApiTable(apis.ForController(controller), Authorizer, _metrics?.Requests)
        {
            EntriesMax = runtime.Budgets.RequestEntriesMax,
            Rpc = _services!.ControllerCalls,
        };
        var server = (runtime with { Network = runtime.Network.ForControllers() }).Serve(table, ControllerLimits(settings, runtime));
        foreach (var listener in settings.ControllerListeners)
            server.Listen(listener.Name, listener.Address);
        return server;
    }

    /// <summary>
    /// Waits for startup, but throws as soon as the node fails. Otherwise a broker whose metadata replica has failed would wait for the
    /// registration timeout.
    /// </summary>
    private async Task UnlessFailed(Task start)
    {
        // Not Task.WhenAny: its continuation would run on another thread, which the simulator does not control.
        var ended = new TaskCompletionSource();
        _ = AwaitEndAsync(start, ended);
        _ = AwaitEndAsync(_failed.Task, ended);
        await ended.Task;
        if (start.IsCompleted)
        {
            await start;
            return;
        }

        var reason = _failed.Task.Exception!.InnerException!;
        throw reason is IOException or InvalidDataException
            ? reason
            : new InvalidDataException($"This node cannot use its metadata log in {DataDirectory}: {reason.Message}", reason);
    }

    private static async Task AwaitEndAsync(Task part, TaskCompletionSource ended)
    {
        try
        {
            await part;
        }
        catch (Exception)
        {
            // The caller looks at the task itself.
        }

        ended.TrySetResult();
    }

    private void Fail(Exception reason)
    {
        Log.LogNodeFailed(reason, Self, reason.Message);
        _failed.TrySetException(reason);
    }

    /// <summary>
    /// Shuts down the node: transfers leadership, closes connections, flushes and closes the logs, and records a clean shutdown. Waiting
    /// requests get no response.
    /// </summary>
    public async Task StopAsync()
    {
        var isFirst = !_isStopping;
        var startedAt = time.GetTimestamp();
        _isStopping = true;
        if (isFirst)
            Log.LogNodeStopping(Self);
        if (_service is not null)
            await _service.LeaveAsync();
        await CloseAsync(isClean: true);
        if (isFirst)
            Log.LogNodeStopped(Self, new Duration(time.GetElapsedTime(startedAt)));
    }

    /// <summary>Stops all startup stages that have been created so far.</summary>
    /// <param name="isClean">False after a failed startup. The logs are then not flushed, and the next startup recovers them.</param>
    private async Task CloseAsync(bool isClean)
    {
        _runtime?.Loops.Stop();
        // Connections close before partitions. Otherwise waiting requests would fail with UNKNOWN_TOPIC_OR_PARTITION.
        var disconnected = _service?.StopAsync();
        _quorum?.LocalController?.AbortVoterChanges();
        if (_replicas is not null)
            await _replicas.AbortWaitsAsync();
        var brokerEpoch = disconnected is null ? CleanShutdownMarker.NoBrokerEpoch : await disconnected;
        if (_replicas is not null)
            await _replicas.StopAsync();
        if (isClean && _quorum is not null)
            await _quorum.StopAsync();
        if (_controllerServer is not null)
            await _controllerServer.StopAsync();
        try
        {
            if (isClean)
            {
                _storage?.Close(brokerEpoch);
            }
            else
            {
                _quorum?.Dispose();
                _storage?.Dispose();
            }
        }
        finally
        {
            _stalls?.Stop();
        }
    }

    public async ValueTask DisposeAsync() => await StopAsync();
}
