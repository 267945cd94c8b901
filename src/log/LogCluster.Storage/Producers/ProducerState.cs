using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace LogCluster.Storage.Producers;

/// <summary>
/// The state of one producer id in a log: its epoch, its open transaction, and its last five batches, the most that can be in flight
/// (KIP-98). Instances that the table returns never change; the table replaces them.
/// </summary>
public sealed class ProducerState
{
    /// <summary>The limit of max.in.flight.requests.per.connection for an idempotent producer.</summary>
    public const int BatchesMax = 5;

    public const short NoEpoch = -1;

    private BatchRing _batches;
    private int _first;

    internal ProducerState(long producerId)
    {
        ProducerId = producerId;
    }

    public long ProducerId { get; }

    public short Epoch { get; private set; } = NoEpoch;

    /// <summary>The coordinator epoch of the producer's last transaction marker; -1 before the first one.</summary>
    public int CoordinatorEpoch { get; private set; } = -1;

    public long LastTimestampMs { get; private set; } = -1;

    /// <summary>
    /// When the producer last appended to this log, by the broker's clock. Expiry counts from here, as the timestamps of records may be
    /// years old.
    /// </summary>
    public long LastSeenMs { get; internal set; } = -1;

    /// <summary>
    /// Whether the log may contain recent batches of this producer that are missing here. A snapshot stores only one of the last five.
    /// </summary>
    public bool HasUnknownBatches { get; private set; }

    /// <summary>First offset of the open transaction; null if there is none.</summary>
    public long? TransactionFirstOffset { get; internal set; }

    /// <summary>The number of this producer's transaction markers applied since the log was opened.</summary>
    public int EndedTransactionCount { get; private set; }

    public int BatchCount { get; private set; }

    public ProducerBatch? LastBatch => BatchCount == 0 ? null : _batches[(_first + BatchCount - 1) % BatchesMax];

    /// <summary>The sequence of the producer's last record; -1 without a known batch of this epoch.</summary>
    public int LastSequence => LastBatch?.LastSequence ?? -1;

    public long LastOffset => LastBatch?.LastOffset ?? -1;

    /// <summary>The producer's most recent batches, oldest first.</summary>
    public IEnumerable<ProducerBatch> Batches
    {
        get
        {
            for (var i = 0; i < BatchCount; i++)
                yield return _batches[(_first + i) % BatchesMax];
        }
    }

    /// <summary>True if the producer has no open transaction, and has been idle for <c>producer.id.expiration.ms</c>.</summary>
    public bool IsExpired(long wallClockMs, int expirationMs) =>
        TransactionFirstOffset is null && wallClockMs - Math.Max(LastSeenMs, LastTimestampMs) >= expirationMs;

    internal ProducerState Clone() => (ProducerState)MemberwiseClone();

    /// <summary>
    /// Returns the recent batch with the same producer epoch and sequence range, or null if this batch is not a duplicate.
    /// </summary>
    public ProducerBatch? FindDuplicate(in RecordBatchHeader batch)
    {
        if (batch.ProducerEpoch != Epoch)
            return null;
        for (var i = 0; i < BatchCount; i++)
        {
            ref readonly var known = ref _batches[(_first + i) % BatchesMax];
            if (known.LastSequence == batch.LastSequence && known.BaseSequence == batch.BaseSequence)
                return known;
        }

        return null;
    }

    internal void AddBatch(short epoch, in ProducerBatch batch)
    {
        SetEpoch(epoch);
        if (BatchCount == BatchesMax)
        {
            _first = (_first + 1) % BatchesMax;
            BatchCount--;
        }

        _batches[(_first + BatchCount++) % BatchesMax] = batch;
        LastTimestampMs = batch.TimestampMs;
    }

    /// <summary>Applies a transaction marker. With a higher producer epoch, sequences restart at 0 (KIP-890).</summary>
    internal void EndTransaction(short epoch, int coordinatorEpoch, long timestampMs)
    {
        SetEpoch(epoch);
        TransactionFirstOffset = null;
        EndedTransactionCount++;
        CoordinatorEpoch = coordinatorEpoch;
        LastTimestampMs = timestampMs;
    }

    private void SetEpoch(short epoch)
    {
        if (epoch == Epoch)
            return;
        Epoch = epoch;
        BatchCount = 0;
        HasUnknownBatches = false;
    }

    /// <summary>Returns a copy with these earlier batches prepended, oldest first, and marks its batch history as complete.</summary>
    internal ProducerState WithEarlier(IReadOnlyList<ProducerBatch> earlier)
    {
        var copy = Clone();
        (copy._first, copy.BatchCount, copy.HasUnknownBatches) = (0, 0, false);
        foreach (var batch in earlier.Concat(Batches))
            copy.AddBatch(Epoch, batch);
        copy.LastTimestampMs = LastTimestampMs;
        return copy;
    }

    /// <summary>Restores this producer's state from the fields of a snapshot.</summary>
    internal void Restore(short epoch, int coordinatorEpoch, long timestampMs, ProducerBatch? last)
    {
        Epoch = epoch;
        if (last is { } batch)
            AddBatch(epoch, batch);
        HasUnknownBatches = last is not null;
        CoordinatorEpoch = coordinatorEpoch;
        LastTimestampMs = timestampMs;
    }

    [InlineArray(BatchesMax)]
    private struct BatchRing
    {
        private ProducerBatch _element;
    }
}

/// <summary>The properties of an appended batch that identify a duplicate.</summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct ProducerBatch(int LastSequence, long LastOffset, int OffsetDelta, long TimestampMs)
{
    public long BaseOffset => LastOffset - OffsetDelta;

    public int BaseSequence => LastSequence >= OffsetDelta ? LastSequence - OffsetDelta : int.MaxValue - (OffsetDelta - LastSequence) + 1;
}
