using LogCluster.Admin.Connections;
using LogCluster.Admin.Transactions;

namespace LogCluster.Admin.Operations;

/// <summary>Aborts the open transaction of a transactional id through its coordinator, which fences the producer.</summary>
public sealed class TransactionAbort(AdminClient admin)
{
    /// <summary>Finds the open transaction of a transactional id, and plans its abort.</summary>
    /// <param name="expectedStartMs">The start of the transaction that a preview has shown. A later transaction is refused.</param>
    public async Task<AbortPlan> PlanAsync(string id, long? expectedStartMs = null)
    {
        var transaction = await admin.Transactions.DescribeAsync(id);
        if (transaction.State != TransactionInfo.Ongoing)
            throw new AdminException($"Transaction {id} is not open: its state is {transaction.State}.");
        if (expectedStartMs is not null && transaction.StartedMs != expectedStartMs)
            throw new AdminException($"That transaction of {id} has already completed, and a new transaction has started.");
        return new(transaction, [new PlanWarning.ProducerFenced(transaction)]);
    }

    public Task ApplyAsync(AbortPlan plan) => admin.Transactions.AbortAsync(plan.Transaction);
}

/// <summary>The open transaction to abort.</summary>
public sealed record AbortPlan(TransactionInfo Transaction, IReadOnlyList<PlanWarning> Warnings);
