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
using LogCluster.RocketMq.Runtime;
using LogCluster.SchemaRegistry.Log;
using LogCluster.Standby.Runtime;
using LogCluster.StateMachines;
using LogCluster.Tiering.Segments;

namespace LogCluster.Broker.Parts;

/// <summary>
/// Hooks that let the simulator observe a node, and inject bugs to prove that its checkers detect them. Production uses the defaults. Each
/// callback runs on the thread of the code that it observes or replaces.
/// </summary>
internal sealed record NodeProbe
{
    /// <summary>Called for every failure that a unit of the node reports.</summary>
    public Action<FailureDomain, string, Exception>? Failed { get; init; }

    /// <summary>Called for every image before the node applies it.</summary>
    public Action<MetadataImage>? Published { get; init; }

    /// <summary>Replaces the metadata image that the partitions receive.</summary>
    public Func<MetadataImage, MetadataImage> Seen { get; init; } = image => image;

    /// <summary>Replaces the partitions' replication context, including its safety rules.</summary>
    public Func<ReplicationContext, ReplicationContext> Replication { get; init; } = context => context;

    /// <summary>Replaces the metadata image that the coordinators and other node components receive.</summary>
    public Func<MetadataImage, MetadataImage> Coordinated { get; init; } = image => image;

    /// <summary>Replaces the group coordinator's settings, including its safety rules.</summary>
    public Func<GroupSettings, GroupSettings> Groups { get; init; } = settings => settings;

    /// <summary>Replaces the transaction coordinator's settings, including its safety rules.</summary>
    public Func<TransactionSettings, TransactionSettings> Transactions { get; init; } = settings => settings;

    /// <summary>Replaces the sender of transaction markers.</summary>
    public Func<IMarkerSender, IMarkerSender> Markers { get; init; } = sender => sender;

    /// <summary>Injects bugs into the controller's state machine host.</summary>
    public HostRules ControllerHost { get; init; } = HostRules.Default;

    /// <summary>Replaces the log that a group, transaction or share coordinator writes to.</summary>
    public Func<IReplicatedLog, IReplicatedLog> CoordinatorLog { get; init; } = log => log;

    /// <summary>Injects bugs into share partitions.</summary>
    public QueueRules Queues { get; init; } = QueueRules.Default;

    /// <summary>Injects bugs into exchanges.</summary>
    public ExchangeRules Exchanges { get; init; } = ExchangeRules.Default;

    /// <summary>Injects bugs into the gateway.</summary>
    public GatewayFailpoints Gateway { get; init; } = GatewayFailpoints.None;

    /// <summary>Injects bugs into AMQP.</summary>
    public AmqpFailpoints Amqp { get; init; } = AmqpFailpoints.None;

    /// <summary>Injects bugs into the RocketMQ protocol.</summary>
    public RocketMqFailpoints RocketMq { get; init; } = RocketMqFailpoints.None;

    /// <summary>Injects bugs into the schema registry.</summary>
    public RegistryFailpoints Registry { get; init; } = RegistryFailpoints.None;

    /// <summary>Injects bugs into tiered storage.</summary>
    public TieringRules Tiering { get; init; } = TieringRules.Default;

    /// <summary>Injects bugs into the node layer.</summary>
    public NodeFailpoints Node { get; init; } = NodeFailpoints.None;

    /// <summary>Injects bugs into backups.</summary>
    public BackupFailpoints Backup { get; init; } = BackupFailpoints.None;

    /// <summary>Injects bugs into a standby and its source.</summary>
    public StandbyFailpoints Standby { get; init; } = StandbyFailpoints.None;

    /// <summary>The values that modules look up by type.</summary>
    public IReadOnlyList<object> ForModules => [Queues, Exchanges, Gateway, Amqp, RocketMq, Registry, Tiering, Backup, Standby];
}
