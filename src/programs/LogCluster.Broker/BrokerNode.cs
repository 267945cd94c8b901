using System.Diagnostics.Metrics;
using LogCluster.Broker.Metrics;
using LogCluster.Broker.Parts;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Node.Authentication;
using LogCluster.Node.Authorization;
using LogCluster.Node.Groups;
using LogCluster.Node.Logging;
using LogCluster.Node.Modules;
using LogCluster.Node.Records;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Rules;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Objects;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace LogCluster.Broker;

/// <summary>
/// One node: a broker, a controller, or both. It is started and stopped once. The disk, network, clock and randomness are injected, so it
/// runs unchanged in the simulator. Without a meter factory it records no metrics.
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
    private readonly NodeLifecycle _lifecycle = new();
    private readonly BrokerMetrics? _metrics = meters is null ? null : new BrokerMetrics(meters, time, config.MetricsTopicsMax);
    private readonly NodeLogging _logging = new(logging, LogLevels.From(config), time);
    private NodeAuthentication? _authentication;
    private Authorizer? _authorizer;
    private volatile NodeStages? _stages;

    private ILogger Log => _logging.Of(LogArea.Node);

    /// <summary>The version that the node reports. A released binary sets a more precise version than its libraries have.</summary>
    public string Version { get; init; } = typeof(BrokerNode).Assembly.GetName().Version!.ToString(3);

    /// <summary>The node's authorizer. It is created on first use, because HTTP requests may arrive before startup.</summary>
    public Authorizer Authorizer =>
        _authorizer
        ?? LazyInitializer.EnsureInitialized(ref _authorizer, () =>
            new(AuthorizerSettings.PolicyOf(config), new AuditLog(_logging.Of(LogArea.Audit), time, _metrics?.Denials))
        );

    public ProcessLimits Limits { get; init; } = new(MemoryBytes: 4L << 30, OpenFilesMax: int.MaxValue);

    /// <inheritdoc cref="NodeRuntime.CountOpenFiles"/>
    public Func<int> CountOpenFiles { get; init; } = () => 0;

    /// <summary>The features of this node.</summary>
    public NodeModules Modules { get; init; } = NodeModules.Default;

    /// <summary>Opens a cloud store. If null, the node can use only a directory as its object store.</summary>
    public Func<CloudAddress, IObjectStore>? OpenCloudStore { get; init; }

    /// <summary>The hooks through which the simulator observes this node and injects bugs.</summary>
    internal NodeProbe Probe { get; init; } = new();

    /// <summary>The node's replicas, for the simulator; null until the log directories are open.</summary>
    internal NodeReplicas? Replicas => _stages?.Replicas;

    /// <summary>The client-facing services, for tests; null until the metadata log is open.</summary>
    internal NodeServices? Services => _stages?.Services;

    /// <summary>The node's memory pools, which the simulator checks for leaks.</summary>
    internal NodeBudgets? Budgets => _stages?.Runtime?.Budgets;

    /// <summary>The node's authentication. It is created on first use, because the HTTP server starts before the node.</summary>
    public NodeAuthentication Authentication =>
        LazyInitializer.EnsureInitialized(ref _authentication, () => new(config, time, _logging.Of(LogArea.Network), _metrics?.Meter));

    public NodeId Self { get; private set; }

    /// <summary>The id of the node's cluster; empty until the node has formatted its directories.</summary>
    public string ClusterId => _stages?.Storage?.Directories.Metadata.Meta?.ClusterId ?? "";

    /// <summary>The log directory that holds the metadata log.</summary>
    public string DataDirectory { get; private set; } = "";

    /// <summary>True while this node leads the metadata quorum. Thread-safe.</summary>
    public bool IsActiveController => _stages?.Quorum?.Raft.IsLeader ?? false;

    /// <summary>The client listeners and their bound addresses.</summary>
    public IReadOnlyList<(string Name, PeerAddress Address)> Addresses => _stages?.Broker?.Addresses ?? [];

    /// <summary>True if the node is a broker and is below its connection limit.</summary>
    public bool AcceptsConnections => _stages?.Broker?.AcceptsConnections == true;

    /// <summary>A task that faults when the node has a fatal error. It never completes otherwise.</summary>
    public Task Failed => _lifecycle.Failed;

    /// <summary>
    /// A task that faults with <see cref="IOException"/> if a stalled disk blocks shutdown. It never completes otherwise.
    /// </summary>
    public Task StopStuck => _lifecycle.StopStuck;

    /// <summary>Reports on the groups that this node coordinates. Null until startup completes, and on a controller-only node.</summary>
    public GroupReports? Groups => _lifecycle.IsStarted ? _stages?.Broker?.Groups : null;

    /// <summary>The reasons why the node is not ready to serve, one sentence each; empty if it is ready. Thread-safe.</summary>
    public IReadOnlyList<string> ReasonsNotReady => NodeReadiness.FindReasons(_lifecycle, _stages);

    /// <summary>
    /// Checks whether this node can stop without harming the cluster. Stopping is always safe before the node joins the quorum.
    /// Thread-safe.
    /// </summary>
    public Task<StopSafety> CheckStopAsync() => _stages?.StopCheck?.RunAsync() ?? Task.FromResult(new StopSafety([], []));

    /// <summary>
    /// Announces a planned shutdown, and waits up to <paramref name="limit"/> until it is safe. Waiting nodes stop one at a time, unless
    /// the cluster can tolerate losing all of them. Thread-safe.
    /// </summary>
    public Task<StopSafety> WaitForStopAsync(TimeSpan limit, CancellationToken aborted) =>
        _stages?.StopCheck?.WaitAsync(limit, aborted) ?? CheckStopAsync();

    /// <summary>
    /// Validates a configuration, and returns it with the node's defaults applied. Throws <see cref="BrokerConfigurationException"/> with a
    /// one-sentence message if the node would not start.
    /// </summary>
    public static NodeConfig Check(NodeConfig config, string baseDirectory, NodeModules? modules = null)
    {
        _ = (LogLevels.From(config), RackAwareReplicas.IsConfigured(config));
        var settings = NodeSettings.From(config, baseDirectory, (modules ?? NodeModules.Default).Listeners);
        new NodeAuthentication(config, TimeProvider.System, NullLogger.Instance, meter: null).Open(settings);
        return settings.WithOwnDefaults(config);
    }

    /// <summary>Returns the logger of an area, which uses the current log levels. Thread-safe.</summary>
    public ILogger LogOf(LogArea area) => _logging.Of(area);

    /// <summary>Returns the permissions of a caller on an HTTP page. Thread-safe.</summary>
    public Access AccessOf(Caller caller, string page) => new(Authorizer, caller, page);

    /// <summary>Returns a module's listeners and their bound addresses; empty until startup completes. Thread-safe.</summary>
    public IReadOnlyList<(string Name, PeerAddress Address)> AddressesOf(ListenerKind kind) =>
        _lifecycle.IsStarted ? [.. Replicas!.Parts.OfType<ModuleHost>().SelectMany(host => host.AddressesOf(kind))] : [];

    /// <summary>Returns a component that a module has installed on this started node. Thread-safe.</summary>
    internal T Part<T>()
        where T : class, INodePart => Replicas!.Parts.Require<T>();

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
        Self = settings.Self;
        DataDirectory = settings.DataDirectory;
        Authentication.Open(settings);
        new IdleSettings(Log).LogStatic(config);
        var stages = _stages = new(DescribePlatform(), settings, Modules, Authorizer, _lifecycle);
        try
        {
            await _lifecycle.AwaitStartAsync(stages.StartAsync(stop), DataDirectory);
            var listeners = Addresses
                .Select(listener => $"{listener.Name}://{listener.Address}")
                .Concat(settings.ControllerListeners.Select(listener => $"{listener.Name}://{listener.Address}"));
            Log.LogNodeStarted(Self, new Duration(time.GetElapsedTime(startedAt)), string.Join(", ", listeners));
        }
        catch (OperationCanceledException) when (stop.IsCancellationRequested)
        {
            // A node that still looks for its cluster has no data.
            await (stages.Replicas is null ? stages.CloseAsync(isClean: false) : StopAsync());
            throw;
        }
        catch (Exception e)
        {
            _lifecycle.OnFailed(e);
            await stages.CloseAsync(isClean: false);
            throw;
        }
    }

    /// <summary>
    /// Shuts down the node: transfers leadership, closes connections, flushes and closes the logs, and records a clean shutdown. Waiting
    /// requests get no response.
    /// </summary>
    public async Task StopAsync()
    {
        var isFirst = !_lifecycle.IsStopping;
        var startedAt = time.GetTimestamp();
        _lifecycle.OnStopping();
        if (isFirst)
            Log.LogNodeStopping(Self);
        if (_stages?.Broker is { } broker)
            await broker.LeaveAsync();
        if (_stages is { } stages)
            await stages.CloseAsync(isClean: true);
        if (isFirst)
            Log.LogNodeStopped(Self, new Duration(time.GetElapsedTime(startedAt)));
    }

    public async ValueTask DisposeAsync() => await StopAsync();

    private NodePlatform DescribePlatform() =>
        new(config, disk, network, time, random)
        {
            Logging = _logging,
            Metrics = _metrics,
            Authentication = Authentication,
            Version = Version,
            Limits = Limits,
            CountOpenFiles = CountOpenFiles,
            OpenCloudStore = OpenCloudStore,
            Probe = Probe,
        };
}
