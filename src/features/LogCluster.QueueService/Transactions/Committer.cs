using System.Collections.Concurrent;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Images;
using LogCluster.Node.Links;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Transactions;

/// <summary>
/// Commits the transactions of this node's clients (docs/internals/queues.md#queue-transactions). Thread-safe.
/// </summary>
internal sealed class Committer(TopologyCache topology, NodeLinks links, AmqpContext node)
{
    private const string Coordinator = "the transaction coordinator";

    /// <summary>Limits the concurrent commits of a node, and so its transactional ids.</summary>
    private const int ProducersMax = 1_024;

    private const int ConcurrentPartitionsMax = 32;
    private const int FailedPartitionsMax = 1_024;

    /// <summary>The partitions whose last prepare step failed. The metadata does not show every cause, such as a full disk.</summary>
    private readonly ConcurrentDictionary<TopicPartition, bool> _failed = new();

    private readonly Stack<CommitProducer> _idle = new();
    private int _busyCount;
    private long _createdCount;

    /// <summary>
    /// Runs a commit on the event loop. The task never faults, and the plan's messages may be released once it completes.
    /// </summary>
    public Task<CommitResult> CommitAsync(CommitPlan plan)
    {
        var done = new TaskCompletionSource<CommitResult>(TaskCreationOptions.RunContinuationsAsynchronously);
        node.Spawn(async () => done.SetResult(await RunAsync(plan)));
        return done.Task;
    }

    private async Task<CommitResult> RunAsync(CommitPlan plan)
    {
        var attempts = new CommitAttempts(node);
        CommitProducer? producer = null;
        try
        {
            await CheckLengthLimitsAsync(plan, attempts);
            await attempts.RetryAsync("other commits", () =>
            {
                producer = TryBorrow();
                return Task.FromResult(producer is null ? ErrorCode.ConcurrentTransactions : ErrorCode.None);
            });
            if (!await TryCommitOnePhaseAsync(plan, producer!, attempts))
                await CommitTwoPhaseAsync(plan, producer!, attempts);
            return new(Failure: null, IsInDoubt: false, ReturnAsync(producer));
        }
        catch (AmqpException e)
        {
            return new(e.Message, attempts.State == CommitState.InDoubt, ReturnAsync(producer));
        }
        catch (Exception e)
        {
            node.Report(e);
            return new("the node has failed; see its log for details", IsInDoubt: true, ReturnAsync(producer));
        }
    }

    /// <summary>Fails the commit if its messages would exceed the length limit of a queue that rejects publishes on overflow.</summary>
    private async Task CheckLengthLimitsAsync(CommitPlan plan, CommitAttempts attempts)
    {
        var rooms = new QueueCapacityCheck(topology, links, node);
        foreach (var (id, (count, bodyBytes)) in plan.Totals)
        {
            await attempts.RetryAsync("the length of a queue", async () =>
            {
                if (topology.FindQueue(id) is not { } queue || !QueueCapacityCheck.MayReject(queue, topology))
                    return ErrorCode.None;
                if (await rooms.ForPublishersAsync(queue) is not var (room, backpressure))
                    return ErrorCode.RequestTimedOut;
                if (count > room.Messages || bodyBytes > room.BodyBytes)
                    throw attempts.Fail($"the messages exceed the length limit of {queue}");
                if (!queue.IsDelayQueue)
                    await AdmitAsync(await backpressure.FindFullTargetsAsync(), count);
                foreach (var delayed in plan.Writes.GetValueOrDefault(new(queue.Record.DelayTopic, 0), []))
                    await AdmitAsync(await backpressure.FindFullTargetsAsync(delayed.Message), 1);
                await backpressure.ChargeAsync();
                return ErrorCode.None;

                async Task AdmitAsync(List<Uuid> full, long messageCount)
                {
                    if (!await backpressure.AllowsAsync(full, messageCount))
                        throw attempts.Fail($"{queue} forwards to a queue that is at the length limit of its operator policy");
                    backpressure.Use(full, messageCount);
                }
            });
        }
    }

