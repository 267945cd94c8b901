using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Links;
using LogCluster.Protocol;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Transactions;

/// <summary>
/// Connects the queue service to the transaction coordinator of this node. It serves the calls of committing nodes, sends outcomes to
/// queue leaders, and aborts the transactions of dead nodes. Thread-safe.
/// </summary>
internal sealed class CoordinatorBridge(TopologyCache topology, NodeLinks links, AmqpContext node) : IQueueOutcomeSender
{
    /// <summary>Sends one call to the coordinator of its transactional id. Returns null if there is no response.</summary>
    public static async Task<TransactionResponse?> CallAsync(CoordinatorOperation call, NodeLinks links, AmqpContext node)
    {
        if (await node.Services.TransactionTopic.FindOrCreateAsync() is null)
            return null;
        return await links.CallAsync<TransactionResponse>(node.Cluster.CoordinatorOf(SystemTopic.Transactions, call.TransactionalId), call);
    }

    /// <summary>Registers the handlers that run on the transaction coordinator.</summary>
    public void RegisterHandlers()
    {
        links.Handle<InitializeProducer, TransactionResponse>(call => InitializeAsync(call.TransactionalId));
        links.Handle<BeginTransaction, TransactionResponse>(BeginAsync);
        links.Handle<CommitTransaction, TransactionResponse>(CommitAsync);
    }

    /// <summary>Sends an outcome to a participant. Returns true if its leader has stored it, or its queue was deleted.</summary>
    public async Task<bool> SendOutcomeAsync(PendingMarkers outcome, Uuid queueId, int partition)
    {
        await node.Failpoints.BeforeCommitPhase(CommitPhase.Complete);
        var hasLease = topology.HasLease;
        if (topology.FindQueue(queueId) is not { } queue)
            return hasLease;
        // A marker has the epoch after that of its transaction (KIP-890).
        var producer = (outcome.Producer.ProducerId, (short)(outcome.Producer.ProducerEpoch - 1));
        IMessage call = outcome.IsCommit
            ? new CommitPrepared(queueId, partition, producer)
            : new AbortPrepared(queueId, partition, producer);
        return await links.CallAsync<TransactionResponse>(queue.LeaderOf(partition, node), call) is not null;
    }

    /// <summary>Aborts the open transactions of nodes that are fenced or have restarted. Returns false if it must run again.</summary>
    public async Task<bool> AbortAbandonedAsync()
    {
        var open = await node.Services.Transactions.Coordinator.ListAsync(new() { StateFilters = ["Ongoing"] });
        var abandoned = open.TransactionStates.FindAll(one => CommitProducer.IsAbandoned(one.TransactionalId, node.Image));
        await abandoned.Select(one => InitializeAsync(one.TransactionalId)).InOrderAsync();
        return open.ErrorCode == ErrorCode.None && abandoned.Count == 0;
    }

    private async Task<TransactionResponse> InitializeAsync(string transactionalId)
    {
        var timeoutMs = Math.Min(CommitAttempts.TimeoutMs, node.Config.TransactionMaxTimeoutMs);
        var next = await node.Services.Transactions.Coordinator.InitProducerAsync(
            new() { TransactionalId = transactionalId, TransactionTimeoutMs = timeoutMs }
        );
        return new()
        {
            Code = (short)next.ErrorCode,
            ProducerId = next.ProducerId,
            ProducerEpoch = next.ProducerEpoch,
        };
    }

    private async Task<TransactionResponse> BeginAsync(BeginTransaction call)
    {
        var producer = new TransactionalProducer(call.TransactionalId, call.Producer.Id, call.Producer.Epoch);
        return new()
        {
            Code = (short)
                await node.Services.Transactions.Coordinator.AddPartitionsAsync(producer, call.Partitions, hasOwnEpoch: true, waits: true),
        };
    }

    private async Task<TransactionResponse> CommitAsync(CommitTransaction call)
    {
        var request = new EndTxnRequest
        {
            TransactionalId = call.TransactionalId,
            ProducerId = call.Producer.Id,
            ProducerEpoch = call.Producer.Epoch,
            Committed = true,
        };
        var (next, isVisible) = await node.Services.Transactions.Coordinator.EndAsync(request, hasOwnEpoch: true);
        return new()
        {
            Code = (short)next.ErrorCode,
            ProducerId = next.ProducerId,
            ProducerEpoch = next.ProducerEpoch,
            IsComplete = isVisible,
        };
    }
}
