using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Transactions;
using LogCluster.Metadata.Images;
using LogCluster.Node.Runtime;
using LogCluster.Replication;
using LogCluster.Replication.InSync;
using LogCluster.StateMachines;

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

    /// <summary>Injects bugs into the node layer.</summary>
    public NodeFailpoints Node { get; init; } = NodeFailpoints.None;

    /// <summary>The failpoints and safety rules of features. A module uses the first value of its type, or else its default.</summary>
    public IReadOnlyList<object> Injected { get; init; } = [];
}
