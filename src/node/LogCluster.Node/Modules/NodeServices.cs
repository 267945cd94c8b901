using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Authorization;
using LogCluster.Node.Clients;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Groups;
using LogCluster.Node.Logging;
using LogCluster.Node.Quotas;
using LogCluster.Node.Records;
using LogCluster.Node.Rpc;
using LogCluster.Node.Settings;
using LogCluster.Node.Transactions;

namespace LogCluster.Node.Modules;

/// <summary>
/// The startup stage that creates the protocol-independent client services. Modules and the Kafka API pass them to their
/// handlers. All services are thread-safe.
/// </summary>
public sealed class NodeServices
{
    private readonly TopicCreator _creator;
    private readonly NodeConfig _config;

    public NodeServices(
        PartEnvironment node,
        NodeSettings settings,
        string clusterId,
        GroupCoordinator groups,
        TransactionServices transactions,
        MetadataQuorum quorum,
        MetadataCache metadata,
        Authorizer authorizer,
        RecordMetrics? recordMetrics,
        QuotaMetrics? quotaMetrics
    )
    {
        var (runtime, config) = (node.Runtime, node.Config);
        (_config, Settings, ClusterId, Groups, Transactions) = (config, settings, clusterId, groups, transactions);
        (BrokerCalls, ControllerCalls) = (new(authorizer), new(authorizer));
        quorum.AddTo(ControllerCalls);
        LocalController = quorum.LocalClient();
        Metadata = metadata;
        Authorizer = authorizer;
        var timeout = config.ControllerSocketTimeout;
        Controller = quorum.OpenClient("admin", timeout, timeout, waitsUntilApplied: true);
        _creator = new TopicCreator(Controller, metadata, config, settings);
        Topics = new(_creator, Controller, metadata, authorizer, config);
        ManagedTopics = new(Topics, Controller, metadata, () => node.Replication.Image, node.Live, runtime.Time);
        OffsetsTopic = TopicOf(SystemTopic.Offsets, runtime.Logging.Of(LogArea.Groups).LogOffsetsTopicMissing);
        TransactionTopic = TopicOf(SystemTopic.Transactions, runtime.Logging.Of(LogArea.Transactions).LogTransactionTopicMissing);

        Partitions = new(settings.Self, node.Partitions, metadata);
        Quotas = new(metadata, node.Live, authorizer, runtime.Time, quotaMetrics)
        {
            Log = new(runtime.Logging.Of(LogArea.Network), runtime.Time),
        };
        Traffic = new(runtime.Time);
        var context = new RecordContext(Partitions, authorizer, Quotas, Traffic, recordMetrics, runtime.Budgets.Waiting, runtime.Time)
        {
            Failpoints = runtime.Failpoints,
        };
        var nearby = RackAwareReplicas.IsConfigured(config) ? new RackAwareReplicas(settings.Self, metadata) : null;
        var headroom = new DiskHeadroom(node.Partitions, ForwardingBacklog, runtime.Logging.Of(LogArea.Storage));
        InvalidRecords = new(runtime.Logging.Of(LogArea.Network), runtime.Time);
        Partitioners = new(metadata, Controller, runtime.Time);
        var limits = new ProducerLimits(metadata, Partitions, runtime);
        Produce = new(context, transactions.Verifier, limits, headroom, InvalidRecords, Partitioners, node.Live, SchemaGuard);
        Records = context;
        Owners = new(context);
        DeletionSurvey = new(node, context.Readers, groups, Controller, metadata);
        Topics.BeforeDeletion = DeletionSurvey.RunAsync;

        Gate = new(runtime.Time, config.BrokerHeartbeatInterval * 2);
        node.Replication.UseGate(Gate);
        Listeners = new(runtime, Gate, Quotas);
        Clients = new(Listeners, authorizer);
        Fetch = new(context, new(node.Replication.Quotas, runtime.Budgets.InterBroker, nearby, Gate), config.FetchMaxBytes, node.Live);
        Deletion = new(context, runtime.Network);
    }

    public NodeSettings Settings { get; }

    public string ClusterId { get; }

    public GroupCoordinator Groups { get; }

    public TransactionServices Transactions { get; }

    /// <summary>The handler table for internal RPC calls on the broker listeners.</summary>
    public RpcTable BrokerCalls { get; }

    /// <summary>The handler table for internal RPC calls on the controller listeners.</summary>
    public RpcTable ControllerCalls { get; }

    /// <summary>Runs requests on this node's controller, without forwarding them.</summary>
    public ControllerClient LocalController { get; }

    public MetadataCache Metadata { get; }

    public Authorizer Authorizer { get; }

    /// <summary>Forwards client requests to the active controller.</summary>
    public ControllerClient Controller { get; }

    public TopicService Topics { get; }

    public ManagedTopics ManagedTopics { get; }

    public DeletionSurvey DeletionSurvey { get; }

    public CoordinatorTopic OffsetsTopic { get; }

    public CoordinatorTopic TransactionTopic { get; }

    /// <summary>
    /// Pauses client requests after two heartbeat intervals without a controller response. The session timeout is longer, so the gate
    /// closes before the broker's session expires.
    /// </summary>
    public FencingGate Gate { get; }

    public ClientListeners Listeners { get; }

    public PartitionFinder Partitions { get; }

    public ClientQuotas Quotas { get; }

    public TrafficHistory Traffic { get; }

    public ClientDirectory Clients { get; }

    public ProduceService Produce { get; }

    public InvalidRecords InvalidRecords { get; }

    public PartitionerDetector Partitioners { get; }

    public FetchService Fetch { get; }

    public DeletionService Deletion { get; }

    public OwnerGuard Owners { get; }

    /// <summary>
    /// The authorization, quota and metrics components from which a module builds its own record service. Never pass them to a protocol.
    /// </summary>
    public RecordContext Records { get; }

    public ExtensionPoint<ISchemaGuard> SchemaGuard { get; } = new();

    public ExtensionPoint<IForwardingBacklog> ForwardingBacklog { get; } = new();

    public ExtensionPoint<IShareProgress> ShareProgress { get; } = new();

    /// <summary>Returns a system topic that is created on first use.</summary>
    /// <param name="reportMissing">Receives the reason if the topic cannot be created.</param>
    public CoordinatorTopic TopicOf(SystemTopic kind, Action<string> reportMissing) =>
        new(kind, Metadata, _creator, _config, reportMissing);

    /// <summary>Creates a router for authorized writes to any partition leader, over the connections of <c>router</c>.</summary>
    public ProduceRouter ProduceOver(LeaderRouter router) => new(Records, Produce, router);
}

/// <summary>The transaction components of a node that services and modules use. Thread-safe.</summary>
public sealed record TransactionServices(TransactionCoordinator Coordinator, PartitionVerifier Verifier, ProducerIdPool ProducerIds);
