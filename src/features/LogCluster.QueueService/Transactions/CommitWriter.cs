using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Metadata.Images;
using LogCluster.Node.Links;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.Records;

namespace LogCluster.QueueService.Transactions;

/// <summary>
/// Sends the work of one commit to the partition leaders, idempotently. A failure throws <see cref="AmqpException"/>. As outside a
/// transaction, a queue that is deleted meanwhile counts as having accepted its messages. Partitions may be written concurrently.
/// </summary>
/// <param name="transactionalId">Null for a one-phase commit.</param>
internal sealed class CommitWriter(
    string? transactionalId,
    (long Id, short Epoch) producer,
    CommitAttempts attempts,
    TopologyCache topology,
    NodeLinks links,
    AmqpContext node
)
{
    /// <summary>The batch size above which a write must leave disk headroom.</summary>
    private const int LargeBatchBytes = 1 << 20;

    /// <summary>The maximum message bytes per batch, which also limits the size of a one-phase commit.</summary>
    public static int CommitBatchBytes => Knob.Of(256 << 10);

    /// <summary>
    /// Produces the transaction's messages to one partition. Returns false without writing if a one-phase commit would need more than one
    /// batch.
    /// </summary>
    public async Task<bool> TryProduceAsync(int partition, List<(AmqpQueue Queue, AmqpMessage Message)> sends)
    {
        for (var (sequence, countMax) = (0, sends.Count); sequence < sends.Count; )
        {
            var batch = sends.GetRange(sequence, CountBatch(sends.Skip(sequence).Take(countMax).Select(send => send.Message)));
            if (transactionalId is null && batch.Count < sends.Count)
                return false;
            var mayBeWritten = false;
            var error = await attempts.RetryAsync(batch[0].Queue, async () =>
            {
                var result = await ProduceAsync(partition, batch, sequence);
                mayBeWritten |= result.IsRetriable();
                return result;
            });
            if (error == ErrorCode.None)
                sequence += batch.Count;
            else if (error is ErrorCode.MessageTooLarge or ErrorCode.RecordListTooLarge && batch.Count > 1 && !mayBeWritten)
                countMax = batch.Count / 2;
            else
                throw attempts.Fail($"the topic of {batch[0].Queue} rejected a message with {error}");
        }

        foreach (var queue in sends.Select(send => send.Queue).DistinctBy(queue => queue.Id))
        {
            if (!await QueueSeals.MayConfirmAsync(queue.Id, topology, node))
                throw attempts.Fail($"{queue} was deleted, or this node is stopping");
        }

        return true;
    }

    /// <summary>Makes a queue leader prepare its settlements.</summary>
    public async Task PrepareAsync(ParticipantWork work)
    {
        if (work.Settled.Count > 0)
            await CallAsync(work, () =>
                transactionalId is null
                    ? new CommitSettlements(work.Queue.Id, work.Partition, producer, work.Settled)
                    : new PrepareSettlements(work.Queue.Id, work.Partition, transactionalId, producer, work.Settled)
            );
    }

    /// <summary>Makes a temporary queue stage its messages. Waits while the queue is full.</summary>
    public async Task StageAsync(ParticipantWork work)
    {
        Invariant.Check(transactionalId is not null);
        for (var stagedCount = 0; stagedCount < work.Staged.Count; )
        {
            var batch = work.Staged.GetRange(stagedCount, CountBatch(work.Staged.Skip(stagedCount)));
            await CallAsync(work, () =>
            {
                var contents = batch.ConvertAll(message => BodyPool.Retain(message.Bytes));
                return new StageMessages(work.Queue.Id, work.Partition, transactionalId, producer, stagedCount, contents);
            });
            stagedCount += batch.Count;
        }
    }

    /// <summary>Counts the leading messages that fit one batch. A larger message is sent alone.</summary>
    private static int CountBatch(IEnumerable<AmqpMessage> messages)
    {
        var room = CommitBatchBytes;
        return Math.Max(1, messages.TakeWhile(message => (room -= message.Bytes.Length) >= 0).Count());
    }

    /// <summary>Sends a request to a participant's queue leader, with retries.</summary>
    /// <param name="newRequest">Creates the request of each attempt, because sending it releases its bodies.</param>
    private async Task CallAsync(ParticipantWork work, Func<ParticipantOperation> newRequest)
    {
        var queue = work.Queue;
        var error = await attempts.RetryAsync(queue, async () =>
        {
            if (topology.FindQueue(queue.Id) is null || queue.IsLost(node.Image))
                return CommitPlan.IsRequired(queue) ? throw attempts.Fail($"{queue} was deleted") : ErrorCode.None;
            var leader = queue.LeaderOf(work.Partition, node);
            await links.WaitForRoomAsync(peer => peer == leader);
            return CommitAttempts.ErrorOf(await links.CallAsync<TransactionResponse>(leader, newRequest()));
        });
        if (error == ErrorCode.None || (error == ErrorCode.InvalidRecordState && !node.Failpoints.FailsConflictingCommits))
            return;
        throw attempts.Fail(
            error switch
            {
                ErrorCode.InvalidRecordState => $"a message of {queue} was delivered again or removed before the commit",
                ErrorCode.RecordListTooLarge =>
                    $"{queue} can prepare at most {PreparedSettlements.RangesMax} ranges of consecutive messages; commit more often",
                _ => $"{queue} is temporary, and has no memory for its copy of the messages in the pool 'AMQP temporary queues', "
                    + "an eighth of its node's heap; commit more often, use durable queues or subscriptions, "
                    + "or raise the node's memory limit",
            }
        );
    }

    private async Task<ErrorCode> ProduceAsync(int partition, List<(AmqpQueue Queue, AmqpMessage Message)> batch, int sequence)
    {
        var queue = batch[0].Queue;
        if (queue.FindWriteTopic(node.Image) is not { } topic)
            return topology.FindQueue(queue.Id) is null ? ErrorCode.None : ErrorCode.UnknownTopicOrPartition;

        if (batch.Select(send => send.Queue).Distinct().Any(one => !one.CanWriteTo(topic, node.Image)))
            return ErrorCode.InvalidTopicException;

        // The batch exists twice: as built, and in its request.
        var bytes = batch.Sum(static send => send.Message.MemoryBytes);
        var budget = node.Budgets.AmqpBatches.ShareOf(Caller.TryParse(queue.Record.Owner)?.Principal);
        await budget.AcquireAsync(2 * bytes);
        try
        {
            return await await node.RunStepAsync(bytes > node.BulkBytes, topic, SendAsync);
        }
        finally
        {
            budget.Release(2 * bytes);
        }

        async Task<ErrorCode> SendAsync(TopicImage target)
        {
            var id = node.Failpoints.ProducesTransactionally ? transactionalId : null;
            using var builder = new RecordBatchBuilder(bytes)
            {
                ProducerId = producer.Id,
                ProducerEpoch = producer.Epoch,
                BaseSequence = sequence,
                IsTransactional = id is not null,
            };
            var (wallClockMs, headers) = (node.Runtime.TimestampMs, new List<RecordHeader>());
            batch.ForEach(send => MessageRecords.AppendCopy(builder, send.Message, send.Queue, wallClockMs, headers));
            var forwards = (topology.OptionsOf(queue.Id) ?? queue.Options).Declaration.RoutesDeadLetters;
            var written = await node.Writes.WriteAsNodeAsync(
                new(target, partition, builder.Build(), IsAbandoned: () => false)
                {
                    TransactionalId = id,
                    LeavesHeadroom = forwards || bytes > LargeBatchBytes,
                    IsLocal = true,
                }
            );
            return written.Error;
        }
    }
}
