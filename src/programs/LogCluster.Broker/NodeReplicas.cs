using LogCluster.Broker.Metrics;
using LogCluster.Broker.Parts;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Logging;
using LogCluster.Node.Modules;
using LogCluster.Node.Partitions;
using LogCluster.Node.Replication;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using Microsoft.Extensions.Logging;

namespace LogCluster.Broker;

/// <summary>
/// The startup stage that owns the metadata-driven components: partitions, replication, log maintenance and coordinators. It is empty until
/// the first metadata image arrives. Only a broker starts it, and it is stopped once.
/// </summary>
internal sealed partial class NodeReplicas : IDisposable
{
    private readonly NodeProbe _probe;
    private readonly ILogger _logger;

    private readonly NodeMaintenance _maintenance;
    private Task? _stopped;

    /// <summary>The controller client that producer id allocation and replication share.</summary>
    private ControllerClient? _controller;

    public NodeReplicas(NodeRuntime runtime, NodeStorage storage, NodeConfig config, NodeProbe probe, BrokerMetrics? metrics)
    {
        (_probe, _logger) = (probe, runtime.Logging.Of(LogArea.Storage));
        var self = storage.Meta.NodeId;
        var changed = new ChangedPartitions();
        var rules = new ExtensionPoint<IRecordRules>();
        Live = new LiveConfig(self, config);
        storage.Cordon(config);
        Live.Changed += storage.Cordon;
        Replication = new NodeReplication(self, config, runtime, storage.Directories);
        Live.Changed += Replication.Reconfigure;
        Partitions = new PartitionTable(
            Live,
            storage.Directories,
            probe.Replication(Replication.ContextFor(changed.Note)),
            (topic, configs, owners) => rules.Required.RuleOf(topic, configs, owners)
        )
        {
            RoleChanged = Replication.OnRoleChanged,
            IsrChanged = Replication.OnIsrChanged,
            Misplaced = Replication.OnMisplaced,
            Failed = (partition, reason) => runtime.Failures.Report(FailureDomain.Partition, partition.ToString(), reason),
            SetAside = LogOutdatedLogSetAside,
            DirectoryMissing = LogDirectoryMissing,
            OffsetsSkipped = LogOffsetsSkipped,
        };
        Environment = new(self, config, Live, runtime, Partitions, Replication, metrics?.Meter, rules)
        {
            Injected = probe.Injected,
            CoordinatorLog = probe.CoordinatorLog,
        };
        Groups = Parts.Add(new NodeGroups(Environment, probe, metrics));
        Transactions = Parts.Add(new NodeTransactions(Environment, Groups, probe, metrics));
        _maintenance = new(Environment, changed, metrics);
    }

    public PartEnvironment Environment { get; }

    /// <summary>The coordinators, followed by the components of the modules.</summary>
    public NodeParts Parts { get; } = new();

    public LiveConfig Live { get; }

    public NodeReplication Replication { get; }

    public PartitionTable Partitions { get; }

    public NodeGroups Groups { get; }

    public NodeTransactions Transactions { get; }

    /// <summary>Applies a metadata image to the partitions and all components. Called by the metadata loader.</summary>
    /// <param name="touched">The topics that changed since the last image.</param>
    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        _probe.Published?.Invoke(image);
        Replication.Apply(image);
        Partitions.Apply(_probe.Seen(image), touched);
        Parts.Apply(_probe.Coordinated(image), touched);
    }

    /// <summary>
    /// Marks the logs that are not in the metadata as strays. Called once, before clients can create topics with the same names.
    /// </summary>
    public void SetStraysAside()
    {
        foreach (var stray in Partitions.SetStraysAside())
            LogStraySetAside(stray);
    }

    /// <summary>Begins replication and maintenance, once the metadata has this broker's registration.</summary>
    public void Start(ControllerClient controller)
    {
        _controller = controller;
        Parts.Start(controller);
        _maintenance.Start();
        Replication.Start(Partitions, controller, recovered: Parts.OnLogRecovered);
    }

    /// <summary>Closes the partitions, and aborts requests that wait for coordinators, other brokers or the controller.</summary>
    public async Task AbortWaitsAsync()
    {
        Partitions.Close();
        _controller?.Dispose();
        await Parts.AbortWaitsAsync();
    }

    /// <summary>Stops replication and all parts, after which nothing writes to a log. No request may be in progress.</summary>
    public Task StopAsync() => _stopped ??= StopOnceAsync();

    private async Task StopOnceAsync()
    {
        await Replication.StopAsync();
        await _maintenance.StopAsync();
        await Parts.StopAsync();
        Dispose();
    }

    public void Dispose()
    {
        Replication.Dispose();
        Parts.Dispose();
        _maintenance.Dispose();
    }

    [LoggerMessage(
        EventId = EventIds.OutdatedLogSetAside,
        Level = LogLevel.Warning,
        Message = "An outdated log of {Partition}, from a former topic or an earlier replica, was set aside: "
            + "its directory now ends in -stray"
    )]
    private partial void LogOutdatedLogSetAside(TopicPartition partition);

    [LoggerMessage(
        EventId = EventIds.DirectoryMissing,
        Level = LogLevel.Error,
        Message = "The only replica of {Partition} was in a log directory that is missing (id {Directory}), so it stays offline. Mount "
            + "its disk or correct log.dirs. If it is lost, \"logctl partitions elect-leader --unclean\" continues with an empty log"
    )]
    private partial void LogDirectoryMissing(TopicPartition partition, Uuid directory);

    [LoggerMessage(
        EventId = EventIds.OffsetsSkipped,
        Level = LogLevel.Error,
        Message = "The only replica of {Partition} has lost its last {Count} flushed records, because a segment file was deleted or "
            + "shortened. Their offsets are not reused, and the next record gets offset {Offset}. Restore them from a backup"
    )]
    private partial void LogOffsetsSkipped(TopicPartition partition, long count, long offset);

    [LoggerMessage(
        EventId = EventIds.StraySetAside,
        Level = LogLevel.Warning,
        Message = "The log of {Partition} is not in the metadata and was set aside"
    )]
    private partial void LogStraySetAside(TopicPartition partition);
}
