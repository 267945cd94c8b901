using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// The settlements in a <see cref="DeliveryWindow"/> that wait for the outcome of their transaction
/// (docs/internals/queues.md#queue-transactions). The transaction holds their records, so nothing redelivers, expires or purges them.
/// Unlike a consumer's hold, this hold is stored. Not thread-safe.
/// </summary>
public sealed class PreparedSettlements
{
    /// <summary>The maximum number of prepared offset ranges. Every state write includes all of them.</summary>
    public const int RangesMax = 20_000;

    /// <summary>The number of producers whose last one-phase commit is stored, to recognize its retry.</summary>
    private const int RecentCountMax = 32;

    private readonly DeliveryWindow _window;
    private readonly List<TransactionHolder> _prepared = [];
    private readonly List<DeclaredNotes.RecentCommit> _recent = [];

    internal PreparedSettlements(DeliveryWindow window) => _window = window;

    /// <summary>The number of prepared records.</summary>
    public int Count => _prepared.Sum(holder => holder.Offsets.Count);

    public IEnumerable<DeclaredNotes.PreparedTransaction> All => _prepared.Select(holder => holder.Stored);

    /// <summary>
    /// Whether a state write is required. Set by every command, even a repeated one, because only a write proves that this leader is not
    /// deposed.
    /// </summary>
    internal bool HasChanges { get; private set; }

    public bool Contains(long offset) => _window.Find(offset)?.Holder is TransactionHolder;

    /// <summary>
    /// Returns whether a prepared record of a message group has lost its consumer. Deliveries must then wait for the outcome, because the
    /// group's next consumer would overtake a record that an abort requeues.
    /// </summary>
    public bool HasOrphanedGroup(Predicate<Holder?> isConsuming)
    {
        foreach (var holder in _prepared)
        {
            if (holder.Stored.HasGroups && !holder.Owners.TrueForAll(isConsuming))
                return true;
        }

        return false;
    }

    /// <summary>Prepares all settlements of a transaction, or none. A repeated call succeeds.</summary>
    /// <param name="settlements">The offsets to settle, each either accepted or rejected.</param>
    /// <param name="isOwn">Returns whether the holder of an offset is the consumer that settles it.</param>
    /// <param name="isOnePhase">Whether <see cref="CommitOnePhase"/> follows at once, so that the ranges are never stored.</param>
    /// <returns>INVALID_RECORD_STATE if a record is done or has another holder; RECORD_LIST_TOO_LARGE beyond the range limit.</returns>
    public ErrorCode Prepare(
        string transactionalId,
        (long Id, short Epoch) producer,
        IReadOnlyList<(long Offset, Settlement Outcome)> settlements,
        Func<long, Holder, bool> isOwn,
        bool isOnePhase
    )
    {
        HasChanges = true;
        if (Find(producer) is not null || _recent.Exists(recent => (recent.ProducerId, recent.ProducerEpoch) == producer))
            return ErrorCode.None;
        var seen = new HashSet<long>();
        foreach (var (offset, outcome) in settlements)
        {
            Invariant.Check(outcome is Settlement.Accepted or Settlement.Rejected);
            var isFirst = seen.Add(offset);
            if (
                !isFirst
                || _window.Open(offset) is not { State: not RecordState.Archiving } record
                || (record.Holder is { } holder && !isOwn(offset, holder))
            )
                return ErrorCode.InvalidRecordState;
        }

        var ranges = RangesOf(settlements);
        if (!isOnePhase && ranges.Count + All.Sum(other => other.Ranges.Count) > RangesMax)
            return ErrorCode.RecordListTooLarge;
        Hold(
            new()
            {
                TransactionalId = transactionalId,
                ProducerId = producer.Id,
                ProducerEpoch = producer.Epoch,
                Ranges = ranges,
                HasGroups = seen.Any(offset => _window.Find(offset)!.Facts.GroupHash != 0),
            },
            long.MaxValue
        );
        Invariant.Check(Find(producer)?.Offsets.Count == settlements.Count);
        return ErrorCode.None;
    }

