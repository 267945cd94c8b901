using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Protocol;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Transactions;

/// <summary>
/// Connects the queue service to the transaction coordinator of this node. It serves the calls of committing nodes, sends outcomes to
/// queue leaders, and aborts the transactions of dead nodes. Thread-safe.
/// </summary>
internal sealed class CoordinatorBridge(TopologyCache topology, NodeLinks links, AmqpContext node)
{
    /// <summary>Sends one call to the coordinator of its transactional id. Returns null if there is no response.</summary>
    public static async Task<TransactionResponse?> CallAsync(CoordinatorCall call, NodeLinks links, AmqpContext node)
    {
        if (await node.TransactionTopic.FindOrCreateAsync() is not { } topic)
            return null;
        var shard = KeyPartitioner.PartitionOf(call.TransactionalId, topic.Partitions.Count);
        return await links.CallAsync<TransactionResponse>(node.LeaderOf(topic, shard), call);
    }

    /// <inheritdoc cref="CoordinatorStep.Initialize"/>
    public static Task<TransactionResponse?> InitializeAsync(string transactionalId, NodeLinks links, AmqpContext node) =>
        CallAsync(new() { Step = (sbyte)CoordinatorStep.Initialize, TransactionalId = transactionalId }, links, node);

    public Task<TransactionResponse> ServeAsync(CoordinatorCall call) =>
        (CoordinatorStep)call.Step switch
        {
            CoordinatorStep.Initialize => InitializeHereAsync(call.TransactionalId),
            CoordinatorStep.Begin => BeginAsync(call),
            CoordinatorStep.Commit => CommitAsync(call),
            _ => Task.FromResult(new TransactionResponse { Code = (short)ErrorCode.InvalidRequest }),
        };

    /// <summary>Sends an outcome to a participant. Returns true if its leader has stored it, or its queue was deleted.</summary>
    public async Task<bool> SendOutcomeAsync(PendingMarkers outcome, Uuid queueId, int partition)
    {
        await node.Failpoints.BeforeCommitPhase(CommitPhase.Complete);
        var hasLease = topology.HasLease;
        if (topology.FindQueue(queueId) is not { } queue)
            return hasLease;
        var call = new ParticipantCall
        {
            Step = (sbyte)(outcome.IsCommit ? ParticipantStep.Commit : ParticipantStep.Abort),
            Queue = queueId,
            Partition = partition,
            ProducerId = outcome.Producer.ProducerId,
            // A marker has the epoch after that of its transaction (KIP-890).
            ProducerEpoch = (short)(outcome.Producer.ProducerEpoch - 1),
        };
        return await links.CallAsync<TransactionResponse>(queue.LeaderOf(partition, node), call) is not null;
    }

    /// <summary>Aborts the open transactions of nodes that are fenced or have restarted. Returns false if it must run again.</summary>
    public async Task<bool> AbortAbandonedAsync()
    {
        var open = await node.Transactions.ListAsync(new() { StateFilters = ["Ongoing"] });
        var abandoned = open.TransactionStates.FindAll(one => CommitProducer.IsAbandoned(one.TransactionalId, node.Image));
        await abandoned.Select(one => InitializeHereAsync(one.TransactionalId)).InOrderAsync();
        return open.ErrorCode == ErrorCode.None && abandoned.Count == 0;
    }

    private async Task<TransactionResponse> InitializeHereAsync(string transactionalId)
    {
        var timeoutMs = Math.Min(CommitAttempts.TimeoutMs, node.Config.TransactionMaxTimeoutMs);
        var next = await node.Transactions.InitProducerAsync(new() { TransactionalId = transactionalId, TransactionTimeoutMs = timeoutMs });
        return new()
        {
            Code = (short)next.ErrorCode,
            ProducerId = next.ProducerId,
            ProducerEpoch = next.ProducerEpoch,
        };
    }

    private async Task<TransactionResponse> BeginAsync(CoordinatorCall call)
    {
        var producer = new TransactionalProducer(call.TransactionalId, call.ProducerId, call.ProducerEpoch);
        var partitions = call.Partitions.ConvertAll(added => new TopicPartition(added.Topic, added.Partition));
        return new() { Code = (short)await node.Transactions.AddPartitionsAsync(producer, partitions, hasOwnEpoch: true, waits: true) };
    }

    private async Task<TransactionResponse> CommitAsync(CoordinatorCall call)
    {
        var request = new EndTxnRequest
        {
            TransactionalId = call.TransactionalId,
            ProducerId = call.ProducerId,
            ProducerEpoch = call.ProducerEpoch,
            Committed = true,
        };
        var next = await node.Transactions.EndAsync(request, hasOwnEpoch: true);
        var response = new TransactionResponse
        {
            Code = (short)next.ErrorCode,
            ProducerId = next.ProducerId,
            ProducerEpoch = next.ProducerEpoch,
        };
        if (next.ErrorCode == ErrorCode.None)
            response.IsComplete = await node.Transactions.WaitForEndAsync(call.TransactionalId);
        return response;
    }
}

/// <summary>The requests to a transaction coordinator. The numbers are part of the wire format.</summary>
internal enum CoordinatorStep : sbyte
{
    /// <summary>Fences the producer and aborts its open transaction. It succeeds only once all participants have the outcome.</summary>
    Initialize,
    Begin,
    Commit,
}

/// <summary>The requests to a queue leader in a transaction. The numbers are part of the wire format.</summary>
internal enum ParticipantStep : sbyte
{
    Prepare,
    Stage,
    Commit,
    Abort,

    /// <summary>Prepares and commits in one state write.</summary>
    CommitOnePhase,
}