    /// <summary>Commits a transaction that is a single write. Returns false, without any effect, for other transactions.</summary>
    private async Task<bool> TryCommitOnePhaseAsync(CommitPlan plan, CommitProducer producer, CommitAttempts attempts)
    {
        var source = plan.Participants.Values.FirstOrDefault();
        if (plan.Writes.Count + plan.Participants.Count > 1 || source is { Staged.Count: > 0 })
            return false;
        await attempts.RetryAsync("a producer id", async () =>
        {
            if (producer.Idempotent is (var id, < short.MaxValue - 1 and var epoch))
                producer.Idempotent = (id, (short)(epoch + 1));
            else
                producer.Idempotent = await node.Services.Transactions.ProducerIds.TryNextAsync() is { } fresh ? (fresh, 0) : null;
            return producer.Idempotent is null ? ErrorCode.RequestTimedOut : ErrorCode.None;
        });
        attempts.BeginDecision();
        var writer = new CommitWriter(transactionalId: null, producer.Idempotent!.Value, attempts, topology, links, node);
        if (source is not null)
        {
            await writer.PrepareAsync(source);
            return true;
        }

        var isCommitted = await writer.TryProduceAsync(plan.Writes.Keys.Single().Partition, plan.Writes.Values.Single());
        if (!isCommitted)
            attempts.CancelDecision();
        return isCommitted;
    }

    private async Task CommitTwoPhaseAsync(CommitPlan plan, CommitProducer producer, CommitAttempts attempts)
    {
        Invariant.Check(attempts.State == CommitState.Preparing && !producer.IsInTransaction);
        foreach (var (name, sends) in plan.Writes)
            await attempts.RetryAsync(sends[0].Queue, () => Task.FromResult(FindOutage(name, isWritten: true)));
        foreach (var (queue, partition) in plan.Participants.Values)
            await attempts.RetryAsync(queue, () => Task.FromResult(FindOutage(new(queue.Record.Topic, partition), isWritten: false)));
        producer.IsInTransaction = true;
        await node.Failpoints.BeforeCommitPhase(CommitPhase.Begin);
        if (await attempts.RetryAsync(Coordinator, () => BeginAsync(plan, producer)) is not ErrorCode.None and var refusal)
            throw attempts.Fail($"{Coordinator} rejected the transactional id {producer.TransactionalId} with {refusal}");

        await node.Failpoints.BeforeCommitPhase(CommitPhase.Prepare);
        var writer = new CommitWriter(producer.TransactionalId, producer.Transactional!.Value, attempts, topology, links, node);

        // Staging may wait for a slow subscriber, so it precedes the writes, which block the consumers of their queues until the outcome.
        await plan.Participants.Values.ForEachAsync(ConcurrentPartitionsMax, writer.StageAsync);
        await PrepareAsync(plan, writer);

        await node.Failpoints.BeforeCommitPhase(CommitPhase.Decide);
        attempts.BeginDecision();
        if (await attempts.RetryAsync(Coordinator, () => DecideAsync(producer)) is not ErrorCode.None and var error)
            throw attempts.Fail($"{Coordinator} rejected the commit with {error}, because it timed out or this node was fenced");
    }

    /// <summary>Returns a retriable error if the metadata shows that a partition cannot take part in a commit.</summary>
    private ErrorCode FindOutage(TopicPartition name, bool isWritten)
    {
        var image = node.Image;
        if (image.FindTopic(name.Topic) is not { } topic || !topic.Partitions.TryGetValue(name.Partition, out var partition))
            return ErrorCode.None;
        if (node.Cluster.LeaderOf(topic, name.Partition) == NodeId.None)
            return ErrorCode.LeaderNotAvailable;
        return isWritten && partition.InSyncReplicas.Length < new MinInSync(image, node.Config, name.Topic).RequiredOf(partition)
            ? ErrorCode.NotEnoughReplicas
            : ErrorCode.None;
    }