    /// <summary>Applies the prepared settlements, or requeues their records. Returns the number of accepted records.</summary>
    public int Complete((long Id, short Epoch) producer, bool isCommit)
    {
        HasChanges = true;
        if (Find(producer) is not { } holder)
            return 0;
        Invariant.Check(holder.Offsets.All(offset => _window.Find(offset)?.Holder == holder));
        _prepared.Remove(holder);
        var held = SettlementsOf(holder.Stored).Where(one => holder.Offsets.Contains(one.Offset));
        var acceptedCount = _window.Consumers.Settle(
            holder,
            held.Select(one => (one.Offset, isCommit ? one.Outcome : Settlement.Requeued))
        );
        Invariant.Check(holder.Offsets.Count == 0);
        return acceptedCount;
    }

    /// <summary>Commits a transaction that has just been prepared, and has no other participant.</summary>
    public int CommitOnePhase((long Id, short Epoch) producer)
    {
        _recent.RemoveAll(recent => recent.ProducerId == producer.Id);
        if (_recent.Count == RecentCountMax)
            _recent.RemoveAt(0);
        _recent.Add(new() { ProducerId = producer.Id, ProducerEpoch = producer.Epoch });
        return Complete(producer, isCommit: true);
    }

    internal void Restore(DeclaredNotes notes, long logEndOffset)
    {
        notes.Prepared.ForEach(stored => Hold(stored, logEndOffset));
        _recent.AddRange(notes.RecentCommits);
    }

    /// <summary>Adds the transactions to a state write.</summary>
    internal void Describe(DeclaredNotes notes)
    {
        HasChanges = false;
        if (_prepared.Count + _recent.Count > 0)
            (notes.Prepared, notes.RecentCommits) = ([.. All], [.. _recent]);
    }

    private static List<DeclaredNotes.PreparedRange> RangesOf(IEnumerable<(long Offset, Settlement Outcome)> settlements)
    {
        var ranges = new List<DeclaredNotes.PreparedRange>();
        foreach (var (offset, outcome) in settlements.OrderBy(one => one.Offset))
        {
            if (ranges is [.., var last] && last.First + last.Count == offset && last.Outcome == (sbyte)outcome)
                last.Count++;
            else
                ranges.Add(
                    new()
                    {
                        First = offset,
                        Count = 1,
                        Outcome = (sbyte)outcome,
                    }
                );
        }

        return ranges;
    }

    private static IEnumerable<(long Offset, Settlement Outcome)> SettlementsOf(DeclaredNotes.PreparedTransaction stored) =>
        stored.Ranges.SelectMany(range => Enumerable.Range(0, range.Count), (range, i) => (range.First + i, (Settlement)range.Outcome));

    private TransactionHolder? Find((long Id, short Epoch) producer) =>
        _prepared.Find(holder => (holder.Stored.ProducerId, holder.Stored.ProducerEpoch) == producer);

    private void Hold(DeclaredNotes.PreparedTransaction stored, long endOffset)
    {
        Invariant.Check(Find((stored.ProducerId, stored.ProducerEpoch)) is null);
        // After a truncation, the offsets beyond the log will belong to other records.
        if (stored.Ranges is [.., var last] && last.First + last.Count > endOffset)
            stored.Ranges = RangesOf(SettlementsOf(stored).Where(one => one.Offset < endOffset));
        var holder = new TransactionHolder(stored, [.. SettlementsOf(stored).Select(one => _window.Find(one.Offset)?.Holder).Distinct()]);
        _prepared.Add(holder);
        foreach (var (offset, _) in SettlementsOf(stored))
        {
            if (_window.Find(offset) is { Holder: not null } record)
                _window.Consumers.Transfer(record, holder);
            else
                _window.Consumers.Claim(offset, holder);
        }
    }
}

/// <summary>Holds the records of one prepared transaction. No other holder can settle them.</summary>
internal sealed class TransactionHolder(DeclaredNotes.PreparedTransaction stored, List<Holder?> owners) : ConsumerHolder
{
    public DeclaredNotes.PreparedTransaction Stored => stored;

    /// <summary>
    /// The records' holders before the transaction was prepared. A null entry means that a record had no holder on this leader.
    /// </summary>
    public List<Holder?> Owners => owners;
}
