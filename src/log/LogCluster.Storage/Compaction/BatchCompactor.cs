using LogCluster.Storage.Producers;

namespace LogCluster.Storage.Compaction;

/// <summary>
/// Decides which records of a batch remain, and rebuilds the batch if some go. Offsets, epochs and the codec stay. A batch with tombstones,
/// or with the marker of an empty transaction, first gets a horizon (KIP-534): consumers have <c>delete.retention.ms</c> to see it before
/// it goes. Not thread-safe; the owner disposes it.
/// </summary>
/// <param name="producers">The active producers by id.</param>
internal sealed class BatchCompactor(
    ICompactionRule rule,
    IReadOnlyDictionary<long, ProducerState> producers,
    long deleteRetentionMs,
    long wallClockMs
) : IDisposable
{
    private readonly RecordBatchBuilder _builder = new();
    private long _removedEndOffset;

    /// <summary>Tombstones and markers from this offset on remain even after their horizon.</summary>
    public long RetainedFromOffset { get; init; } = long.MaxValue;

    /// <summary>Returns the offset after the last tombstone or marker that has expired since the previous call; 0 for none.</summary>
    public long TakeRemovedEndOffset() => Interlocked.Exchange(ref _removedEndOffset, 0);

    /// <summary>The batch as it remains; empty when it goes. Valid until the next call.</summary>
    /// <param name="isObsolete">No record of the batch counts: its transaction was aborted, or for a marker, is empty.</param>
    /// <param name="mustStay">Keeps the batch without records: see <see cref="MustStay"/>, or it is the last one of the segment.</param>
    public ReadOnlyMemory<byte> Compact(ReadOnlyMemory<byte> batch, in RecordBatchView view, bool isObsolete, bool mustStay)
    {
        var header = view.Header;
        var isOver = IsOver(header);
        // A retention without an end would overflow to a horizon in the past.
        var lacksHorizon = !header.HasDeleteHorizon && deleteRetentionMs <= long.MaxValue - wallClockMs;
        var needsHorizon = header.IsControl && isObsolete && lacksHorizon;
        // An empty marker would not tell the epoch of its producer.
        var dropsAll = isObsolete && (!header.IsControl || (isOver && !mustStay));
        // A tombstone whose key was not read yet has removed no older value, so its time must not begin (KAFKA-4529).
        var mayGetHorizon = !header.IsControl && lacksHorizon && header.LastOffset < rule.EndOffset;
        var retained = 0;
        using (var records = new RecordReader(view))
        {
            while (records.MoveNext())
            {
                if (!dropsAll && (header.IsControl || Remains(records.Current, isOver)))
                {
                    retained++;
                    needsHorizon |= mayGetHorizon && records.Current.Value.IsNull;
                }
                else if (isOver && (header.IsControl || (!dropsAll && Remains(records.Current, isOver: false))))
                {
                    _removedEndOffset = header.NextOffset;
                }
            }

            if (records.Fault != RecordFault.None)
                throw new InvalidDataException($"the batch at offset {header.BaseOffset} cannot be read: {records.Fault}");
        }

        if (retained == 0 && !mustStay)
            return default;
        return retained == header.RecordCount && !needsHorizon ? batch : Rebuild(view, dropsAll, isOver, needsHorizon);
    }

    /// <summary>True for a batch that has to stay, if need be without records.</summary>
    public bool MustStay(in RecordBatchHeader batch) => IsNewestOfProducer(batch) || rule.KeepsHeader(batch);

    /// <summary>
    /// True for the last batch of a producer, which has to stay, because the next leader needs its epoch and sequence. A producer without a
    /// batch in its epoch has a marker that began it.
    /// </summary>
    private bool IsNewestOfProducer(in RecordBatchHeader batch) =>
        batch.HasProducerId
        && producers.TryGetValue(batch.ProducerId, out var producer)
        && (
            producer.LastBatch is { } last ? last.LastOffset == batch.LastOffset : batch.IsControl && batch.ProducerEpoch == producer.Epoch
        );

    /// <summary>True if compaction must not remove this record.</summary>
    /// <param name="isObsolete">See <see cref="Compact"/>.</param>
    public bool MustKeep(in RecordBatchHeader batch, in RecordView record, bool isObsolete)
    {
        var isOver = IsOver(batch);
        return batch.IsControl ? !(isObsolete && isOver) : !isObsolete && Remains(record, isOver);
    }

    private bool IsOver(in RecordBatchHeader batch) => batch.DeleteHorizonMs <= wallClockMs && batch.LastOffset < RetainedFromOffset;

    private bool Remains(in RecordView record, bool isOver) => record.Offset >= rule.EndOffset || rule.Keeps(record, isOver);

    private ReadOnlyMemory<byte> Rebuild(in RecordBatchView view, bool dropsAll, bool isOver, bool needsHorizon)
    {
        var header = view.Header;
        _builder.Clear();
        _builder.BaseOffset = header.BaseOffset;
        _builder.LastOffset = header.LastOffset;
        _builder.LeaderEpoch = header.LeaderEpoch;
        _builder.Codec = header.Codec;
        (_builder.ProducerId, _builder.ProducerEpoch, _builder.BaseSequence) = (
            header.ProducerId,
            header.ProducerEpoch,
            header.BaseSequence
        );
        (_builder.IsTransactional, _builder.IsControl) = (header.IsTransactional, header.IsControl);
        _builder.DeleteHorizonMs = needsHorizon ? wallClockMs + deleteRetentionMs : header.DeleteHorizonMs;
        if (header.TimestampType == TimestampType.LogAppendTime)
            _builder.LogAppendTimeMs = header.MaxTimestampMs;
        using var records = new RecordReader(view);
        while (!dropsAll && records.MoveNext())
        {
            if (header.IsControl || Remains(records.Current, isOver))
                _builder.Append(records.Current);
        }

        if (_builder.IsEmpty)
        {
            // A codec has nothing to do, and the timestamp still says how old the producer's state is.
            _builder.Codec = CompressionCodec.None;
            _builder.MaxTimestampMs = header.MaxTimestampMs;
        }

        return _builder.Build();
    }

    public void Dispose() => _builder.Dispose();
}
