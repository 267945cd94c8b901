using LogCluster.Core.Buffers;
using LogCluster.Core.Security;

namespace LogCluster.Node.Runtime;

/// <summary>
/// The time that a request may wait after releasing its frame. A short wait is free. A longer wait reserves the request's memory from a
/// budget, and is shortened if the budget is exhausted. Disposing releases the memory.
/// </summary>
public readonly record struct BudgetedWait(TimeSpan Time, MemoryBudget? Budget, long HeldBytes) : IDisposable
{
    /// <summary>An estimate of the memory for one partition of a request, with its decoded part, its watch and its result.</summary>
    public const int PartitionBytes = 512;

    /// <summary>An estimate of the memory for a request without partitions.</summary>
    private const int RequestBytes = 2_048;

    /// <summary>
    /// The maximum wait. A dead client machine never closes its connection, and only sending a response detects that. Clients retry after
    /// an early response.
    /// </summary>
    private const int WaitMsMax = 10 * 60_000;

    /// <summary>Determines how long a request may wait, and reserves memory for a long wait.</summary>
    /// <param name="user">The principal whose budget share is charged; null for the cluster itself.</param>
    /// <param name="wantedMs">The requested wait; a negative value means no wait.</param>
    /// <param name="otherBytes">The memory that the request holds in addition to its partitions.</param>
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
