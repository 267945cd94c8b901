using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Transactions;

/// <summary>
/// The transactions of one partition of <c>__transaction_state</c>, on a <see cref="StateMachineHost{TMachine}"/>. Each method that returns
/// a decision is a command. When a record says that a transaction ends, markers are sent once it is committed, and the next coordinator
/// sends them again.
/// </summary>
/// <param name="shard">The partition, and <paramref name="epoch"/> its leader epoch.</param>
/// <param name="sendMarkers">Calls <see cref="IMarkerSender.Send"/>.</param>
internal sealed class TransactionStateMachine(
    int shard,
    LeaderEpoch epoch,
    TransactionSettings settings,
    ITransactionContext context,
    Action<PendingMarkers> sendMarkers
) : IStateMachine
{
    /// <summary>How long a transactional id must be idle before a new id may evict it.</summary>
    private const int IdleMsMin = 3_600_000;

    private static int ChangesPerTurnMax => Knob.Of(200);

    /// <summary>
    /// The maximum bytes written per turn: a quarter of the smallest segment, because the host rejects a decision that exceeds a segment.
    /// </summary>
    private static int TurnBytesMax => Knob.Of(256 << 10);

    private HostTimers? _timers;

    public TransactionTable Table { get; } = new();

    public bool HasDerivedState => true;

    private TransactionRules Rules => settings.Rules;

    private HostTimers Timers => _timers ?? throw new InvariantViolationException("Only a leader runs commands.");

    private long WallClockMs => Timers.WallClockMs;

    /// <summary>
    /// Applies a record. During loading, unreadable records are reported and skipped. A record that this leader has just written must be
    /// readable.
    /// </summary>
    public void Apply(AppliedRecord record)
    {
        try
        {
            Table.Apply(record);
        }
        catch (InvalidDataException e) when (_timers is null)
        {
            context.OnFailure(
                shard,
                new InvalidDataException($"The record at offset {record.Offset} cannot be read and was skipped: {e.Message}", e)
            );
        }
    }

    public void OnApplied(long nextOffset) { }

    public void Reset()
    {
        Table.Clear();
        _timers = null;
    }

    public Decision<NoReply> OnLeading(HostTimers timers)
    {
        _timers = timers;
        timers.Schedule(settings.TimeoutCheckIntervalMs, AbortTimedOut);
        timers.Schedule(settings.ExpiryCheckIntervalMs, RemoveExpired);
        var ending = Table.All.Where(entry => Rules.MustSendAgain(entry.Transaction)).Select(entry => entry.Transaction.Id).ToList();
        return new Decision<NoReply>([], default) { Committed = () => ending.ForEach(SendMarkers) };
    }

    /// <summary>Gives a transactional id a producer id and an epoch that fence every earlier producer (InitProducerId).</summary>
    public Decision<ProducerGrant> InitProducer(ProducerInit init)
    {
        if (Table.Find(init.TransactionalId) is not { } entry)
        {
            return init.FreshProducerId is { } first
                ? Write(
                    new Transaction(init.TransactionalId)
                    {
                        ProducerId = first,
                        PreviousProducerId = first,
                        ProducerEpoch = settings.FirstEpoch,
                        TimeoutMs = init.TimeoutMs,
                        UpdatedMs = WallClockMs,
                    },
                    ProducerGrant.OfNext
                )
                : Reply(null, ProducerGrant.NeedsProducerId);
        }

        var current = entry.Transaction;
        if (ProducerInits.Check(current, init) is var error and not ErrorCode.None)
            return Reply(entry, ProducerGrant.Rejected(error));
        if (!Rules.MayBegin(current))
            return Reply(entry, ProducerGrant.Rejected(ErrorCode.ConcurrentTransactions));
        // The client retries after the abort.
        if (current.State == TransactionState.Ongoing)
            return Write(Fence(entry), _ => ProducerGrant.Rejected(ErrorCode.ConcurrentTransactions));
        var isExhausted = Rules.IsExhausted(current.EpochBound());
        if (ProducerInits.IsRetry(current, init) && current.ProducerEpoch <= Transaction.EpochMax)
            return Write(ProducerInits.Same(current, init.TimeoutMs, WallClockMs), ProducerGrant.OfNext);
        if (isExhausted && init.FreshProducerId is null)
            return Reply(entry, ProducerGrant.NeedsProducerId);
        var latest = current with { ProducerEpoch = current.EpochBound() };
        return Write(ProducerInits.Next(latest, init, isExhausted ? init.FreshProducerId : null, WallClockMs), ProducerGrant.OfNext);
    }

    /// <summary>
    /// Initializes a new transactional id by evicting the longest idle id with this prefix. Returns null if none can be evicted.
    /// </summary>
    public Decision<ProducerGrant>? InitInPlaceOfIdle(ProducerInit init, string prefix)
    {
        var (wallClockMs, weight) = (WallClockMs, TransactionTable.WeightOf(init.TransactionalId));
        var idle = Table
            .All.Select(entry => entry.Transaction)
            .Where(other => other.Id.StartsWith(prefix, StringComparison.Ordinal) && TransactionTable.WeightOf(other.Id) >= weight)
            .Where(other => IsIdle(other, wallClockMs, IdleMsMin))
            .MinBy(other => other.UpdatedMs);
        if (idle is null)
            return null;
        var decision = InitProducer(init);
        return decision.Records.Count == 0
            ? decision
            : decision with
            {
                Records = [TransactionRecords.Tombstone(idle.Id), .. decision.Records],
            };
    }

    /// <summary>Adds partitions to the producer's transaction. The first partition starts the transaction.</summary>
    public Decision<ErrorCode> AddPartitions(
        TransactionalProducer producer,
        IReadOnlyCollection<TopicPartition> partitions,
        short clientVersion
    )
    {
        var entry = Table.Find(producer.TransactionalId);
        if (CheckProducer(entry, producer) is var error and not ErrorCode.None)
            return Reply(entry, error);
        var current = entry!.Transaction;
        if (!Rules.MayBegin(current))
            return Reply(entry, ErrorCode.ConcurrentTransactions);
        if (current.State == TransactionState.Ongoing && partitions.All(current.Partitions.Contains))
            return Reply(entry, ErrorCode.None);
        return Write(current.Including(partitions, clientVersion, WallClockMs), _ => ErrorCode.None);
    }

    /// <summary>Adds or verifies a <c>__consumer_offsets</c> partition, and identifies the transaction of its next offsets.</summary>
    public Decision<OffsetsGrant> ClaimOffsets(TransactionalProducer producer, TopicPartition partition, bool adds)
    {
        var entry = Table.Find(producer.TransactionalId);
        if (CheckProducer(entry, producer) is var error and not ErrorCode.None)
            return Reply(entry, new OffsetsGrant(error));
        var current = entry!.Transaction;
        if (!Rules.MayBegin(current))
            return Reply(entry, new OffsetsGrant(ErrorCode.ConcurrentTransactions));
        var isIncluded = current.State == TransactionState.Ongoing && current.Partitions.Contains(partition);
        if (!isIncluded && !adds)
            return Reply(entry, new OffsetsGrant(ErrorCode.TransactionAbortable));
        var next = isIncluded ? current : current.Including([partition], Transaction.OwnEpochVersion, WallClockMs);
        var grant = new OffsetsGrant(ErrorCode.None, next.StartedMs, IsExempt: next.Exemption == FlushExemption.Granted, epoch.Value);
        return isIncluded ? Reply(entry, grant) : Write(next, _ => grant);
    }

    /// <summary>
    /// Returns TRANSACTIONAL_ID_NOT_FOUND if a transaction is neither open nor ending. That reply waits for a record, which a deposed
    /// coordinator cannot commit: it does not know the transactions of its successor.
    /// </summary>
    public Decision<ErrorCode> Check(TransactionIdentity transaction) =>
        Table.Find(transaction.TransactionalId) is { } entry && IsOpen(entry, transaction)
            ? Reply(entry, ErrorCode.None)
            : new([TransactionRecords.Barrier], ErrorCode.TransactionalIdNotFound);

    /// <summary>Flushes the log if an open transaction writes to a durable topic, which may only now have become durable.</summary>
    public Decision<ErrorCode> FlushOpen() =>
        Table.All.Any(entry => entry.Transaction.State == TransactionState.Ongoing && WritesDurably(entry.Transaction))
            ? new Decision<ErrorCode>([TransactionRecords.Barrier], ErrorCode.None)
            : ErrorCode.None;

    private bool WritesDurably(Transaction transaction) => transaction.Partitions.Any(partition => context.IsDurable(partition.Topic));

    private static bool IsOpen(TransactionEntry entry, TransactionIdentity identity) =>
        entry.Transaction is { State: TransactionState.Ongoing } or { IsEnding: true }
        && (entry.Transaction.ProducerId, entry.Transaction.StartedMs) == (identity.ProducerId, identity.StartedMs);

    /// <summary>
    /// Returns the partitions in the producer's open transaction. The caller rejects others with TRANSACTION_ABORTABLE (KIP-890).
    /// </summary>
    public Decision<(ErrorCode Error, ImmutableSortedSet<TopicPartition> Added)> VerifyPartitions(TransactionalProducer producer)
    {
        var entry = Table.Find(producer.TransactionalId);
        if (CheckProducer(entry, producer) is var error and not ErrorCode.None)
            return Reply(entry, (error, ImmutableSortedSet<TopicPartition>.Empty));
        return entry!.Transaction.IsEnding
            ? Reply(entry, (ErrorCode.ConcurrentTransactions, ImmutableSortedSet<TopicPartition>.Empty))
            : Reply(entry, (ErrorCode.None, entry.Transaction.Partitions));
    }

    private ErrorCode CheckProducer(TransactionEntry? entry, TransactionalProducer producer)
    {
        if (
            entry is { Transaction: { IsEnding: true, NextProducerId: not Transaction.NoProducerId } ending }
            && ending.NextProducer == (producer.ProducerId, producer.ProducerEpoch)
        )
            return ErrorCode.ConcurrentTransactions;
        if (entry is null || entry.Transaction.ProducerId != producer.ProducerId)
            return ErrorCode.InvalidProducerIdMapping;
        return Rules.IsCurrent(producer.ProducerEpoch, entry.Transaction.ProducerEpoch) ? ErrorCode.None : ErrorCode.ProducerFenced;
    }

    /// <summary>Commits or aborts the transaction (EndTxn). The outcome is decided with this record; its markers follow.</summary>
    public Decision<ProducerGrant> End(EndTxnCommand end)
    {
        var entry = Table.Find(end.Producer.TransactionalId);
        if (entry is null)
            return Reply(entry, ProducerGrant.Rejected(ErrorCode.InvalidProducerIdMapping));
        var current = entry.Transaction;
        var step = end.Decide(current, Rules);
        if (step.Error != ErrorCode.None)
            return Reply(entry, ProducerGrant.Rejected(step.Error));
        if (!step.MustWrite)
            return Reply(entry, ProducerGrant.OfNext(current));
        if (end.HasOwnEpoch && Rules.IsExhausted(current.ProducerEpoch) && end.FreshProducerId is null)
            return Reply(entry, ProducerGrant.NeedsProducerId);
        // The commit would make the output durable without its offsets, so the application would process its input twice.
        if (end.IsCommit && current.MayLackOffsets() && current.Partitions.Any(partition => context.IsExplicitlyDurable(partition.Topic)))
        {
            context.OnOffsetsUnconfirmed(current.Id);
            return Write(Fence(entry), _ => ProducerGrant.Rejected(ErrorCode.ProducerFenced));
        }

        var next = end.Next(current, Rules, WallClockMs);
        return Write(end.HasOwnEpoch ? next with { ReplacedEpoch = current.ProducerEpoch } : next, ProducerGrant.OfNext);
    }

    /// <summary>
    /// Records that partitions have their marker or no longer exist. After the last one, it completes the transaction, so that the next may
    /// begin.
    /// </summary>
    public Decision<ErrorCode> OnMarkersWritten(PendingMarkers pending, IReadOnlyCollection<TopicPartition> partitions)
    {
        var entry = Table.Find(pending.Producer.TransactionalId);
        if (entry is not { Transaction: { IsEnding: true } ending } || entry.EndOffset != pending.DecisionEndOffset)
            return Reply(entry, ErrorCode.None);
        Invariant.Check(pending.IsCommit == ending.IsCommitting);
        entry.Unmarked.ExceptWith(partitions);
        if (!Rules.IsComplete(entry.Unmarked.Count))
            return Reply(entry, ErrorCode.None);
        // The waiting requests need only the markers. The completion can then share a flush with the producer's next transaction.
        return Write(ending.Completed(WallClockMs), _ => ErrorCode.None) with
        {
            Resolved = entry.ResolveWaiting(),
            ResolvedDependOnOffset = entry.EndOffset,
        };
    }

    /// <summary>
    /// Waits until the transactional id's last transaction completes. The reply is false if newer requests displace this request from the
    /// wait list.
    /// </summary>
    public Decision<bool> WaitForEnd(string transactionalId)
    {
        if (Table.Find(transactionalId) is not { Transaction.IsEnding: true } entry)
            return Reply(null, true);
        return new Decision<bool>([], false) { Deferred = entry.WaitForEnd(), Resolved = entry.ResolveTooMany() };
    }

    public Decision<DescribeTransactionsResponse.DescribedTransaction> Describe(string transactionalId)
    {
        var entry = Table.Find(transactionalId);
        return Reply(entry, TransactionDescriptions.Described(transactionalId, entry));
    }

    /// <summary>Lists the transactions that match a filter. The reply waits until all applied records are committed.</summary>
    public Decision<(ErrorCode Error, List<ListTransactionsResponse.ListedTransaction> States)> List(TransactionFilter filter) =>
        (
            ErrorCode.None,
            Table
                .All.Where(entry => filter.Matches(entry.Transaction, WallClockMs))
                .Select(entry => TransactionDescriptions.Listed(entry.Transaction))
                .ToList()
        );

    /// <summary>
    /// Lists the partitions that lack a commit marker, each with the log offset after the record that decided the commit.
    /// </summary>
    public Decision<List<(long, TopicPartition)>?> ListUnmarked() =>
        (
            from entry in Table.All
            where entry.Transaction.State == TransactionState.PrepareCommit
            from partition in entry.Unmarked
            select (entry.EndOffset, partition)
        ).ToList();

    /// <summary>Counts the transactions for metrics. The reply does not wait for replication.</summary>
    public Decision<TransactionStats?> Count() =>
        new([], TransactionStats.Of(Table.All.Select(entry => entry.Transaction), WallClockMs)) { DependsOnOffset = 0 };

    private Decision<NoReply> AbortTimedOut()
    {
        var (due, hasMore) = SelectForTurn(entry =>
            entry.Transaction.State == TransactionState.Ongoing
            && Rules.HasTimedOut(entry.Transaction, entry.MeasureOpenMs(WallClockMs, Timers.ElapsedMs))
        );
        Timers.Schedule(hasMore ? 1 : settings.TimeoutCheckIntervalMs, AbortTimedOut);
        var aborted = due.ConvertAll(Fence);
        return new Decision<NoReply>(aborted.ConvertAll(RecordOf), default)
        {
            Committed = () => aborted.ForEach(transaction => OnEnding(transaction, TransactionResult.TimedOut)),
        };
    }

    private Decision<NoReply> RemoveExpired()
    {
        var isTrusted = context.TrustsClock(WallClockMs);
        var (expired, hasMore) = SelectForTurn(entry => isTrusted && IsIdle(entry.Transaction, WallClockMs, settings.IdExpirationMs));
        Timers.Schedule(hasMore ? 1 : settings.ExpiryCheckIntervalMs, RemoveExpired);
        return new Decision<NoReply>(expired.ConvertAll(entry => TransactionRecords.Tombstone(entry.Transaction.Id)), default);
    }

    private static bool IsIdle(Transaction transaction, long wallClockMs, long forMs) =>
        transaction is { IsEnding: false, State: not TransactionState.Ongoing } && wallClockMs - transaction.UpdatedMs >= forMs;

    /// <summary>Selects as many due transactions as fit into the batch of one turn. The first one may have any size.</summary>
    private (List<TransactionEntry> Selected, bool HasMore) SelectForTurn(Func<TransactionEntry, bool> isDue)
    {
        var (selected, bytes) = (new List<TransactionEntry>(), 0L);
        foreach (var entry in Table.All.Where(isDue))
        {
            bytes += RecordOf(entry.Transaction).SizeBytesMax;
            if (selected.Count == ChangesPerTurnMax || (selected.Count > 0 && bytes > TurnBytesMax))
                return (selected, true);
            selected.Add(entry);
        }

        return (selected, false);
    }

    /// <summary>
    /// Aborts an open transaction and bumps the epoch, which fences its producer. That producer may request the new epoch and resume,
    /// unless another producer takes over first.
    /// </summary>
    private Transaction Fence(TransactionEntry entry)
    {
        var ongoing = entry.Transaction;
        Invariant.Check(ongoing.State == TransactionState.Ongoing);
        var fencingEpoch = Rules.EpochAfter(ongoing.EpochBound());
        return ongoing.To(TransactionState.PrepareAbort, WallClockMs) with
        {
            ProducerEpoch = fencingEpoch,
            Exemption = FlushExemption.None,
            ReplacedEpoch = ongoing.ProducerEpoch,
            ClientVersion = context.TransactionVersion,
        };
    }

    /// <summary>Requests a transaction's markers once its outcome is committed. The marker sender deduplicates repeated requests.</summary>
    private void SendMarkers(string transactionalId)
    {
        if (Table.Find(transactionalId) is not { Transaction: { IsEnding: true } ending } entry)
            return;
        sendMarkers(
            new PendingMarkers(
                shard,
                epoch.Value,
                new TransactionalProducer(ending.Id, ending.ProducerId, ending.ProducerEpoch),
                ending.IsCommitting,
                ending.ClientVersion >= Transaction.OwnEpochVersion,
                ending.Partitions
            )
            {
                DecisionEndOffset = entry.EndOffset,
                StartedMs = ending.StartedMs,
            }
        );
    }

    /// <summary>
    /// Encodes a transaction's record. It retains tagged fields for a producer that still uses version 2 after a cluster downgrade, because
    /// only they store its version and next producer id.
    /// </summary>
    private StateRecord RecordOf(Transaction transaction) =>
        TransactionRecords.Of(
            Rules.Stored(transaction),
            hasTags: context.TransactionVersion > 0
                || (transaction.ClientVersion >= Transaction.OwnEpochVersion && transaction.State != TransactionState.Empty)
        );

    private Decision<TReply> Write<TReply>(Transaction next, Func<Transaction, TReply> reply) =>
        new([RecordOf(next)], reply(next))
        {
            Committed = next.IsEnding
                ? () => OnEnding(next, next.IsCommitting ? TransactionResult.Committed : TransactionResult.Aborted)
                : null,
        };

    /// <summary>Reports a transaction's committed outcome, and starts sending its markers.</summary>
    private void OnEnding(Transaction ended, TransactionResult result)
    {
        Invariant.Check(ended.IsEnding);
        context.OnEnded(ended.Id, result, TimeSpan.FromMilliseconds(ended.UpdatedMs - ended.StartedMs), ended.Partitions.Count);
        SendMarkers(ended.Id);
    }

    /// <summary>Builds a read-only reply, which waits until the transactional id's latest record is committed.</summary>
    private Decision<TReply> Reply<TReply>(TransactionEntry? entry, TReply reply) =>
        new([], reply) { DependsOnOffset = entry?.EndOffset ?? Table.RemovalEndOffset };
}
