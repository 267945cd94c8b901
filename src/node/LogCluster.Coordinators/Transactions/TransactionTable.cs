using LogCluster.Coordinators.Shards;
using LogCluster.Core;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Transactions;

/// <summary>
/// All transactional ids of one <c>__transaction_state</c> partition, built from its records. Persistent transaction state changes only
/// here.
/// </summary>
internal sealed class TransactionTable
{
    private readonly SortedDictionary<string, TransactionEntry> _entries = new(StringComparer.Ordinal);

    /// <summary>The transactional ids with their states, in order.</summary>
    public IEnumerable<TransactionEntry> All => _entries.Values;

    /// <summary>The offset after the last record that removed an id. A reply that an id does not exist depends on it.</summary>
    public long RemovalEndOffset { get; private set; }

    public TenantCounts Counts { get; } = new();

    /// <summary>
    /// Returns how many units an id consumes of its tenant's limit. A long id counts as several, because it uses more memory.
    /// </summary>
    public static int WeightOf(string id) => 1 + (id.Length / 256);

    public TransactionEntry? Find(string id) => _entries.GetValueOrDefault(id);

    public void Clear()
    {
        _entries.Clear();
        Counts.Clear();
        RemovalEndOffset = 0;
    }

    /// <summary>Applies one log record. An invalid record throws <see cref="InvalidDataException"/> and changes nothing.</summary>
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

/// <summary>A transactional id's stored state, together with the coordinator's transient state for it.</summary>
internal sealed class TransactionEntry(Transaction first)
{
    /// <summary>
    /// The maximum number of waiting requests. A producer has one or two, so any older ones have timed out or belong to terminated
    /// producers.
    /// </summary>
    public const int WaitingMax = 10;

    private readonly Queue<DeferredReply<bool>> _waiting = [];

    /// <summary>When this coordinator first checked the timeout of the open transaction, on the monotonic clock.</summary>
    private long? _seenOpenAtMs;

    public Transaction Transaction { get; private set; } = first;

    /// <summary>The log offset after this id's latest record. Replies about the id wait until this offset is committed.</summary>
    public long EndOffset { get; private set; }

    /// <summary>The partitions that have not yet received the ending transaction's marker.</summary>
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
    /// Returns how long the transaction has been open. Its start is stored as wall-clock time, so that it survives a failover. A backward
    /// clock step would understate the age, so the time observed by this coordinator is a lower bound.
    /// </summary>
    public long MeasureOpenMs(long wallClockMs, long monotonicMs)
    {
        _seenOpenAtMs ??= monotonicMs;
        return Math.Max(wallClockMs - Transaction.StartedMs, monotonicMs - _seenOpenAtMs.Value);
    }

    /// <summary>Returns a deferred reply that is resolved when the ending transaction completes.</summary>
    public DeferredReply<bool> WaitForEnd()
    {
        var waiting = new DeferredReply<bool>();
        _waiting.Enqueue(waiting);
        return waiting;
    }

    /// <summary>Releases all waiting requests, because the transaction has completed.</summary>
    public IReadOnlyList<DeferredReply> ResolveWaiting() => Resolve(true, left: 0);

    /// <summary>Releases the oldest waiting requests beyond the limit, with the result false.</summary>
    public IReadOnlyList<DeferredReply> ResolveTooMany() => Resolve(false, left: WaitingMax);

    private List<DeferredReply> Resolve(bool hasEnded, int left)
    {
        var resolved = new List<DeferredReply>();
        while (_waiting.Count > left)
            resolved.Add(_waiting.Dequeue().Resolve(hasEnded));
        return resolved;
    }
}
