using LogCluster.Broker.Metrics;
using LogCluster.DeliveryEngine.Queues;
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
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Node.Transactions;
using LogCluster.QueueService.Runtime;

namespace LogCluster.Broker;

/// <summary>
/// The startup stage that creates the protocol-independent client services. A protocol's wiring, such as <see cref="KafkaApis"/>, passes
/// them to its handlers. All services are thread-safe.
/// </summary>
internal sealed class NodeServices
{
    public NodeServices(
        NodeRuntime runtime,
        NodeSettings settings,
        NodeConfig config,
        string clusterId,
        NodeReplicas replicas,
        MetadataQuorum quorum,
        MetadataCache metadata,
        Authorizer authorizer,
        BrokerMetrics? metrics
    )
    {
        Metadata = metadata;
        Authorizer = authorizer;
        var timeout = config.ControllerSocketTimeout;
        Controller = quorum.OpenClient("admin", timeout, timeout, waitsUntilApplied: true);
        var creator = new TopicCreator(Controller, metadata, config, settings.MakesItsOwnCluster);
        Topics = new(creator, Controller, metadata, authorizer, config);
        var groupLog = runtime.Logging.Of(LogArea.Groups);
        OffsetsTopic = new(SystemTopic.Offsets, metadata, creator, config, groupLog.LogOffsetsTopicMissing);
        ShareStateTopic = new(SystemTopic.ShareState, metadata, creator, config, groupLog.LogShareTopicMissing);
        AmqpTopic = new(SystemTopic.AmqpTopology, metadata, creator, config, groupLog.LogAmqpTopicMissing);
        var transactionLog = runtime.Logging.Of(LogArea.Transactions);
        TransactionTopic = new(SystemTopic.Transactions, metadata, creator, config, transactionLog.LogTransactionTopicMissing);

        Partitions = new(settings.Self, replicas.Partitions, metadata);
        Quotas = new(metadata, replicas.Live, authorizer, runtime.Time, metrics?.Quotas);
        Traffic = new(runtime.Time);
        var context = new RecordContext(Partitions, authorizer, Quotas, Traffic, metrics?.Records, runtime.Budgets.Waiting, runtime.Time)
        {
            Failpoints = runtime.Failpoints,
        };
        var nearby = RackAwareReplicas.IsConfigured(config) ? new RackAwareReplicas(settings.Self, metadata) : null;
        var headroom = new DiskHeadroom(
            replicas.Partitions,
            partition => replicas.Exchanges.Led.Find(partition)?.PendingBytes ?? 0,
            runtime.Logging.Of(LogArea.Storage)
        );
        Produce = new(
            context,
            replicas.Transactions.Verifier,
            new(metadata, Partitions, runtime),
            headroom,
            replicas.Live,
            replicas.Schemas
        );
        Records = context;
        foreach (var producer in new[] { replicas.Queues.Parts.Services.Producer, replicas.Exchanges.Producer })
            producer.Open(ProduceOver, new(context));

        Gate = new(runtime.Time, config.BrokerHeartbeatInterval * 2);
        replicas.Tiering?.Open(ProduceOver, Topics, Gate, metadata, Controller, settings.MakesItsOwnCluster);
        replicas.Replication.UseGate(Gate);
        Listeners = new(runtime, Gate, Quotas);
        replicas.Schemas.Open(
            (reads, calls) =>
                new(
                    config,
                    replicas.Live,
                    runtime,
                    metadata,
                    replicas.Partitions,
                    authorizer,
                    Quotas,
                    Topics,
                    Controller,
                    replicas.Groups.Coordinator,
                    Gate,
                    reads,
                    calls,
                    clusterId,
                    settings.MakesItsOwnCluster
                )
        );
        Fetch = new(
            context,
            new(replicas.Replication.Quotas, runtime.Budgets.InterBroker, nearby, Gate),
            config.FetchMaxBytes,
            replicas.Live
        );
        Deletion = new(context);
        ShareSessions = new(context, replicas.Queues.Parts.Partitions, metadata, replicas.Live);
    }

    public MetadataCache Metadata { get; }

    public Authorizer Authorizer { get; }

    /// <summary>Forwards client requests to the active controller.</summary>
    public ControllerClient Controller { get; }

    public TopicService Topics { get; }

    public CoordinatorTopic OffsetsTopic { get; }

    public CoordinatorTopic ShareStateTopic { get; }

    public CoordinatorTopic TransactionTopic { get; }

    public CoordinatorTopic AmqpTopic { get; }

    /// <summary>
    /// Pauses client requests after two heartbeat intervals without a controller response. The session timeout is longer, so the gate
    /// closes before the broker's session expires.
    /// </summary>
    public FencingGate Gate { get; }

    public ClientListeners Listeners { get; }

    public PartitionFinder Partitions { get; }

    public ClientQuotas Quotas { get; }

    public TrafficHistory Traffic { get; }

    public ProduceService Produce { get; }

    public FetchService Fetch { get; }

    public DeletionService Deletion { get; }

    public ShareSessions ShareSessions { get; }

    private RecordContext Records { get; }

    /// <summary>Creates a router for authorized writes to any partition leader, over the connections of <c>router</c>.</summary>
    public ProduceRouter ProduceOver(LeaderRouter router) => new(Records, Produce, router);
}
