using System.Runtime.InteropServices;

namespace LogCluster.Storage.Producers;

/// <summary>
/// The producers that appended to one log (KIP-98). Decides whether a batch is new, a duplicate or out of order, and tracks open
/// transactions. <see cref="Stage"/> checks the batches of one append without changing the table. Then <see cref="Commit"/> applies all of
/// them, or <see cref="Discard"/> none. Requires the log's lock.
/// </summary>
internal sealed class ProducerStateTable
{
    private readonly Dictionary<long, ProducerState> _staged = [];
    private readonly List<(long Offset, CompletedTransaction? Completed)> _stagedTransactions = [];
    private Dictionary<long, ProducerState>? _producers;
    private OngoingTransactions? _transactions;

    public int Count => _producers?.Count ?? 0;

    /// <summary>The table reflects the log up to this offset.</summary>
    public long EndOffset { get; set; }

    public long? FirstUnstableOffset => _transactions?.FirstUnstableOffset;

    /// <summary>The states of all producers, by producer id. The instances never change.</summary>
    public IReadOnlyList<ProducerState> Producers => _producers is null ? [] : [.. _producers.Values.OrderBy(state => state.ProducerId)];

    /// <summary>Whether any known producer has written a transaction to this log.</summary>
    public bool HasTransactions => Producers.Any(producer => producer.CoordinatorEpoch >= 0 || producer.TransactionFirstOffset is not null);

    public ProducerState? Find(long producerId) => _producers?.GetValueOrDefault(producerId);

    /// <summary>Checks the next batch of the append, which already has its offsets.</summary>
    public ProducerCheck Stage(scoped in RecordBatchView view, AppendOrigin origin)
    {
        var batch = view.Header;
        if (!batch.HasProducerId)
            return ProducerCheck.Accepted;
        ref var staged = ref CollectionsMarshal.GetValueRefOrAddDefault(_staged, batch.ProducerId, out _);
        var known = staged ?? Find(batch.ProducerId);
        if (origin == AppendOrigin.Client && known?.FindDuplicate(batch) is { } duplicate)
            return ProducerCheck.Duplicate(duplicate);

        var state = staged ??= known?.Clone() ?? new ProducerState(batch.ProducerId);
        if (batch.IsControl)
            return StageMarker(state, view, origin);
        var error = ProducerChecks.CheckBatch(state, batch, origin);
        if (error != ErrorCode.None)
            return ProducerCheck.Refused(error);
        state.AddBatch(
            batch.ProducerEpoch,
            new ProducerBatch(batch.LastSequence, batch.LastOffset, batch.LastOffsetDelta, batch.MaxTimestampMs)
        );
        if (batch.IsTransactional && state.TransactionFirstOffset is null)
        {
            state.TransactionFirstOffset = batch.BaseOffset;
            _stagedTransactions.Add((batch.BaseOffset, null));
        }

        return ProducerCheck.Accepted;
    }

    private ProducerCheck StageMarker(ProducerState state, scoped in RecordBatchView view, AppendOrigin origin)
    {
        // Compaction leaves an empty control batch when all records of a transaction are gone.
        using var records = new RecordReader(view);
        if (!records.MoveNext() || !EndTransactionMarker.TryRead(records.Current, out var marker))
            return ProducerCheck.Accepted;
        var batch = view.Header;
        var error = ProducerChecks.CheckMarker(state, batch, marker, origin);
        if (error != ErrorCode.None)
            return ProducerCheck.Refused(error);
        if (state.TransactionFirstOffset is { } first)
        {
            var completed = new CompletedTransaction(batch.ProducerId, first, batch.LastOffset, !marker.IsCommit);
            _stagedTransactions.Add((batch.LastOffset, completed));
        }

        state.EndTransaction(batch.ProducerEpoch, marker.CoordinatorEpoch, batch.MaxTimestampMs);
        return ProducerCheck.Accepted;
    }

