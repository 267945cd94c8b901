using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;

namespace LogCluster.QueueService.Links;

/// <summary>An inter-node message that uses a shared <see cref="V011WireFormat"/> layout instead of its own schema.</summary>
internal abstract record V011Operation : IMessage
{
    public void Write(WireWriter writer, short version) => V011WireFormat.Pack(this).Write(writer, version);
}

/// <summary>A request to the transaction coordinator. The response is a <see cref="TransactionResponse"/>.</summary>
internal abstract record CoordinatorOperation(string TransactionalId) : V011Operation;

/// <summary>Fences the producer and aborts its open transaction. It succeeds only once all participants have the outcome.</summary>
internal sealed record InitializeProducer(string TransactionalId) : CoordinatorOperation(TransactionalId);

/// <summary>Opens a transaction with all its partitions and participants.</summary>
internal sealed record BeginTransaction(string TransactionalId, (long Id, short Epoch) Producer, List<TopicPartition> Partitions)
    : CoordinatorOperation(TransactionalId);

/// <summary>Asks the coordinator to store the decision to commit a transaction.</summary>
internal sealed record CommitTransaction(string TransactionalId, (long Id, short Epoch) Producer) : CoordinatorOperation(TransactionalId);

/// <summary>A request to the leader of one partition of a queue.</summary>
internal abstract record LeaderOperation(Uuid Queue, int Partition) : V011Operation;

/// <summary>Requests a queue partition's message and consumer counts, as <see cref="QueueCounts"/>.</summary>
internal sealed record CountMessages(Uuid Queue, int Partition) : LeaderOperation(Queue, Partition);

/// <summary>Discards the ready messages. The <see cref="QueueCounts"/> in the response precede the purge.</summary>
internal sealed record PurgeMessages(Uuid Queue, int Partition) : LeaderOperation(Queue, Partition);

/// <summary>Reads one message, even if a consumer holds it. The response is a <see cref="QueueSkip"/>.</summary>
internal sealed record ReadMessage(Uuid Queue, int Partition, long Offset) : LeaderOperation(Queue, Partition);

/// <summary>Settles a message that an operator has read in this leader epoch. The response is a <see cref="QueueSkip"/>.</summary>
internal sealed record SkipMessage(Uuid Queue, int Partition, long Offset, int LeaderEpoch, Settlement Outcome)
    : LeaderOperation(Queue, Partition);

/// <summary>A request to a queue leader in a transaction. The response is a <see cref="TransactionResponse"/>.</summary>
internal abstract record ParticipantOperation(Uuid Queue, int Partition, (long Id, short Epoch) Producer)
    : LeaderOperation(Queue, Partition);

/// <summary>Stores settlements, and holds their messages until the outcome.</summary>
internal sealed record PrepareSettlements(
    Uuid Queue,
    int Partition,
    string TransactionalId,
    (long Id, short Epoch) Producer,
    List<ParticipantCall.EnlistedSettlement> Settled
) : ParticipantOperation(Queue, Partition, Producer);

/// <summary>Prepares and commits settlements in one state write, without a coordinator.</summary>
internal sealed record CommitSettlements(
    Uuid Queue,
    int Partition,
    (long Id, short Epoch) Producer,
    List<ParticipantCall.EnlistedSettlement> Settled
) : ParticipantOperation(Queue, Partition, Producer);

/// <summary>Buffers messages for a temporary queue, after the <paramref name="StagedCount"/> messages of earlier requests.</summary>
internal sealed record StageMessages(
    Uuid Queue,
    int Partition,
    string TransactionalId,
    (long Id, short Epoch) Producer,
    int StagedCount,
    List<ReadOnlyMemory<byte>> Contents
) : ParticipantOperation(Queue, Partition, Producer);

/// <summary>Applies the prepared settlements, and appends the staged messages.</summary>
internal sealed record CommitPrepared(Uuid Queue, int Partition, (long Id, short Epoch) Producer)
    : ParticipantOperation(Queue, Partition, Producer);

/// <summary>Requeues the prepared messages, and discards the staged messages.</summary>
internal sealed record AbortPrepared(Uuid Queue, int Partition, (long Id, short Epoch) Producer)
    : ParticipantOperation(Queue, Partition, Producer);

/// <summary>A request to the coordinator of a queue's share group. The response is a <see cref="ChangeResult"/>.</summary>
internal abstract record GroupOperation(string GroupId) : V011Operation;

/// <summary>Checks that a share group is unused. The request fails if the group has state for an existing topic.</summary>
internal sealed record CheckGroupUnused(string GroupId) : GroupOperation(GroupId);

/// <summary>Initializes the share state of each partition that has none.</summary>
internal sealed record CreateQueueGroup(string GroupId, Uuid TopicId) : GroupOperation(GroupId);

/// <summary>Deletes the group and its share state.</summary>
internal sealed record DeleteQueueGroup(string GroupId) : GroupOperation(GroupId);

/// <summary>A request to every live broker. The response is a <see cref="SurveyResult"/>.</summary>
internal abstract record SurveyOperation : V011Operation;

/// <summary>Requests statistics for the given queues, without resetting their idle expiry.</summary>
internal sealed record DescribeLeaders(List<Uuid> Queues) : SurveyOperation;

/// <summary>Lists the client connections.</summary>
internal sealed record ListConnections : SurveyOperation;

/// <summary>Closes client connections.</summary>
internal sealed record CloseConnections(List<Uuid> Connections, string Reason) : SurveyOperation;

/// <summary>Requests the node's resource usage, limits and alarms.</summary>
internal sealed record DescribeResources : SurveyOperation;

/// <summary>
/// Requests exchange statistics. It uses the shared layout so that release 0.11.0 responds without any; a new message kind would time out.
/// </summary>
internal sealed record DescribeExchanges : SurveyOperation;

/// <summary>Requests the usage of a user limit or a virtual host limit.</summary>
internal sealed record CountLimitUsage(string User, string VirtualHost, string Name) : SurveyOperation;

/// <summary>Checks whether a connection has claimed a JMS client id.</summary>
internal sealed record FindClientId(string VirtualHost, string ClientId) : SurveyOperation;

/// <summary>Requests the offset below which the broker has applied the cluster metadata.</summary>
internal sealed record DescribeMetadataOffset : SurveyOperation;
