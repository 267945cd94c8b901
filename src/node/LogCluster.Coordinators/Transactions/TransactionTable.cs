using LogCluster.Coordinators.Shards;
using LogCluster.Core;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Transactions;

/// <summary>
/// All transactional ids of one partition of <c>__transaction_state</c>, as its records describe them. Logged state changes nowhere else.
/// </summary>
internal sealed class TransactionTable
{
    private readonly SortedDictionary<string, TransactionEntry> _entries = new(StringComparer.Ordinal);

    /// <summary>The transactional ids with their states, in order.</summary>
    public IEnumerable<TransactionEntry> All => _entries.Values;

    /// <summary>The offset after the last record that removed an id. A reply that an id does not exist depends on it.</summary>
    public long RemovalEndOffset { get; private set; }

    public TenantCounts Counts { get; } = new();

    /// <summary>How often an id counts in the limit of its tenant. A long one takes the memory of several.</summary>
    public static int WeightOf(string id) => 1 + (id.Length / 256);

    public TransactionEntry? Find(string id) => _entries.GetValueOrDefault(id);

    public void Clear()
    {
        _entries.Clear();
        Counts.Clear();
        RemovalEndOffset = 0;
    }

    /// <summary>
    /// Applies one record of the log. Throws <see cref="InvalidDataException"/>, and changes nothing, for a record that no coordinator
    /// writes.
    /// </summary>
    public void Apply(in AppliedRecord record)
    {
        var (id, transaction) = TransactionRecords.Read(record);
        if (transaction is null)
        {
            if (_entries.Remove(id))
                Counts.Add(id, -WeightOf(id));
            RemovalEndOffset = record.Offset + 1;
            return;
        }

        if (!_entries.TryGetValue(id, out var entry))
        {
            _entries.Add(id, entry = new TransactionEntry(transaction));
            Counts.Add(id, WeightOf(id));
        }

        entry.Apply(transaction, record.Offset + 1);
    }
}

/// <summary>A transactional id, and what its coordinator remembers beside the log.</summary>
internal sealed class TransactionEntry(Transaction first)
{
    /// <summary>
    /// A producer has one or two requests that wait. The oldest of more have timed out, or belong to producers that ended.
    /// </summary>
    public const int WaitingMax = 10;

    private readonly Queue<DeferredReply<bool>> _waiting = [];

    /// <summary>When this coordinator first checked the timeout of the open transaction, on the monotonic clock.</summary>
    private long? _seenOpenAtMs;

    public Transaction Transaction { get; private set; } = first;

    /// <summary>The offset after its newest record. Every reply about it depends on that.</summary>
    public long EndOffset { get; private set; }

    /// <summary>The partitions that still wait for the marker of the transaction that ends.</summary>
    public SortedSet<TopicPartition> Unmarked { get; private set; } = [];

    public void Apply(Transaction transaction, long endOffset)
    {
        Invariant.Check(transaction.Id == Transaction.Id);
        (Transaction, EndOffset) = (transaction, endOffset);
        Unmarked = transaction.IsEnding ? [.. transaction.Partitions] : [];
        if (transaction.State != TransactionState.Ongoing)
            _seenOpenAtMs = null;
    }

    /// <summary>
    /// For how long the transaction has been open. Its start is stored as a time of day, so that it outlives a coordinator. After the wall
    /// clock has stepped back that says too little, and the time for which this coordinator has watched the transaction counts.
    /// </summary>
    public long MeasureOpenMs(long wallClockMs, long monotonicMs)
    {
        _seenOpenAtMs ??= monotonicMs;
        return Math.Max(wallClockMs - Transaction.StartedMs, monotonicMs - _seenOpenAtMs.Value);
    }

    /// <summary>A request waits until the transaction that ends is complete.</summary>
    public DeferredReply<bool> WaitForEnd()
    {
        var waiting = new DeferredReply<bool>();
        _waiting.Enqueue(waiting);
        return waiting;
    }

    /// <summary>Lets the waiting requests continue.</summary>
    public IReadOnlyList<DeferredReply> ResolveWaiting() => Resolve(true, left: 0);

    /// <summary>Ends the wait of the oldest requests.</summary>
    public IReadOnlyList<DeferredReply> ResolveTooMany() => Resolve(false, left: WaitingMax);

    private List<DeferredReply> Resolve(bool hasEnded, int left)
    {
        var resolved = new List<DeferredReply>();
        while (_waiting.Count > left)
            resolved.Add(_waiting.Dequeue().Resolve(hasEnded));
        return resolved;
    }
}
