using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;

namespace LogCluster.QueueService.Links;

/// <summary>
/// Converts operations to and from the wire layouts of release 0.11.0, in which several operations share a message kind. Do not add
/// operations here: a new operation gets its own schema, and its own entry in <see cref="MessageKinds"/>.
/// </summary>
internal static class V011WireFormat
{
    public static IMessage Pack(V011Operation operation) =>
        operation switch
        {
            InitializeProducer(var id) => Pack(CoordinatorStep.Initialize, id, producer: default, partitions: []),
            BeginTransaction(var id, var producer, var partitions) => Pack(CoordinatorStep.Begin, id, producer, partitions),
            CommitTransaction(var id, var producer) => Pack(CoordinatorStep.Commit, id, producer, partitions: []),
            ParticipantOperation step => PackParticipant(step),
            CountMessages(var queue, var partition) => new QueueInquiry { Queue = queue, Partition = partition },
            PurgeMessages(var queue, var partition) => new QueueInquiry
            {
                Queue = queue,
                Partition = partition,
                Purges = true,
            },
            ReadMessage(var queue, var partition, var offset) => new QueueSkip
            {
                Queue = queue,
                Partition = partition,
                Offset = offset,
            },
            SkipMessage(var queue, var partition, var offset, var epoch, var outcome) => new QueueSkip
            {
                Queue = queue,
                Partition = partition,
                Offset = offset,
                LeaderEpoch = epoch,
                Outcome = (sbyte)outcome,
            },
            CheckGroupUnused(var group) => new QueueGroupChange { Step = GroupStep.CheckUnused, GroupId = group },
            CreateQueueGroup(var group, var topic) => new QueueGroupChange
            {
                Step = GroupStep.Create,
                GroupId = group,
                TopicId = topic,
            },
            DeleteQueueGroup(var group) => new QueueGroupChange { Step = GroupStep.Delete, GroupId = group },
            DescribeLeaders(var queues) => new NodeSurvey { Queues = queues },
            ListConnections => new NodeSurvey { WantsConnections = true },
            CloseConnections(var connections, var reason) => new NodeSurvey { Closes = connections, Reason = reason },
            DescribeResources => new NodeSurvey { WantsMemory = true },
            DescribeExchanges => new NodeSurvey { WantsExchanges = true },
            CountLimitUsage(var user, var host, var name) => new NodeSurvey { Limit = [user, host, name] },
            FindClientId(var host, var id) => new NodeSurvey { ClientId = [host, id] },
            DescribeMetadataOffset => new NodeSurvey(),
            _ => throw new ArgumentOutOfRangeException(nameof(operation)),
        };

    /// <summary>
    /// Extracts the operation from a message in a shared layout. Other messages and unknown operations are returned unchanged.
    /// </summary>
    public static IMessage? Unpack(IMessage? message) =>
        message switch
        {
            CoordinatorCall call => Unpack(call, (call.ProducerId, call.ProducerEpoch)),
            ParticipantCall call => Unpack(call, (call.ProducerId, call.ProducerEpoch)),
            QueueInquiry { Purges: true } purge => new PurgeMessages(purge.Queue, purge.Partition),
            QueueInquiry count => new CountMessages(count.Queue, count.Partition),
            // A response has the same layout, but names no queue.
            QueueSkip { Queue.IsZero: true } => message,
            QueueSkip { Outcome: < 0 } read => new ReadMessage(read.Queue, read.Partition, read.Offset),
            QueueSkip skip => new SkipMessage(skip.Queue, skip.Partition, skip.Offset, skip.LeaderEpoch, (Settlement)skip.Outcome),
            QueueGroupChange { Step: GroupStep.CheckUnused } change => new CheckGroupUnused(change.GroupId),
            QueueGroupChange { Step: GroupStep.Create } change => new CreateQueueGroup(change.GroupId, change.TopicId),
            QueueGroupChange { Step: GroupStep.Delete } change => new DeleteQueueGroup(change.GroupId),
            NodeSurvey { Queues: [_, ..] queues } => new DescribeLeaders(queues),
            NodeSurvey { WantsConnections: true } => new ListConnections(),
            NodeSurvey { Closes: [_, ..] } survey => new CloseConnections(survey.Closes, survey.Reason),
            NodeSurvey { WantsMemory: true } => new DescribeResources(),
            NodeSurvey { WantsExchanges: true } => new DescribeExchanges(),
            NodeSurvey { Limit: [var user, var host, var name] } => new CountLimitUsage(user, host, name),
            NodeSurvey { ClientId: [var host, var id] } => new FindClientId(host, id),
            NodeSurvey => new DescribeMetadataOffset(),
            _ => message,
        };

    private static CoordinatorCall Pack(
        CoordinatorStep step,
        string id,
        (long Id, short Epoch) producer,
        List<TopicPartition> partitions
    ) =>
        new()
        {
            Step = step,
            TransactionalId = id,
            ProducerId = producer.Id,
            ProducerEpoch = producer.Epoch,
            Partitions = partitions.ConvertAll(one => new CoordinatorCall.AddedPartition { Topic = one.Topic, Partition = one.Partition }),
        };

    private static ParticipantCall PackParticipant(ParticipantOperation operation)
    {
        ParticipantCall call = operation switch
        {
            PrepareSettlements prepare => new()
            {
                Step = ParticipantStep.Prepare,
                TransactionalId = prepare.TransactionalId,
                Settled = prepare.Settled,
            },
            CommitSettlements commit => new() { Step = ParticipantStep.CommitOnePhase, Settled = commit.Settled },
            StageMessages stage => new()
            {
                Step = ParticipantStep.Stage,
                TransactionalId = stage.TransactionalId,
                StagedCount = stage.StagedCount,
                Contents = stage.Contents,
            },
            CommitPrepared => new() { Step = ParticipantStep.Commit },
            AbortPrepared => new() { Step = ParticipantStep.Abort },
            _ => throw new ArgumentOutOfRangeException(nameof(operation)),
        };
        (call.Queue, call.Partition, (call.ProducerId, call.ProducerEpoch)) = operation;
        return call;
    }

    private static IMessage Unpack(CoordinatorCall call, (long Id, short Epoch) producer) =>
        call.Step switch
        {
            CoordinatorStep.Initialize => new InitializeProducer(call.TransactionalId),
            CoordinatorStep.Begin => new BeginTransaction(
                call.TransactionalId,
                producer,
                call.Partitions.ConvertAll(added => new TopicPartition(added.Topic, added.Partition))
            ),
            CoordinatorStep.Commit => new CommitTransaction(call.TransactionalId, producer),
            _ => call,
        };

    private static IMessage Unpack(ParticipantCall call, (long Id, short Epoch) producer) =>
        call.Step switch
        {
            ParticipantStep.Prepare => new PrepareSettlements(call.Queue, call.Partition, call.TransactionalId, producer, call.Settled),
            ParticipantStep.CommitOnePhase => new CommitSettlements(call.Queue, call.Partition, producer, call.Settled),
            ParticipantStep.Stage => new StageMessages(
                call.Queue,
                call.Partition,
                call.TransactionalId,
                producer,
                call.StagedCount,
                call.Contents
            ),
            ParticipantStep.Commit => new CommitPrepared(call.Queue, call.Partition, producer),
            ParticipantStep.Abort => new AbortPrepared(call.Queue, call.Partition, producer),
            _ => call,
        };
}