    /// <summary>
    /// Applies the staged batches; the log now ends at <paramref name="logEndOffset"/>. Calls <paramref name="aborted"/> for each aborted
    /// transaction, with the last stable offset at its marker, for the transaction index.
    /// </summary>
    public void Commit(long logEndOffset, Action<CompletedTransaction, long>? aborted, long wallClockMs)
    {
        foreach (var (producerId, state) in _staged)
        {
            state.LastSeenMs = wallClockMs;
            (_producers ??= [])[producerId] = state;
        }

        foreach (var (offset, ending) in _stagedTransactions)
        {
            _transactions ??= new OngoingTransactions();
            if (ending is not { } completed)
            {
                _transactions.Begin(offset);
                continue;
            }

            var lastStableOffset = _transactions.Complete(completed);
            if (completed.IsAborted)
                aborted?.Invoke(completed, lastStableOffset);
        }

        EndOffset = logEndOffset;
        Discard();
    }

    public void Discard()
    {
        if (_staged.Count > 0)
            _staged.Clear();
        if (_stagedTransactions.Count > 0)
            _stagedTransactions.Clear();
    }

    /// <summary>
    /// Removes the transactions that ended below the offset from <see cref="FirstUnstableOffset"/>. Returns false if there are none.
    /// </summary>
    public bool RemoveTransactionsEndedBelow(long offset) => _transactions?.RemoveEndedBelow(offset) == true;

    /// <summary>Removes producers that were idle for <c>producer.id.expiration.ms</c> and have no open transaction.</summary>
    public int RemoveExpired(long wallClockMs, int expirationMs, long retainedUpToMs)
    {
        var expired = _producers is null
            ? []
            : _producers.Values.Where(state => state.LastSeenMs > retainedUpToMs && state.IsExpired(wallClockMs, expirationMs)).ToList();
        foreach (var state in expired)
            _producers!.Remove(state.ProducerId);
        return expired.Count;
    }

    public void Clear(long endOffset)
    {
        Discard();
        _producers = null;
        _transactions = null;
        EndOffset = endOffset;
    }

    /// <summary>Replaces a producer's state with a version that includes more of its earlier batches.</summary>
    public void Replace(ProducerState state) => _producers![state.ProducerId] = state;

    /// <summary>Adds a producer from a snapshot.</summary>
    public void Restore(ProducerState state)
    {
        (_producers ??= [])[state.ProducerId] = state;
        if (state.TransactionFirstOffset is { } first)
            (_transactions ??= new OngoingTransactions()).Begin(first);
    }
}

/// <summary>The result of a producer state check: append the batch, reject it, or return the original offsets of a duplicate.</summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct ProducerCheck(ErrorCode Error, ProducerBatch? DuplicateOf)
{
    public static ProducerCheck Accepted => default;

    public bool IsAccepted => Error == ErrorCode.None && DuplicateOf is null;

    public static ProducerCheck Duplicate(in ProducerBatch batch) => new(ErrorCode.None, batch);

    public static ProducerCheck Refused(ErrorCode error) => new(error, null);
}

/// <summary>Checks the next batch or marker of a producer by the rules of KIP-98 and KIP-360. Pure.</summary>
internal static class ProducerChecks
{
    public static ErrorCode CheckBatch(ProducerState state, in RecordBatchHeader batch, AppendOrigin origin)
    {
        if (origin == AppendOrigin.Replication)
            return ErrorCode.None;
        if (batch.ProducerEpoch < state.Epoch)
            return ErrorCode.InvalidProducerEpoch;
        if (origin == AppendOrigin.Client && !IsNext(state, batch))
            return ErrorCode.OutOfOrderSequenceNumber;
        return state.TransactionFirstOffset is not null && !batch.IsTransactional ? ErrorCode.InvalidTxnState : ErrorCode.None;
    }

    private static bool IsNext(ProducerState state, in RecordBatchHeader batch)
    {
        // The state of a producer is lost when it expires or its segments are deleted, so an unknown producer may start with any sequence.
        if (state.Epoch == ProducerState.NoEpoch)
            return true;
        if (batch.ProducerEpoch != state.Epoch)
            return batch.BaseSequence == 0;
        return batch.BaseSequence == (state.LastSequence < 0 ? 0 : ProducerSequence.Next(state.LastSequence));
    }

    public static ErrorCode CheckMarker(ProducerState state, in RecordBatchHeader batch, EndTransactionMarker marker, AppendOrigin origin)
    {
        if (origin == AppendOrigin.Replication)
            return ErrorCode.None;
        if (batch.ProducerEpoch < state.Epoch)
            return ErrorCode.InvalidProducerEpoch;
        return marker.CoordinatorEpoch < state.CoordinatorEpoch ? ErrorCode.TransactionCoordinatorFenced : ErrorCode.None;
    }
}
