using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Messaging.Exchanges;
using LogCluster.Messaging.Queues;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Groups;
using LogCluster.Node.Logging;
using LogCluster.Node.Partitions;
using LogCluster.Node.Replication;
using LogCluster.Node.Settings;
using LogCluster.Node.Traffic;
using LogCluster.Node.Transactions;
using LogCluster.Replication.Quorum;

namespace LogCluster.KafkaApi.Requests;

/// <summary>What the handlers of a node share. All of it is thread-safe.</summary>
public sealed record BrokerEnvironment
{
    public required NodeId Self { get; init; }

    public required string ClusterId { get; init; }

    /// <summary>The configuration names no other node, so this one is the whole cluster.</summary>
    public required bool IsOnlyNode { get; init; }

    /// <summary>The configuration at the start, for keys that count only then.</summary>
    public required NodeConfig Config { get; init; }

    /// <summary>The configuration in force.</summary>
    public required LiveConfig Live { get; init; }

    public TopicCreator TopicCreator => new(ControllerClient, Metadata, Config, IsOnlyNode);

    public required TimeProvider Time { get; init; }

    public required NodeLogging Logging { get; init; }

    public required MetadataCache Metadata { get; init; }

    public required Authorizer Authorizer { get; init; }

    /// <summary>This node's replica of the metadata log.</summary>
    public required RaftDriver Raft { get; init; }

    /// <summary>The way to the active controller.</summary>
    public required ControllerClient ControllerClient { get; init; }

    /// <summary>True for requests that came to a controller's listener.</summary>
    public bool AnswersAsController { get; init; }

    public required PartitionTable Partitions { get; init; }

    public required ReplicationQuotas Quotas { get; init; }

    public required DirectoryMoves Moves { get; init; }

    /// <summary>The memory of the connections on which other brokers fetch, or take part in transactions.</summary>
    public required MemoryBudget InterBrokerBudget { get; init; }

    /// <summary>See <see cref="BudgetedWait"/>.</summary>
    public required MemoryBudget WaitingBudget { get; init; }

    public required GroupCoordinator Groups { get; init; }

    public required Queueing Queues { get; init; }

    public required ExchangeTable Exchanges { get; init; }

    public required TransactionCoordinator Transactions { get; init; }

    public required MarkerWriter Markers { get; init; }

    public required PartitionVerifier Verifier { get; init; }

    /// <summary>
    /// <c>transaction.partition.verification.enable</c>: old clients cannot begin a transaction that its coordinator does not know.
    /// </summary>
    public bool VerifiesTransactions => Live.Current.Flag("transaction.partition.verification.enable");

    public required ProducerIdPool ProducerIds { get; init; }

    public required AdvertisedListeners Advertised { get; init; }

    /// <summary>Consumers are sent to a replica in their rack (KIP-392).</summary>
    public required bool SelectsReplicasByRack { get; init; }

    /// <summary>Null on a node that measures nothing.</summary>
    public required RecordMetrics? Metrics { get; init; }

    /// <summary>
    /// The controller id for clients: this broker if the response lists it, otherwise the first listed one. Each broker forwards to the
    /// real controller. librdkafka would wait for the address of an unlisted one until its call times out.
    /// </summary>
    public int ControllerAmong(IReadOnlyList<int> unfenced) =>
        unfenced.Contains(Self.Value) ? Self.Value
        : unfenced is [var first, ..] ? first
        : NodeId.None.Value;

    /// <summary>
    /// The error for a partition that <see cref="Partitions"/> does not have: its topic is unknown, other brokers hold it, or its log could
    /// not be opened.
    /// </summary>
    public ErrorCode MissingPartition(bool byId, Uuid topicId, string topicName, int partition)
    {
        var image = Metadata.Current;
        var topic = byId ? image.FindTopic(topicId) : image.FindTopic(topicName);
        if (topic is null)
            return byId ? ErrorCode.UnknownTopicId : ErrorCode.UnknownTopicOrPartition;
        if (Partitions.IsUnavailable(topic.Id, partition))
            return ErrorCode.KafkaStorageError;
        return topic.Partitions.TryGetValue(partition, out var placed) && !placed.Replicas.Contains(Self)
            ? ErrorCode.NotLeaderOrFollower
            : ErrorCode.UnknownTopicOrPartition;
    }

    public required GroupMonitor GroupMonitor { get; init; }

    public required TrafficHistory Traffic { get; init; }
}
