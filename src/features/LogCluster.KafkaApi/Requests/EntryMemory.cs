using LogCluster.Core.Buffers;
using LogCluster.Node.Runtime;

namespace LogCluster.KafkaApi.Requests;

/// <summary>
/// Accounts for the memory of one request's decoded entries and their results, until the response is written. The memory is charged to the
/// frame's budget, or to the waiting-request budget during a wait. The owning request disposes this object.
/// </summary>
internal sealed class EntryMemory(int entryCount) : IDisposable
{
    private readonly long _bytes = (long)entryCount * BudgetedWait.PartitionBytes;
    private MemoryBudget? _budget;

    /// <summary>Acquires the memory from the frame's budget, waiting if necessary.</summary>
    public async Task AcquireAsync(PooledBuffer frame)
    {
        if (frame.Budget is not { } budget)
            return;
        await budget.AcquireAsync(_bytes, heldBytes: frame.Length);
        _budget = budget;
    }

    /// <summary>
    /// Moves the memory charge to another budget. Returns false, and changes nothing, if <paramref name="budget"/> has no room.
    /// </summary>
    public bool TryMoveTo(MemoryBudget budget)
    {
        if (_budget == budget)
            return true;
        if (!budget.TryAcquire(_bytes))
            return false;
        _budget?.Release(_bytes);
        _budget = budget;
        return true;
    }

    public void Dispose()
    {
        _budget?.Release(_bytes);
        _budget = null;
    }
}
