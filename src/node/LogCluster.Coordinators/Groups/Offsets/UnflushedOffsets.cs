using LogCluster.Coordinators.Transactions;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>
/// Tracks the pending offsets of transactions that a 0.12 coordinator exempted from flushes (<see cref="FlushExemption"/>). A power
/// failure may preserve such offsets, but lose their transaction or their marker. Their records therefore name the transaction, so that no
/// other transaction commits them, and an <see cref="OrphanSweep"/> can discard them. The state is built from the log alone.
/// </summary>
internal sealed class UnflushedOffsets
{
    private readonly SortedDictionary<long, TransactionIdentity> _byProducer = [];

    public IReadOnlyCollection<TransactionIdentity> All => _byProducer.Values;

    public TransactionIdentity? Find(long producerId) => _byProducer.GetValueOrDefault(producerId);

    /// <summary>Returns whether a producer has unflushed offsets of a transaction with another start time.</summary>
    public bool BelongToOther(long producerId, long startedMs) => Find(producerId) is { } open && open.StartedMs != startedMs;

    public void Add(TransactionIdentity transaction) => _byProducer[transaction.ProducerId] = transaction;

    public void Remove(long producerId) => _byProducer.Remove(producerId);

    public void Clear() => _byProducer.Clear();
}

/// <summary>
/// Periodically reports the transactions whose unflushed offsets have been pending for a whole interval. The timer runs only while the
/// shard has such offsets. Belongs to one term of a shard's leader.
/// </summary>
internal sealed class OrphanSweep(GroupShard shard, Action<TransactionIdentity> check)
{
    private const int IntervalMs = 2_000;

    private HashSet<TransactionIdentity> _seen = [];
    private volatile bool _isActive;

    /// <summary>Whether the shard may have unflushed pending offsets. Thread-safe.</summary>
    public bool IsActive => _isActive;

    /// <summary>Starts the timer, unless it is running.</summary>
    public void Start()
    {
        if (_isActive)
            return;
        _isActive = true;
        _seen = [.. shard.Table.Unflushed.All];
        shard.Schedule(IntervalMs, () => 0, _ => Sweep());
    }

    private void Sweep()
    {
        var open = shard.Table.Unflushed.All;
        foreach (var transaction in open.Where(_seen.Contains))
            check(transaction);
        _seen = [.. open];
        _isActive = open.Count > 0;
        if (_isActive)
            shard.Schedule(IntervalMs, () => 0, _ => Sweep());
    }
}
