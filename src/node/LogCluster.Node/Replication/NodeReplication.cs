using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Controllers;
using LogCluster.Node.Logging;
using LogCluster.Node.Partitions;
using LogCluster.Node.Runtime;
using LogCluster.Replication.InSync;
using LogCluster.Storage;
using LogCluster.Storage.Directories;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Replication;

/// <summary>
/// Runs a node's replica fetchers, ISR changes and log directory moves, and sends the related reports to the controller. Created before the
/// partitions, started after the broker's registration, stopped once.
/// </summary>
public sealed class NodeReplication : IDisposable
{
    private readonly ClusterClock _clock;
    private readonly ImageBrokers _brokers;
    private readonly string _listener;
    private readonly ReplicaFetchers _fetchers;
    private readonly DirectoryAssignments _assignments;
    private readonly ReplicaRecovery _recovery;
    private readonly TimeSpan _lagMax;
    private readonly NodeId _self;
    private readonly TimeProvider _time;
    private readonly BackgroundLoops _loops;
    private readonly IsrEvents _isrEvents;
    private readonly ILogger _logger;
    private readonly List<Task> _running = [];
    private readonly Lock _lock = new();
    private ControllerClient? _controller;
    private volatile InSyncChangeQueue? _changes;
    private IsrMaintenance? _maintenance;
    private bool _mayStart;
    private bool _leadsOthers;

    public NodeReplication(NodeId self, NodeConfig config, NodeRuntime runtime, LogDirectorySet directories)
    {
        _self = self;
        _time = runtime.Time;
        _clock = runtime.Clock;
        _loops = runtime.Loops;
        _logger = runtime.Logging.Of(LogArea.Replication);
        _lagMax = NodeConfig.ForTimer(config.ReplicaLagTimeMax);
        _brokers = new ImageBrokers(self);
        _assignments = new DirectoryAssignments(self, _brokers, _time);
        _isrEvents = new IsrEvents(_brokers, _time, _logger);
        Quotas = new ReplicationQuotas(config, _time);
        Moves = new DirectoryMoves(self, directories, _assignments, _brokers, Quotas.Moves, _time, runtime.Logging.Of(LogArea.Storage));
        var fetching = FetcherSettings.From(config);
        _listener = fetching.Listener;
        _recovery = new ReplicaRecovery(
            self,
            _assignments,
            new DamageRepair(self, _brokers, fetching, runtime.ToBrokers, _time),
            new ReplicaRefetches(self, _time, _logger),
            runtime.Failures,
            _time,
            _logger
        );
        _fetchers = new ReplicaFetchers(
            self,
            _brokers,
            runtime.ToBrokers,
            runtime.Network,
            fetching,
            Quotas.Follower,
            _recovery.ReportFailure,
            _time,
            _logger,
            _loops
        )
        {
            Interleave = runtime.Failpoints.InterleaveFetcher,
        };
        BrokerRestarted += _fetchers.Disconnect;
    }

    /// <summary>
    /// Creates the replication context that all local partitions share. <paramref name="changed"/> is called for each partition whose log
    /// changed.
    /// </summary>
    public ReplicationContext ContextFor(Action<Partition> changed) =>
        new(_self, _time, _brokers)
        {
            ReplicaLagMsMax = (long)_lagMax.TotalMilliseconds,
            TimestampOf = _clock.TimestampOf,
            Changed = changed,
            Proposed = partition => _changes?.Submit(partition),
            ReplicaFailed = _recovery.ReportFailure,
            RefetchChanged = _recovery.OnRefetchChanged,
        };

    public ReplicationQuotas Quotas { get; }

    public DirectoryMoves Moves { get; }

    /// <summary>Applies a change of the dynamic configuration. Called by the metadata loader.</summary>
    public void Reconfigure(NodeConfig current)
    {
        Quotas.Apply(current);
        _fetchers.Resize(current.NumReplicaFetchers);
    }

    /// <summary>The newest image.</summary>
    public MetadataImage Image => _brokers.Image;

    /// <summary>The epoch of this broker's registration.</summary>
    public long OwnEpoch => _brokers.OwnEpoch;

    /// <summary>Lets partition leaders check whether this broker is in contact with the controller.</summary>
    public void UseGate(FencingGate gate) => _brokers.Gate = gate;

    /// <inheritdoc cref="FencingGate.IsInDoubt"/>
    public bool IsInDoubt => _brokers.IsInDoubt;

    /// <summary>Begins a controlled shutdown: waits briefly until the followers have all records acknowledged with acks=1.</summary>
    public Task PrepareHandoverAsync(IEnumerable<Partition> partitions)
    {
        _brokers.IsLeaving = true;
        return partitions.Where(partition => partition.LeadsOthers).Select(led => led.Producing.DrainAsync()).ToList().InOrderAsync();
    }

    /// <summary>Returns another broker's inter-broker address; null if the metadata contains none.</summary>
    public PeerAddress? AddressOf(NodeId broker) => _brokers.AddressOf(broker, _listener);

