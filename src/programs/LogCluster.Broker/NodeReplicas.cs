using LogCluster.Broker.Metrics;
using LogCluster.Broker.Parts;
using LogCluster.Core;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Logging;
using LogCluster.Node.Partitions;
using LogCluster.Node.Replication;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Storage.Objects;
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

    /// <summary>The components in dependency order. They stop in reverse order.</summary>
    private readonly INodePart[] _parts;

    /// <summary>The controller client that producer id allocation and replication share.</summary>
    private ControllerClient? _controller;

    public NodeReplicas(
        NodeRuntime runtime,
        NodeStorage storage,
        NodeConfig config,
        NodeProbe probe,
        BrokerMetrics? metrics,
        (BucketSettings Settings, IObjectStore Store)? bucket,
        Func<BucketAddress, IObjectStore> openStore
    )
    {
        (_probe, _logger) = (probe, runtime.Logging.Of(LogArea.Storage));
        var self = storage.Meta.NodeId;
        var changed = new ChangedPartitions();
        Live = new LiveConfig(self, config);
        storage.Cordon(config);
        Live.Changed += storage.Cordon;
        Replication = new NodeReplication(self, config, runtime, storage.Directories);
        Live.Changed += Replication.Reconfigure;
        Partitions = new PartitionTable(
            Live,
            storage.Directories,
            probe.Replication(Replication.ContextFor(changed.Note)),
            InstructionReader.For
        )
        {
            RoleChanged = Replication.OnRoleChanged,
            IsrChanged = Replication.OnIsrChanged,
            Misplaced = Replication.OnMisplaced,
            Failed = (partition, reason) => runtime.Failures.Report(FailureDomain.Partition, partition.ToString(), reason),
            SetAside = LogOutdatedLogSetAside,
            DirectoryMissing = LogDirectoryMissing,
        };
        var node = new PartEnvironment(self, config, Live, runtime, Partitions, Replication, probe, metrics);
        Groups = new NodeGroups(node);
        Transactions = new NodeTransactions(node, Groups.Coordinator);
        Amqp = new NodeAmqp(node);
        Queues = new NodeQueues(node, Groups.Coordinator, Transactions.ProducerIds, declarations: Amqp);
        Exchanges = new NodeExchanges(node, Transactions.ProducerIds);
        Tiering = bucket is var (place, store) ? new NodeTiering(node, place, store) : null;
        Backup = new NodeBackup(node, openStore);
        INodePart[] tiering = Tiering is null ? [] : [Tiering];
        Schemas = new NodeSchemas(node);
        _parts = [Groups, Transactions, Schemas, Queues, Exchanges, Amqp, .. tiering, Backup, new NodeMaintenance(node, changed, Live)];
    }

    public LiveConfig Live { get; }

    public NodeReplication Replication { get; }

    public PartitionTable Partitions { get; }

    public NodeGroups Groups { get; }

    public NodeTransactions Transactions { get; }

    public NodeQueues Queues { get; }

    public NodeExchanges Exchanges { get; }

    public NodeAmqp Amqp { get; }

    public NodeBackup Backup { get; }

    public NodeSchemas Schemas { get; }

    /// <summary>The tiered storage component; null if the node has no object store.</summary>
    public NodeTiering? Tiering { get; }

    /// <summary>Returns the broker-wide problem of tiered storage, as a clause, or null.</summary>
    public string? DescribeStoreProblem() =>
        Tiering is null
            ? NodeTiering.DescribeMissingStore(
                Replication.Image,
                Partitions.All.Select(replica => replica.TopicPartition.Topic),
                Live.Current
            )
            : Tiering.Problem;

    /// <summary>Applies a metadata image to the partitions and all components. Called by the metadata loader.</summary>
    /// <param name="touched">The topics that changed since the last image.</param>
    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        _probe.Published?.Invoke(image);
        Replication.Apply(image);
        Partitions.Apply(_probe.Seen(image), touched);
        var coordinated = _probe.Coordinated(image);
        foreach (var part in _parts)
            part.Apply(coordinated, touched);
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
        foreach (var part in _parts)
            part.Start(controller);
        Replication.Start(Partitions, controller, recovered: () => Array.ForEach(_parts, part => part.OnLogRecovered()));
    }

    /// <inheritdoc cref="INodePart.DrainAsync"/>
    public async Task DrainAsync()
    {
        foreach (var draining in Array.ConvertAll(_parts, part => part.DrainAsync()))
            await draining;
    }

    /// <summary>Closes the partitions, and aborts requests that wait for coordinators, other brokers or the controller.</summary>
    public async Task AbortWaitsAsync()
    {
        Partitions.Close();
        _controller?.Dispose();
        foreach (var part in Enumerable.Reverse(_parts))
            await part.AbortWaitsAsync();
    }

    /// <summary>Stops replication and all parts, after which nothing writes to a log. No request may be in progress.</summary>
    public async Task StopAsync()
    {
        await Replication.StopAsync();
        foreach (var part in Enumerable.Reverse(_parts))
            await part.StopAsync();
        Dispose();
    }

    public void Dispose()
    {
        Replication.Dispose();
        foreach (var part in _parts.OfType<IDisposable>())
            part.Dispose();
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
        EventId = EventIds.StraySetAside,
        Level = LogLevel.Warning,
        Message = "The log of {Partition} is not in the metadata and was set aside"
    )]
    private partial void LogStraySetAside(TopicPartition partition);
}
