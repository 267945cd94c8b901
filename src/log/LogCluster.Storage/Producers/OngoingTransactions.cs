using System.Runtime.InteropServices;

namespace LogCluster.Storage.Producers;

/// <summary>
/// The transactions that hold back the last stable offset: open ones, and ended ones whose marker is not replicated yet (KIP-98). Requires
/// the log's lock.
/// </summary>
internal sealed class OngoingTransactions
{
    private const int KeptCapacityMax = 1_024;

    // The first offsets of the open transactions, and of the ended ones.
    private readonly SortedSet<long> _open = [];
    private readonly SortedSet<long> _unreplicated = [];

    /// <summary>The transactions that have ended, in the order of their markers.</summary>
    private readonly Queue<CompletedTransaction> _ended = new();

    /// <summary>The lowest first offset of these transactions; null if there is none.</summary>
    public long? FirstUnstableOffset
    {
        get
        {
            var first = Math.Min(
                _open.Count == 0 ? long.MaxValue : _open.Min,
                _unreplicated.Count == 0 ? long.MaxValue : _unreplicated.Min
            );
            return first == long.MaxValue ? null : first;
        }
    }

    public void Begin(long firstOffset) => _open.Add(firstOffset);

    /// <summary>Ends an open transaction, whose marker is not replicated yet; returns the last stable offset at its marker.</summary>
    public long Complete(in CompletedTransaction transaction)
    {
        _open.Remove(transaction.FirstOffset);
        _unreplicated.Add(transaction.FirstOffset);
        _ended.Enqueue(transaction);
        return _open.Count == 0 ? transaction.LastOffset + 1 : _open.Min;
    }

    /// <summary>
    /// Stops tracking the transactions whose markers are below the offset, and so are replicated or deleted. Returns false if there are
    /// none.
    /// </summary>
    public bool RemoveEndedBelow(long offset)
    {
        var countBefore = _ended.Count;
        while (_ended.TryPeek(out var oldest) && oldest.LastOffset < offset)
            _unreplicated.Remove(_ended.Dequeue().FirstOffset);
        // Recovery adds all transactions of a segment at once.
        if (_ended.Count == 0 && _ended.Capacity > KeptCapacityMax)
            _ended.TrimExcess();
        return _ended.Count < countBefore;
    }
}

/// <summary>A transaction that ended with a marker at <paramref name="LastOffset"/>.</summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct CompletedTransaction(long ProducerId, long FirstOffset, long LastOffset, bool IsAborted);
