using LogCluster.KafkaApi.Cluster;
using LogCluster.KafkaApi.Configs;
using LogCluster.KafkaApi.Groups;
using LogCluster.KafkaApi.Queues;
using LogCluster.KafkaApi.Records;
using LogCluster.KafkaApi.Requests;
using LogCluster.KafkaApi.Security;
using LogCluster.KafkaApi.Topics;
using LogCluster.KafkaApi.Transactions;
using LogCluster.Node.Controllers;
using LogCluster.Node.Quorum;

namespace LogCluster.KafkaApi;

/// <summary>Which APIs a node offers on which listener. ApiVersions announces them in the order of their keys.</summary>
public static class HandlerSet
{
    /// <summary>On the listeners of a broker, for clients and other brokers.</summary>
    public static IReadOnlyList<IApiHandler> ForBroker(BrokerEnvironment node, Random random) =>
        [
            .. OfEveryNode(node),
            .. GroupApis.Of(node.Groups, node.Queues, node.WaitingBudget),
            .. ConsumerGroupApis.Of(node),
            .. StreamsGroupApis.Of(node),
            .. TransactionApis.Of(node),
            .. ShareGroupApis.Of(node),
            .. ShareStateApis.Of(node.Queues.Coordinator),
            new ProduceHandler(node),
            new FetchHandler(node, random),
            new ListOffsetsHandler(node),
            new OffsetForLeaderEpochHandler(node),
            new MetadataHandler(node),
            new DescribeTopicPartitionsHandler(node),
            new FindCoordinatorHandler(node),
            new OffsetCommitHandler(node),
            new TxnOffsetCommitHandler(node),
            new OffsetFetchHandler(node),
            new OffsetDeleteHandler(node),
            new InitProducerIdHandler(node),
            new DescribeProducersHandler(node),
            new DeleteRecordsHandler(node),
            new DescribeLogDirsHandler(node),
            new AlterReplicaLogDirsHandler(node),
            new DescribeClientQuotasHandler(node),
        ];

    /// <summary>
    /// On the listeners of a controller, for the quorum, for brokers, and for clients of <c>bootstrap.controllers</c> (KIP-919).
    /// </summary>
    /// <param name="node">With a <see cref="ControllerClient"/> that asks no other node: only the active controller answers.</param>
    public static IReadOnlyList<IApiHandler> ForController(BrokerEnvironment node, RaftEndpoint quorum, LocalController controller) =>
        [
            .. OfEveryNode(node),
            .. QuorumApis.Of(quorum),
            .. ControllerApis.ForNodes(node.ControllerClient),
            new BrokerHeartbeatHandler(node.ControllerClient),
            new EnvelopeHandler(controller),
        ];

    private static IReadOnlyList<IApiHandler> OfEveryNode(BrokerEnvironment node) =>
        [
            .. AclApis.Of(node),
            .. ControllerApis.ForClients(node.ControllerClient),
            .. SaslApis.All,
            new ApiVersionsHandler(node),
            new CreateTopicsHandler(node),
            new DeleteTopicsHandler(node),
            new CreatePartitionsHandler(node),
            new DescribeConfigsHandler(node),
            new AlterConfigsHandler(node),
            new IncrementalAlterConfigsHandler(node),
            new ListConfigResourcesHandler(node),
            new ElectLeadersHandler(node),
            new DescribeClusterHandler(node),
            new DescribeQuorumHandler(node),
            .. ScramApis.Of(node),
            .. TokenApis.Of(node),
            QuotaApis.Alter(node),
        ];
}
