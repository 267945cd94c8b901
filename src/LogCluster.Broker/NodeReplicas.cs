using LogCluster.Broker.Controllers;
using LogCluster.Broker.Coordination;
using LogCluster.Broker.Groups;
using LogCluster.Broker.Logging;
using LogCluster.Broker.Metrics;
using LogCluster.Broker.Partitions;
using LogCluster.Broker.Replication;
using LogCluster.Broker.Runtime;
using LogCluster.Broker.Settings;
using LogCluster.Broker.Transactions;
using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using Microsoft.Extensions.Logging;

namespace LogCluster.Broker;

/// <summary>
/// A stage of a node: what follows the cluster's metadata. That is its partitions, their replication and maintenance, and the groups that
/// it coordinates. Empty until the first image arrives. Started only on a broker; stopped once.
/// </summary>
internal sealed partial class NodeReplicas : IDisposable
{
    private readonly NodeRuntime _runtime;
    private readonly NodeProbe _probe;
    private readonly ILogger _logger;
    private readonly CoordinatorLeadership _groupLeadership;
    private readonly CoordinatorLeadership _transactionLeadership;
    private readonly BrokerConnections _markerConnections;
    private readonly BrokerConnections _confirmationConnections;
    private readonly MarkerSender _markerSender;
    private readonly LogMaintenance _maintenance;
    private readonly LogCleaner _cleaner;
    private readonly LogScrubber _scrubber;

    /// <summary>Producer ids and replication share this client.</summary>
    private ControllerClient? _controller;

    public NodeReplicas(NodeRuntime runtime, NodeStorage storage, NodeConfig config, NodeProbe probe, BrokerMetrics? metrics)
    {
        (_runtime, _probe, _logger) = (runtime, probe, runtime.Logging.Of(LogArea.Storage));
        var self = storage.Meta.NodeId;
        var changed = new ChangedPartitions();
        Live = new LiveConfig(self, config);
        storage.Cordon(config);
        Live.Changed += storage.Cordon;
        Replication = new NodeReplication(self, config, runtime, storage.Directories);
        Live.Changed += Replication.Reconfigure;
        Partitions = new PartitionTable(Live, storage.Directories, probe.Replication(Replication.ContextFor(changed.Note)))
        {
            RoleChanged = Replication.OnRoleChanged,
            IsrChanged = Replication.OnIsrChanged,
            Misplaced = Replication.OnMisplaced,
            Failed = (partition, reason) => runtime.Failures.Report(FailureDomain.Partition, partition.ToString(), reason),
            SetAside = LogOutdatedLogSetAside,
            DirectoryMissing = LogDirectoryMissing,
        };
        var groupLogger = runtime.Logging.Of(LogArea.Groups);
        var groupSettings = probe.Groups(GroupSettings.From(config)) with
        {
            Rebalanced = rebalance =>
            {
                groupLogger.Report(rebalance);
                metrics?.Rebalanced(rebalance);
            },
            Waiting = groupLogger.Report,
        };
        Groups = new GroupCoordinator(groupSettings, runtime.Time, runtime.OwnRandom(), (shard, reason) =>
            runtime.Failures.Report(FailureDomain.Coordinator, shard.ToString(), reason)
        );
        Groups.IsAssigned = index => Leads(self, InternalTopic.Offsets.Name, index);
        _groupLeadership = new CoordinatorLeadership(
            InternalTopic.Offsets.Name,
            Groups,
            self,
            Partitions,
            probe.CoordinatorLog,
            runtime.Time
        )
        {
            Moved = groupLogger.LogGroupsMoved,
            Loaded = groupLogger.LogGroupsLoaded,
        };

        ProducerIds = new ProducerIdPool(self, () => Replication.OwnEpoch);
        Markers = new MarkerWriter(Partitions, Groups);
        _markerConnections = new BrokerConnections($"markers-{self}", Replication.AddressOf, runtime.Network, runtime.Time);
        _markerSender = new MarkerSender(self, Markers, _markerConnections, () => Replication.Image, runtime);
        var transactionLogger = runtime.Logging.Of(LogArea.Transactions);
        var transactionSettings = TransactionSettings.From(
            config,
            () => Replication.Image.Features.GetValueOrDefault(FeatureLevels.TransactionVersionName),
            ProducerIds.TryNextAsync,
            ended => _markerSender.Send(ended, Transactions!)
        ) with
        {
            Ended = ended =>
            {
                transactionLogger.Report(ended);
                metrics?.Ended(ended);
            },
        };
        Transactions = new TransactionCoordinator(probe.Transactions(transactionSettings), runtime.Time, (shard, reason) =>
            runtime.Failures.Report(FailureDomain.Coordinator, shard.ToString(), reason)
        );
        Transactions.IsAssigned = index => Leads(self, InternalTopic.Transactions.Name, index);
        _transactionLeadership = new CoordinatorLeadership(
            InternalTopic.Transactions.Name,
            Transactions,
            self,
            Partitions,
            probe.CoordinatorLog,
            runtime.Time
        )
        {
            Moved = transactionLogger.LogTransactionsMoved,
            Loaded = transactionLogger.LogTransactionsLoaded,
        };
        _confirmationConnections = new BrokerConnections($"transactions-{self}", Replication.AddressOf, runtime.Network, runtime.Time);
        Confirmations = new PartitionVerifier(self, Transactions, _confirmationConnections, () => Replication.Image, runtime.Time);
        _maintenance = new LogMaintenance(Partitions, changed, storage.Directories, config, runtime);
        _cleaner = new LogCleaner(Partitions, Live, runtime);
        metrics?.Observe(_cleaner);
        _scrubber = new LogScrubber(Partitions, Live, runtime);
    }

