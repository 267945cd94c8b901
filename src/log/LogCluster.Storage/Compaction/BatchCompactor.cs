using LogCluster.Storage.Producers;

namespace LogCluster.Storage.Compaction;

/// <summary>
/// Compacts one batch at a time: selects the records to retain, and rebuilds the batch with the same offsets, epochs and codec. A batch
/// with tombstones, or with the marker of an empty transaction, first gets a delete horizon (KIP-534). Consumers then have
/// <c>delete.retention.ms</c> to read it before removal. Not thread-safe; the owner disposes it.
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

    /// <summary>The offset from which tombstones and transaction markers are retained even after their delete horizon.</summary>
    public long RetainedFromOffset { get; init; } = long.MaxValue;

    /// <summary>Returns the offset after the last tombstone or marker that has expired since the previous call; 0 for none.</summary>
    public long TakeRemovedEndOffset() => Interlocked.Exchange(ref _removedEndOffset, 0);

    /// <summary>Returns the compacted batch, or no bytes if the whole batch is removed. The result is valid until the next call.</summary>
    /// <param name="isObsolete">
    /// True for a batch of an aborted transaction, or the marker of a transaction without remaining batches.
    /// </param>
    /// <param name="mustStay">
    /// Retains the batch even if it becomes empty. Set for a segment's last batch, and if <see cref="MustStay"/> is true.
    /// </param>
    public ReadOnlyMemory<byte> Compact(ReadOnlyMemory<byte> batch, in RecordBatchView view, bool isObsolete, bool mustStay)
    {
        var header = view.Header;
        if (!mustStay && RemovesAll(header))
            return default;
        var isOver = IsOver(header);
        // An unlimited retention would overflow to a delete horizon in the past.
        var lacksHorizon = !header.HasDeleteHorizon && deleteRetentionMs < long.MaxValue - wallClockMs;
        var needsHorizon = header.IsControl && isObsolete && lacksHorizon;
        // An empty marker batch would not restore its producer's epoch.
        var dropsAll = isObsolete && (!header.IsControl || (isOver && !mustStay));
        // A tombstone whose key is not in the offset map has removed no older value, so it must not get a delete horizon yet (KAFKA-4529).
        var mayGetHorizon = !header.IsControl && lacksHorizon && header.LastOffset < rule.EndOffset;
        var retained = 0;
        // A batch that is known to change is rebuilt in this pass, so that it is decompressed only once.
        var isRebuilding = rule.CountRemoved(header) > 0;
        if (isRebuilding)
            BeginRebuild(header, needsHorizon: false);
        using (var records = new RecordReader(view))
        {
            while (records.MoveNext())
            {
                if (!dropsAll && (header.IsControl || Remains(records.Current, isOver)))
                {
                    retained++;
                    needsHorizon |= mayGetHorizon && records.Current.Value.IsNull;
                    if (isRebuilding)
                        _builder.Append(records.Current);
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
        if (isRebuilding && !needsHorizon)
            return FinishRebuild(header);
        return retained == header.RecordCount && !needsHorizon ? batch : Rebuild(view, dropsAll, isOver, needsHorizon);
    }

    /// <summary>Returns whether all records of a batch are known to be removed, so that it need not be decompressed.</summary>
    public bool RemovesAll(in RecordBatchHeader batch) => batch.RecordCount > 0 && rule.CountRemoved(batch) == batch.RecordCount;

    /// <summary>Returns whether a batch must be retained even if all its records are removed.</summary>
    public bool MustStay(in RecordBatchHeader batch) => IsNewestOfProducer(batch) || rule.KeepsHeader(batch);

    /// <summary>
    /// Returns whether this is a producer's last batch, whose epoch and sequence the next leader needs. If the producer has no batch in its
    /// current epoch, the marker that started the epoch counts instead.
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
        BeginRebuild(view.Header, needsHorizon);
        using var records = new RecordReader(view);
        while (!dropsAll && records.MoveNext())
        {
            if (view.Header.IsControl || Remains(records.Current, isOver))
                _builder.Append(records.Current);
        }

        return FinishRebuild(view.Header);
    }

    private void BeginRebuild(in RecordBatchHeader header, bool needsHorizon)
    {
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
    }

    private ReadOnlyMemory<byte> FinishRebuild(in RecordBatchHeader header)
    {
        if (_builder.IsEmpty)
        {
            // An empty batch needs no compression, but its timestamp still gives the age of the producer state.
            _builder.Codec = CompressionCodec.None;
            _builder.MaxTimestampMs = header.MaxTimestampMs;
        }

        return _builder.Build();
    }

    public void Dispose() => _builder.Dispose();
}
