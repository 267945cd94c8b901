using LogCluster.Core.Buffers;
using LogCluster.Node.Runtime;

namespace LogCluster.KafkaApi.Requests;

/// <summary>
/// The memory for the decoded entries of one request and for their results. They outlive the frame, so one budget counts them until the
/// response is written: first that of the frame, and during a wait that of waiting requests. Belongs to its request, which disposes it.
/// </summary>
internal sealed class EntryMemory(int entryCount) : IDisposable
{
    private readonly long _bytes = (long)entryCount * BudgetedWait.PartitionBytes;
    private MemoryBudget? _budget;

    /// <summary>Completes when the budget of the frame has granted the memory.</summary>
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