    /// <summary>The image that the coordinators got last. Used by the metadata loader only.</summary>
    private MetadataImage _applied = MetadataImage.Empty;

    public LiveConfig Live { get; }

    public NodeReplication Replication { get; }

    public PartitionTable Partitions { get; }

    public GroupCoordinator Groups { get; }

    public TransactionCoordinator Transactions { get; }

    public MarkerWriter Markers { get; }

    public PartitionVerifier Confirmations { get; }

    public ProducerIdPool ProducerIds { get; }

    /// <summary>Brings partitions and groups to the state of the image. Called by the metadata loader.</summary>
    /// <param name="touched">The topics that changed since the last image.</param>
    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        _probe.Published?.Invoke(image);
        Replication.Apply(image);
        Partitions.Apply(_probe.Seen(image), touched);
        var coordinated = _probe.Coordinated(image);
        if (
            touched
                .Where(id => coordinated.FindTopic(id) is null && _applied.FindTopic(id) is not null)
                .ToDictionary(id => id, id => _applied.FindTopic(id)!.Name) is
            { Count: > 0 } deleted
        )
            Groups.OnTopicsDeleted(new DeletedTopics(deleted));
        _applied = coordinated;
        _groupLeadership.Apply(coordinated, touched);
        _transactionLeadership.Apply(coordinated, touched);
    }

    /// <summary>By the newest image, which arrives before partitions and coordinators change their roles.</summary>
    private bool Leads(NodeId self, string topic, int index) =>
        Replication.Image.FindTopic(topic)?.Partitions.GetValueOrDefault(index)?.Leader == self;

    /// <summary>Sets logs aside that the metadata does not know. Called once, before clients can create topics of the same names.</summary>
    public void SetStraysAside()
    {
        foreach (var stray in Partitions.SetStraysAside())
            LogStraySetAside(stray);
    }

    /// <summary>Begins replication and maintenance, once the metadata has this broker's registration.</summary>
    public void Start(ControllerClient controller)
    {
        _maintenance.Start(_runtime.Loops);
        _cleaner.Start();
        _scrubber.Start();
        ProducerIds.Controller = _controller = controller;
        Replication.Start(Partitions, controller, () =>
        {
            _groupLeadership.Refresh();
            _transactionLeadership.Refresh();
        });
    }

    /// <summary>
    /// Closes the partitions, and ends whatever else a request may wait for: coordinators, other brokers, and the controller.
    /// </summary>
    public async Task AbortWaitsAsync()
    {
        Partitions.Close();
        _controller?.Dispose();
        _confirmationConnections.Dispose();
        _markerSender.Dispose();
        await Transactions.StopAsync();
        await Groups.StopAsync();
    }

    /// <summary>After this nothing writes to a log. No request may be under way.</summary>
    public async Task StopAsync()
    {
        await Replication.StopAsync();
        await _maintenance.StopAsync();
        await _cleaner.StopAsync();
        await _scrubber.StopAsync();
        Dispose();
    }

    public void Dispose()
    {
        Replication.Dispose();
        _maintenance.Dispose();
        _cleaner.Dispose();
        _scrubber.Dispose();
        _markerSender.Dispose();
        _markerConnections.Dispose();
        _confirmationConnections.Dispose();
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
        Message = "The only replica of {Partition} was in a log "
            + "directory that is missing (id {Directory}), so it stays offline. Mount its disk or correct log.dirs. If it is lost, "
            + "\"logctl partitions elect-leader --unclean\" goes on with an empty log"
    )]
    private partial void LogDirectoryMissing(TopicPartition partition, Uuid directory);

    [LoggerMessage(
        EventId = EventIds.StraySetAside,
        Level = LogLevel.Warning,
        Message = "The log of {Partition} is not in the metadata and was set aside"
    )]
    private partial void LogStraySetAside(TopicPartition partition);
}
