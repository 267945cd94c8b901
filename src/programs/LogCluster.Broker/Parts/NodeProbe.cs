using LogCluster.Backup.Runtime;
using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Transactions;
using LogCluster.DeliveryEngine.Exchanges;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.KafkaApi.Gateway;
using LogCluster.Metadata.Images;
using LogCluster.Node.Runtime;
using LogCluster.QueueService.Runtime;
using LogCluster.Replication;
using LogCluster.Replication.InSync;
using LogCluster.SchemaRegistry.Log;
using LogCluster.StateMachines;
using LogCluster.Tiering.Segments;

namespace LogCluster.Broker.Parts;

/// <summary>
/// Lets the simulator observe a node, and plant defects to prove that its checkers notice them. Production uses none of it. Each callback
/// runs on the thread of what it watches or replaces.
/// </summary>
internal sealed record NodeProbe
{
    /// <summary>Called for every failure that a unit of the node reports.</summary>
    public Action<FailureDomain, string, Exception>? Failed { get; init; }

    /// <summary>Called for every image before the node applies it.</summary>
    public Action<MetadataImage>? Published { get; init; }

    /// <summary>Replaces the image that partitions get.</summary>
    public Func<MetadataImage, MetadataImage> Seen { get; init; } = image => image;

    /// <summary>Replaces what partitions share, with the rules of replication.</summary>
    public Func<ReplicationContext, ReplicationContext> Replication { get; init; } = context => context;

    /// <summary>Replaces the image that the group coordinator gets.</summary>
    public Func<MetadataImage, MetadataImage> Coordinated { get; init; } = image => image;

    /// <summary>Replaces the settings of the group coordinator, with its rules.</summary>
    public Func<GroupSettings, GroupSettings> Groups { get; init; } = settings => settings;

    /// <summary>Replaces the settings of the transaction coordinator, with its rules.</summary>
    public Func<TransactionSettings, TransactionSettings> Transactions { get; init; } = settings => settings;

    /// <summary>Replaces the sender of transaction markers.</summary>
    public Func<IMarkerSender, IMarkerSender> Markers { get; init; } = sender => sender;

    /// <summary>Replaces the rules of the host of this node's controller.</summary>
    public HostFailpoints ControllerHost { get; init; } = HostFailpoints.None;

    /// <summary>Replaces the log that a group coordinator writes to.</summary>
    public Func<IReplicatedLog, IReplicatedLog> CoordinatorLog { get; init; } = log => log;

    /// <summary>Replaces the rules of share partitions.</summary>
    public QueueFailpoints Queues { get; init; } = QueueFailpoints.None;

    /// <summary>Replaces the rules of exchanges.</summary>
    public ExchangeFailpoints Exchanges { get; init; } = ExchangeFailpoints.None;

    /// <summary>Injects bugs into the gateway.</summary>
    public GatewayFailpoints Gateway { get; init; } = GatewayFailpoints.None;

    /// <summary>Replaces the rules of AMQP.</summary>
    public AmqpFailpoints Amqp { get; init; } = AmqpFailpoints.None;

    /// <summary>Injects bugs into the schema registry.</summary>
    public RegistryFailpoints Registry { get; init; } = RegistryFailpoints.None;

    /// <summary>Replaces the rules of tiered storage.</summary>
    public TieringFailpoints Tiering { get; init; } = TieringFailpoints.None;

    /// <summary>Injects a bug: the node deletes by its wall clock, whatever the other nodes report.</summary>
    public bool TrustsOwnClock { get; init; }

    /// <summary>Replaces the rules of backups.</summary>
    public BackupFailpoints Backup { get; init; } = BackupFailpoints.None;
}
