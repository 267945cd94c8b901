using LogCluster.DeliveryEngine;
using LogCluster.KafkaApi.Cluster;
using LogCluster.KafkaApi.Configs;
using LogCluster.KafkaApi.Gateway;
using LogCluster.KafkaApi.Groups;
using LogCluster.KafkaApi.Queues;
using LogCluster.KafkaApi.Records;
using LogCluster.KafkaApi.Requests;
using LogCluster.KafkaApi.Security;
using LogCluster.KafkaApi.Topics;
using LogCluster.KafkaApi.Transactions;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Controllers;
using LogCluster.Node.Groups;
using LogCluster.Node.Logging;
using LogCluster.Node.Modules;
using LogCluster.Node.Records;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Tiering;

namespace LogCluster.Broker;

/// <summary>Creates the Kafka API handlers for the broker and controller listeners, and supplies their dependencies.</summary>
internal sealed class KafkaApis(
    NodeRuntime runtime,
    NodeSettings settings,
    NodeConfig config,
    string clusterId,
    NodeReplicas replicas,
    MetadataQuorum quorum,
    NodeServices services
)
{
    private readonly MetadataCache _metadata = services.Metadata;
    private readonly ShareGroupPart _queues = replicas.Parts.Require<ShareGroupPart>();
    private readonly AdvertisedListeners _advertised = new(settings, services.Metadata);

    /// <summary>Wraps a broker's API table in the gateway protocol.</summary>
    public GatewayProtocol WithGateway(ApiTable table, GatewayMetrics? metrics)
    {
        if (settings.Gateway.Listeners.Count > 0)
            metrics?.Initialize();
        return new(
            new(
                table,
                runtime,
                settings,
                clusterId,
                _metadata,
                _advertised,
                services.Listeners,
                services.Quotas,
                services.Gate,
                replicas.Live,
                metrics,
                replicas.Environment.InjectedOr(GatewayFailpoints.None)
            )
        );
    }

    /// <summary>Creates the handlers for the broker listeners, which serve clients and other brokers.</summary>
    public IReadOnlyList<IApiHandler> ForBroker(ProduceForwarder forwarder) =>
        [
            .. OfEveryNode(services.Controller, isController: false),
            .. OfRecords(forwarder),
            .. OfGroups(),
            .. OfQueues(),
            .. OfTransactions(),
            new MetadataHandler(services.Topics, _metadata, _advertised, config, clusterId),
            new DescribeTopicPartitionsHandler(_metadata, config),
            new DescribeLogDirsHandler(replicas.Partitions, config.FollowerFetchLastTieredOffsetEnable, () =>
                TieringModule.DescribeProblem(replicas.Environment, replicas.Parts)
            ),
            new AlterReplicaLogDirsHandler(services.Partitions, replicas.Partitions, replicas.Replication.Moves),
            new DescribeClientQuotasHandler(_metadata),
        ];

    /// <summary>
    /// Creates the handlers for the controller listeners, which serve the quorum, brokers, and <c>bootstrap.controllers</c> clients
    /// (KIP-919). They never forward, so controller requests succeed only on the active controller.
    /// </summary>
    public IReadOnlyList<IApiHandler> ForController(LocalController local)
    {
        var controller = services.LocalController;
        return
        [
            .. OfEveryNode(controller, isController: true),
            .. QuorumApis.Of(quorum.Endpoint),
            .. ControllerApis.ForNodes(controller),
            new BrokerHeartbeatHandler(controller, runtime.Failures),
            new EnvelopeHandler(local),
        ];
    }

    private IReadOnlyList<IApiHandler> OfEveryNode(ControllerClient controller, bool isController)
    {
        var declarations = _queues.Engine.Services.Declarations;
        var topics = new TopicService(
            new(controller, _metadata, config, settings) { WaitsForBrokers = !isController },
            controller,
            _metadata,
            services.Authorizer,
            config
        )
        {
            BeforeDeletion = isController ? null : services.DeletionSurvey.RunAsync,
        };
        return
        [
            new ApiVersionsHandler(_metadata, quorum.Raft, settings.Self, clusterId, isController, runtime.Version),
            new DescribeClusterHandler(_metadata, quorum.Raft, _advertised, clusterId, isController),
            new DescribeQuorumHandler(controller),
            .. ControllerApis.ForClients(controller),
            new CreateTopicsHandler(topics),
            new DeleteTopicsHandler(topics, _metadata),
            new CreatePartitionsHandler(topics),
            new ElectLeadersHandler(controller),
            new DescribeConfigsHandler(_metadata, services.Authorizer, replicas.Live, runtime.Logging, settings.Self),
            new AlterConfigsHandler(controller, _metadata, config, declarations, settings.Self, isController),
            new IncrementalAlterConfigsHandler(controller, _metadata, config, runtime.Logging, declarations, settings.Self, isController),
            new ListConfigResourcesHandler(_metadata),
            .. SaslApis.All,
            .. new AclApis(controller, _metadata, services.Authorizer).Handlers,
            new DescribeUserScramCredentialsHandler(_metadata),
            new AlterUserScramCredentialsHandler(controller, _metadata),
            .. new TokenApis(controller, _metadata, config, runtime.Time).Handlers,
            new AlterClientQuotasHandler(controller, _metadata),
        ];
    }

    private IReadOnlyList<IApiHandler> OfRecords(ProduceForwarder forwarder)
    {
        var sessions = new FetchSessionCache(config.MaxIncrementalFetchSessionCacheSlots, runtime.Time, runtime.Random)
        {
            TargetsMax = runtime.Budgets.Waiting.LimitBytes / BudgetedWait.PartitionBytes,
        };
        return
        [
            new ProduceHandler(services.Produce, forwarder, _advertised),
            new FetchHandler(services.Fetch, sessions, _advertised, runtime.Time),
            new DeleteRecordsHandler(services.Deletion),
            new ListOffsetsHandler(services.Partitions, services.Quotas, replicas.Live, runtime.Time),
            new OffsetForLeaderEpochHandler(services.Partitions),
        ];
    }

    private IReadOnlyList<IApiHandler> OfGroups()
    {
        var groups = replicas.Groups.Coordinator;
        var consumer = ProtocolOf("consumer", FeatureLevels.GroupVersionName);
        var streams = ProtocolOf("streams", FeatureLevels.StreamsVersionName);
        return
        [
            new FindCoordinatorHandler(services.OffsetsTopic, services.TransactionTopic, _queues.StateTopic, _metadata, _advertised),
            new JoinGroupHandler(groups, runtime.Budgets.Waiting),
            new SyncGroupHandler(groups, runtime.Budgets.Waiting),
            new HeartbeatHandler(groups),
            new LeaveGroupHandler(groups),
            new ListGroupsHandler(groups, replicas.Groups.Monitor),
            new DescribeGroupsHandler(groups),
            new DeleteGroupsHandler(groups, _queues.Engine),
            new ConsumerGroupHeartbeatHandler(groups, consumer),
            new ConsumerGroupDescribeHandler(groups, consumer),
            new StreamsGroupHeartbeatHandler(services.Topics, groups, streams),
            new StreamsGroupDescribeHandler(groups, streams),
            new TopologyDescriptionHandler(streams),
            new OffsetCommitHandler(groups, _metadata),
            new OffsetFetchHandler(groups, replicas.Groups.Monitor, _metadata, runtime.Time),
            new OffsetDeleteHandler(groups, _metadata),
        ];
    }

    private IReadOnlyList<IApiHandler> OfQueues()
    {
        var queues = _queues.Engine;
        var share = ProtocolOf("share", FeatureLevels.ShareVersionName);
        return
        [
            new ShareGroupHeartbeatHandler(queues, share, _queues.StateTopic),
            new ShareGroupDescribeHandler(queues.Groups, share),
            new ShareFetchHandler(_queues.Sessions, share, _advertised),
            new ShareAcknowledgeHandler(_queues.Sessions, share, _advertised),
            new DescribeShareGroupOffsetsHandler(
                queues,
                share,
                new EndOffsets(replicas.Partitions, queues.Services.Router),
                _metadata,
                runtime.Time
            ),
            new AlterShareGroupOffsetsHandler(queues, share, _queues.StateTopic, _metadata),
            new DeleteShareGroupOffsetsHandler(queues, share, _metadata),
            .. ShareStateApis.Of(queues.Coordinator),
        ];
    }

    private IReadOnlyList<IApiHandler> OfTransactions()
    {
        var transactions = replicas.Transactions;
        return
        [
            new InitProducerIdHandler(transactions.Coordinator, transactions.ProducerIds),
            new AddPartitionsToTxnHandler(transactions.Coordinator, _metadata, runtime.Budgets.InterBroker),
            new AddOffsetsToTxnHandler(transactions.Coordinator, services.OffsetsTopic),
            new TxnOffsetCommitHandler(replicas.Groups.Coordinator, transactions.Verifier, _metadata, replicas.Live),
            new EndTxnHandler(transactions.Coordinator),
            new WriteTxnMarkersHandler(transactions.Markers, runtime.Budgets.InterBroker),
            new DescribeTransactionsHandler(transactions.Coordinator),
            new ListTransactionsHandler(transactions.Coordinator),
            new DescribeProducersHandler(services.Partitions, _metadata, runtime.Time),
        ];
    }

    private GroupProtocol ProtocolOf(string type, string feature) =>
        new(type, feature, _metadata, config, runtime.Logging.Of(LogArea.Groups));
}
