using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Rpc;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Transactions;

/// <summary>
/// The calls between group and transaction coordinators for a transaction with a <c>FlushExemption</c> of release 0.12
/// (docs/internals/coordinators.md#transactions-of-release-012). No other transaction uses them. Thread-safe.
/// </summary>
public sealed class PendingOffsetCalls(GroupCoordinator groups, TransactionCoordinator transactions, LeaderRouter router, ILogger logger)
{
    /// <summary>Registers the handlers of both calls.</summary>
    public void AddTo(RpcTable table)
    {
        table.Add(RpcCalls.FlushPendingOffsets, async (request, _) => ResultOf(await ServeAsync(request)));
        table.Add(RpcCalls.CheckTransaction, async (request, _) => ResultOf(await ServeAsync(request)));
    }

    /// <summary>Discards a transaction's pending offsets in a local partition, if its coordinator no longer knows it.</summary>
    public async Task CheckOrphansAsync(int partition, TransactionIdentity transaction)
    {
        var request = new CheckTransactionRequest
        {
            TransactionalId = transaction.TransactionalId,
            ProducerId = transaction.ProducerId,
            StartTimeMs = transaction.StartedMs,
        };
        var error = await router.CallAsync(
            router.ShardOf(SystemTopic.Transactions, transaction.TransactionalId),
            () => ServeAsync(request),
            async leader => (await router.RpcTo(leader).CallAsync(RpcCalls.CheckTransaction, request)).Code,
            ErrorCode.CoordinatorNotAvailable
        );
        if (error != ErrorCode.TransactionalIdNotFound)
            return;
        if (await groups.PendingOffsets.DiscardOrphansAsync(partition, transaction))
            logger.LogOrphanedOffsetsDiscarded(Excerpt.Of(transaction.TransactionalId), new(SystemTopic.Offsets.Name, partition));
    }

    private Task<ErrorCode> ServeAsync(FlushPendingOffsetsRequest request) =>
        groups.PendingOffsets.FlushAsync(request.Partition, request.LeaderEpoch);

    private Task<ErrorCode> ServeAsync(CheckTransactionRequest request) =>
        transactions.CheckAsync(new(request.TransactionalId, request.ProducerId, request.StartTimeMs));

    private static RpcResult<EmptyMessage> ResultOf(ErrorCode error) =>
        error == ErrorCode.None ? new(new EmptyMessage()) : new(null, new Fault(error, null));
}