    /// <summary>Writes the sends and prepares the settlements. Partitions that failed last time go first, and so block no others.</summary>
    private async Task PrepareAsync(CommitPlan plan, CommitWriter writer)
    {
        var byFailure = plan.Participants.Keys.Concat(plan.Writes.Keys).ToLookup(_failed.ContainsKey);
        await byFailure[true].ForEachAsync(ConcurrentPartitionsMax, PrepareOneAsync);
        await byFailure[false].ForEachAsync(ConcurrentPartitionsMax, PrepareOneAsync);

        async Task PrepareOneAsync(TopicPartition name)
        {
            try
            {
                await (
                    plan.Writes.TryGetValue(name, out var sends)
                        ? writer.TryProduceAsync(name.Partition, sends)
                        : writer.PrepareAsync(plan.Participants[name])
                );
                _failed.TryRemove(name, out _);
            }
            catch (AmqpException)
            {
                if (_failed.Count >= FailedPartitionsMax)
                    _failed.Clear();
                _failed[name] = true;
                throw;
            }
        }
    }

    private async Task<ErrorCode> BeginAsync(CommitPlan plan, CommitProducer producer)
    {
        var error = producer.Transactional is null ? await InitializeAsync(producer) : ErrorCode.None;
        if (error != ErrorCode.None)
            return error;
        var call = new BeginTransaction(
            producer.TransactionalId,
            producer.Transactional!.Value,
            [.. plan.Writes.Keys, .. plan.Participants.Keys]
        );
        error = CommitAttempts.ErrorOf(await CoordinatorBridge.CallAsync(call, links, node));
        if (error is not (ErrorCode.ProducerFenced or ErrorCode.InvalidProducerIdMapping))
            return error;

        // The idle producer was fenced or has expired, so the retry initializes it again.
        producer.Transactional = null;
        return ErrorCode.ConcurrentTransactions;
    }

    private async Task<ErrorCode> DecideAsync(CommitProducer producer)
    {
        var call = new CommitTransaction(producer.TransactionalId, producer.Transactional!.Value);
        var response = await CoordinatorBridge.CallAsync(call, links, node);
        if (response is { IsComplete: true })
            (producer.Transactional, producer.IsInTransaction) = ((response.ProducerId, response.ProducerEpoch), false);
        return CommitAttempts.ErrorOf(response);
    }

    private async Task<ErrorCode> InitializeAsync(CommitProducer producer)
    {
        var response = await CoordinatorBridge.CallAsync(new InitializeProducer(producer.TransactionalId), links, node);
        producer.Transactional = response is { Code: 0 } ? (response.ProducerId, response.ProducerEpoch) : null;
        return CommitAttempts.ErrorOf(response);
    }

    private CommitProducer? TryBorrow()
    {
        var brokerEpoch = node.Host.Node.Replication.OwnEpoch;
        lock (_idle)
        {
            if (_busyCount == ProducersMax)
                return null;
            _busyCount++;
            _ = _idle.TryPop(out var idle);
            return idle?.BrokerEpoch == brokerEpoch ? idle : new(node.Self, brokerEpoch, _createdCount++);
        }
    }

    /// <summary>
    /// Aborts an undecided transaction, and returns its producer to the pool once it is complete. A producer that waits for an offline
    /// partition is discarded, so that it blocks no other commit; the coordinator still completes its transaction.
    /// </summary>
    private async Task ReturnAsync(CommitProducer? producer)
    {
        if (producer is null)
            return;
        try
        {
            if (producer.IsInTransaction)
                await new CommitAttempts(node).RetryAsync(Coordinator, () => InitializeAsync(producer));
            producer.IsInTransaction = false;
        }
        catch (AmqpException)
        {
            // The retries have timed out.
        }
        finally
        {
            lock (_idle)
            {
                Invariant.Check(_busyCount > 0);
                _busyCount--;
                if (!producer.IsInTransaction)
                    _idle.Push(producer);
            }
        }
    }
}

/// <summary>The result of a commit.</summary>
/// <param name="Failure">Why the commit failed; null if it succeeded.</param>
/// <param name="IsInDoubt">Whether the transaction may have committed despite the failure.</param>
/// <param name="Completion">Completes when all queues have applied the outcome, or after a timeout.</param>
internal sealed record CommitResult(string? Failure, bool IsInDoubt, Task Completion);