    /// <summary>
    /// Updates the broker list from a new image. Call it before the partitions apply the image, because they check which brokers may join
    /// the ISR.
    /// </summary>
    public void Apply(MetadataImage image)
    {
        var before = _brokers.Image.Brokers;
        _brokers.Image = image;
        if (ReferenceEquals(before, image.Brokers))
            return;
        foreach (var broker in image.Brokers.Values)
        {
            if (before.TryGetValue(broker.Id, out var former) && former.Epoch != broker.Epoch)
                BrokerRestarted?.Invoke(broker.Id);
        }
    }

    /// <summary>
    /// Called by the metadata loader when a broker has registered again. Its host name may now refer to another machine, so requests on old
    /// connections would wait until they time out.
    /// </summary>
    public Action<NodeId>? BrokerRestarted { get; set; }

    /// <summary>Reports the replica's directory to the controller.</summary>
    public void OnMisplaced(Partition partition, Uuid directory) =>
        _assignments.Assign(partition.TopicId, partition.TopicPartition.Partition, directory);

    public void OnIsrChanged(Partition partition, ImmutableArray<NodeId> formerIsr) => _isrEvents.OnChanged(partition, formerIsr);

    public void OnRoleChanged(Partition partition)
    {
        if (partition.Log.UnknownOutcomes is { } unknown)
            partition.Faults.ReportDamage(unknown.DamagedOffset);
        if (partition.Log.FindLostStart() is { } lostOffset)
            partition.Faults.ReportDamage(lostOffset);
        _fetchers.OnRoleChanged(partition);
        if (partition.Log.Marks.RequiresRefetch)
            _recovery.OnRefetchChanged(partition);
        lock (_lock)
        {
            _leadsOthers |= partition.LeadsOthers;
            StartLoops();
        }
    }

    private void StartLoops()
    {
        if (!_mayStart || !_leadsOthers || _changes is not { } changes || _maintenance is not { } maintenance)
            return;
        _mayStart = false;
        _running.Add(_loops.RunAsync("in-sync changes", changes.RunAsync));
        _running.Add(_loops.RunAsync("in-sync upkeep", maintenance.RunAsync));
    }

    /// <summary>Starts replication. The broker must already be registered, because each fetch contains its broker epoch.</summary>
    /// <param name="recovered">Called after a log was created that could not be created before.</param>
    public void Start(PartitionTable partitions, ControllerClient controller, Action recovered)
    {
        _controller = controller;
        lock (_lock)
        {
            _changes = new InSyncChangeQueue(new ControllerInSyncChanges(_self, _brokers, controller), _time);
            _maintenance = new IsrMaintenance(partitions, _lagMax, _time);
            _mayStart = true;
            StartLoops();
        }

        _ = _loops.RunAsync("isr events", _isrEvents.RunAsync);
        _ = _loops.RunAsync("directory assignments", () => _assignments.RunAsync(controller));
        var recovery = _loops.RunAsync("replica recovery", () =>
        {
            // It locks the partition table, which calls OnRoleChanged under its lock.
            Invariant.Check(!_lock.IsHeldByCurrentThread);
            return _recovery.RunAsync(partitions, recovered);
        });
        var repair = _loops.RunAsync("replica repair", () => _recovery.RepairAsync(partitions));
        var moves = _loops.RunAsync("directory moves", () => Moves.RunAsync(partitions));
        lock (_lock)
            _running.AddRange([recovery, repair, moves]);
        _fetchers.Start();
    }

    public async Task StopAsync()
    {
        _assignments.Stop();
        _isrEvents.Stop();
        _recovery.Stop();
        Moves.Stop();
        await _fetchers.StopAsync();
        _maintenance?.Stop();
        _changes?.Stop();
        // A change of an ISR may be waiting for a controller that never comes back.
        _controller?.Dispose();
        Task[] running;
        lock (_lock)
        {
            _mayStart = false;
            running = [.. _running];
        }

        await Task.WhenAll(running);
    }

    public void Dispose()
    {
        _maintenance?.Dispose();
        _changes?.Dispose();
    }
}

/// <summary>
/// Provides broker registrations from the latest metadata image. The metadata loader sets it before partitions apply the image; any thread
/// may read it.
/// </summary>
public sealed class ImageBrokers(NodeId self) : IReplicaBrokers
{
    private volatile MetadataImage _image = MetadataImage.Empty;

    public MetadataImage Image
    {
        get => _image;
        set => _image = value;
    }

    /// <summary>The fencing gate, which tracks contact with the controller; null until the broker starts its services.</summary>
    public FencingGate? Gate { get; set; }

    public bool IsLeaving { get; set; }

    public bool IsInDoubt => Gate?.IsInDoubt != false;

    /// <summary>The address of a broker on one of its listeners; null when the metadata has none.</summary>
    public PeerAddress? AddressOf(NodeId broker, string listener) =>
        _image.Brokers.GetValueOrDefault(broker)?.Endpoints.FirstOrDefault(one => one.Listener == listener) is { } endpoint
            ? new PeerAddress(endpoint.Host, endpoint.Port)
            : null;

    public long OwnEpoch => _image.Brokers.TryGetValue(self, out var own) ? own.Epoch : InSyncMember.UnknownEpoch;

    public long? EligibleEpochOf(NodeId broker) => _image.Brokers.TryGetValue(broker, out var known) && known.IsActive ? known.Epoch : null;
}
