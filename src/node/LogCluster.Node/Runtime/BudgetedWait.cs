using LogCluster.Core.Buffers;
using LogCluster.Core.Security;

namespace LogCluster.Node.Runtime;

/// <summary>
/// How long a request may wait after it has released its frame. A short wait is free. A longer one needs what the request holds from a
/// budget, and is short while the budget is used up. Disposing releases the memory.
/// </summary>
public readonly record struct BudgetedWait(TimeSpan Time, MemoryBudget? Budget, long HeldBytes) : IDisposable
{
    /// <summary>An estimate of the memory for one partition of a request, with its decoded part, its watch and its result.</summary>
    public const int PartitionBytes = 512;

    /// <summary>An estimate of the memory for a request without partitions.</summary>
    private const int RequestBytes = 2_048;

    /// <summary>A client whose machine is gone closes nothing. Only a response shows that, and clients retry after an early one.</summary>
    private const int WaitMsMax = 10 * 60_000;

    /// <param name="user">The memory counts in its share; null for the cluster itself.</param>
    /// <param name="wantedMs">As the request says; a negative time means none.</param>
    /// <param name="otherBytes">What the request holds beside its partitions.</param>
    public static BudgetedWait Begin(
        MemoryBudget budget,
        Principal? user,
        int wantedMs,
        TimeSpan shortMax,
        int partitions,
        int otherBytes = 0
    )
    {
        var wanted = TimeSpan.FromMilliseconds(Math.Clamp(wantedMs, 0, WaitMsMax));
        if (wanted <= shortMax)
            return new(wanted, null, 0);
        var bytes = RequestBytes + ((long)partitions * PartitionBytes) + otherBytes;
        var share = budget.ShareOf(user);
        return share.TryAcquire(bytes) ? new(wanted, share, bytes) : new(shortMax, null, 0);
    }

    public void Dispose() => Budget?.Release(HeldBytes);
}
