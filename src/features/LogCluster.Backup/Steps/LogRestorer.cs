using LogCluster.Backup.Runtime;
using LogCluster.DeliveryEngine.Exchanges;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Rules;
using LogCluster.SchemaRegistry;
using LogCluster.Storage;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Steps;

/// <summary>
/// Appends the extents of one partition to the log of its restored topic, on the leader. Followers fetch them like any other batches. The
/// log end offset is the only state, so a step may be repeated, also on the next leader. An instance serves one step.
/// </summary>
internal sealed class LogRestorer
{
    /// <summary>
    /// The bit that is set in the producer ids of restored transactions. No controller allocates such ids, and JavaScript represents them
    /// exactly.
    /// </summary>
    private const long RestoredProducerBit = 1L << 52;

    /// <summary>The timestamp of the abort markers in a skipped gap, by which a later step finds the gap.</summary>
    private const long GapTimestampMs = -1;

    private static readonly TimeSpan ReplicationTimeout = TimeSpan.FromSeconds(10);

    private readonly BackupContext _node;
    private readonly SavedPartition _saved;
    private readonly Partition _partition;
    private readonly LeaderEpoch _epoch;

    /// <summary>
    /// The producers whose open transaction spans a skipped gap that had no free offset for an abort marker. Null before the first append.
    /// </summary>
    private HashSet<long>? _inDoubt;

    public LogRestorer(BackupContext node, Uuid targetId, SavedPartition saved)
    {
        (_node, _saved) = (node, saved);
        _partition = node.Partitions.Find(targetId, _saved.Index)
            ?? throw new RetryLaterException($"broker {node.Self} lacks partition {_saved.Index}");
        _epoch = _partition.Leadership.Epoch;
        CheckLeading();
    }

    private static int AppendBytesMax => Knob.Of(1 << 20);

    public long EndOffset => _partition.Log.LogEndOffset;

    /// <summary>Returns whether appending an extent would leave no offset gap.</summary>
    public bool Accepts(Extent extent) => extent.FromOffset <= Math.Max(EndOffset, _saved.StartOffset);

    /// <summary>
    /// Throws <see cref="RetryLaterException"/> unless the disk has room for these bytes and for the writes of other topics.
    /// </summary>
    public void CheckSpace(long bytes)
    {
        if (_node.Partitions.Directories.Of(_partition.Log).LacksHeadroom(bytes))
            throw new RetryLaterException($"the disk of broker {_node.Self} is nearly full");
    }

    /// <summary>Completes a filled log: aborts open transactions, rewinds an exchange, flushes, and sets the log start offset.</summary>
    public async Task<RestoreLogResponse> FinishAsync(int reservedSchemaId, long nextOffsetMin)
    {
        if (_saved.StartOffset == _saved.EndOffset)
            SkipTo(_saved.EndOffset);
        if (EndOffset < _saved.EndOffset)
            throw new RetryLaterException($"the new leader of {_partition.TopicPartition} lacks records");
        if (_node.Failpoints.AbortsOpenTransactions)
            AbortTransactions(long.MaxValue, _node.Runtime.WallClockMs);
        SkipTo(nextOffsetMin);
        if (reservedSchemaId > 0)
            ReserveSchemaId(reservedSchemaId);
        if (_node.Failpoints.RewindsExchanges && _node.Image.RoleOf(_partition.TopicPartition.Topic).IsExchange)
            RestoredExchange.Rewind(
                _partition,
                _epoch,
                _saved.StateOffset,
                FindDueTopic(),
                shipment => RestoredShipments.Translate(shipment, _node.Image),
                _node.Exchanges
            );
        await WaitForReplicasAsync(EndOffset);
        _partition.Log.Flush();
        if (_saved.StartOffset > 0)
            await AdvanceStartOffsetAsync();
        return new() { LogEndOffset = EndOffset };
    }

    /// <summary>Returns the topic that receives due messages, if this is a delay queue's or RocketMQ exchange; otherwise null.</summary>
    private string? FindDueTopic()
    {
        var topic = ConfigResource.Topic(_partition.TopicPartition.Topic);
        return _node.Image.RoleOf(topic.Name).Kind is not (TopicKind.QueueDelay or TopicKind.RocketMqDelay)
            ? null
            : _node.Image.ConfigsOf(topic).GetValueOrDefault(ExchangeSettings.BindingsKey);
    }

    /// <summary>Deletes the offsets below the saved log start offset, and waits until the followers have done the same.</summary>
    private async Task AdvanceStartOffsetAsync()
    {
        // Only filler batches and records that the source had already deleted are below this offset.
        Invariant.Check(_saved.StartOffset <= _saved.EndOffset);
        var (error, _, lowWatermark) = _partition.DeleteBelow(_saved.StartOffset, RemovalCause.Request);
        if (
            error != ErrorCode.None
            || (lowWatermark is not null && await lowWatermark.WaitForAsync(_saved.StartOffset, ReplicationTimeout) != WaitOutcome.Reached)
        )
            throw ReplicasMissing();
        if (!_partition.Log.TryCheckpointStart(_node.Runtime.Time.MonotonicMs()))
            throw new RetryLaterException($"broker {_node.Self} cannot store the log start offset of {_partition.TopicPartition}");
    }

    private void ReserveSchemaId(int id)
    {
        var record = SavedSchemas.Reserve(id);
        using var batch = new RecordBatchBuilder { BaseOffset = EndOffset, LeaderEpoch = _epoch };
        batch.Append(_node.Runtime.WallClockMs, record.Key, record.Value);
        Append(batch.Build());
    }

    /// <summary>
    /// Appends the batches of an extent that are not yet in the log. An extent without a pack represents a skipped corrupt range.
    /// </summary>
    public void Append(Extent extent, Memory<byte> batches)
    {
        CheckLeading();
        // The lost offsets may include an abort marker. Without it, the producer's next commit would expose the aborted records.
        if (extent.Pack.Length == 0)
        {
            AbortTransactions(extent.EndOffset, GapTimestampMs);
            _inDoubt = null;
        }

        _inDoubt ??= FindInDoubt();
        while (!batches.IsEmpty && HeaderOf(batches) is var known && known.NextOffset <= Math.Max(EndOffset, _saved.StartOffset))
            batches = batches[known.SizeBytes..];
        if (!batches.IsEmpty)
            SkipTo(HeaderOf(batches).BaseOffset);
        var bytesMax = Math.Min(AppendBytesMax, _partition.Log.Config.SegmentBytes);
        while (!batches.IsEmpty)
        {
            if (HeaderOf(batches) is var marker && EndsInDoubt(marker))
            {
                var producerId = marker.ProducerId | RestoredProducerBit;
                var open = _partition.Log.GetProducers().First(producer => producer.ProducerId == producerId);
                SkipTo(marker.BaseOffset);
                AppendAbort(producerId, marker.ProducerEpoch, open.CoordinatorEpoch, _node.Runtime.WallClockMs);
                _inDoubt.Remove(producerId);
                batches = batches[marker.SizeBytes..];
                continue;
            }

            // The offsets of one append must fit into one segment.
            var (length, offsetMax) = (0, HeaderOf(batches).BaseOffset + int.MaxValue);
            while (
                length < batches.Length
                && HeaderOf(batches[length..]) is var next
                && !EndsInDoubt(next)
                && (length == 0 || (length + next.SizeBytes <= bytesMax && next.LastOffset < offsetMax))
            )
            {
                Translate(batches.Span.Slice(length, next.SizeBytes), next);
                length += next.SizeBytes;
            }

            Append(batches[..length]);
            batches = batches[length..];
        }

        SkipTo(extent.EndOffset);
    }

    /// <summary>Rewrites the leader epoch and producer id of a batch, so that no new batch can be mistaken for its duplicate.</summary>
    private void Translate(Span<byte> batch, in RecordBatchHeader header)
    {
        RecordBatchHeaderWriter.WriteLeaderEpoch(batch, _epoch);
        if (!header.HasProducerId)
            return;
        if (header.IsTransactional)
            RecordBatchHeaderWriter.WriteProducer(
                batch,
                header.ProducerId | RestoredProducerBit,
                header.ProducerEpoch,
                header.BaseSequence
            );
        else
            RecordBatchHeaderWriter.WriteProducer(batch, producerId: -1, epoch: -1, baseSequence: -1);
        RecordBatchHeaderWriter.WriteCrc(batch);
    }

    /// <summary>Fills an offset gap with empty batches, like those that compaction leaves.</summary>
    private void SkipTo(long offset)
    {
        for (var from = EndOffset; from < offset; from = EndOffset)
        {
            using var empty = new RecordBatchBuilder
            {
                BaseOffset = from,
                LastOffset = Math.Min(offset, from + int.MaxValue) - 1,
                LeaderEpoch = _epoch,
            };
            Append(empty.Build());
        }
    }

    /// <summary>Returns whether a batch is the marker of a transaction that may contain aborted records, and so must not commit.</summary>
    private bool EndsInDoubt(in RecordBatchHeader header) =>
        header.IsControl && _inDoubt!.Contains(header.ProducerId | RestoredProducerBit);

    /// <summary>Reads from the log which open transactions began before a skipped gap, so the result survives a failover.</summary>
    private HashSet<long> FindInDoubt()
    {
        if (RestoreOrigin.Of(_partition.TopicPartition.Topic, _node.Image) is not { HasGaps: true })
            return [];
        var (producers, gapOffset) = (_partition.Log.GetProducers(), -1L);
        if (producers.Min(producer => producer.TransactionFirstOffset) is not { } firstOffset)
            return [];
        using var cursor = new LogCursor(_partition.Log, firstOffset);
        while (cursor.MoveNext())
        {
            if (cursor.Header is { IsControl: true, MaxTimestampMs: GapTimestampMs })
                gapOffset = cursor.Header.BaseOffset;
        }

        Failures.Check(cursor.Error);
        return [.. producers.Where(producer => producer.TransactionFirstOffset < gapOffset).Select(producer => producer.ProducerId)];
    }

    private void AbortTransactions(long belowOffset, long timestampMs)
    {
        foreach (var open in _partition.Log.GetProducers().Where(producer => producer.TransactionFirstOffset is not null))
        {
            if (EndOffset >= belowOffset)
                return;
            AppendAbort(open.ProducerId, open.Epoch, open.CoordinatorEpoch, timestampMs);
        }
    }

    private void AppendAbort(long producerId, short producerEpoch, int coordinatorEpoch, long timestampMs)
    {
        using var marker = new RecordBatchBuilder { BaseOffset = EndOffset, LeaderEpoch = _epoch };
        new EndTransactionMarker(IsCommit: false, Math.Max(0, coordinatorEpoch)).AppendTo(marker, producerId, producerEpoch, timestampMs);
        Append(marker.Build());
    }

    private void Append(Memory<byte> batches)
    {
        if (_partition.Producing.AppendRestored(batches, _epoch) is not ErrorCode.None and var error)
            throw new RetryLaterException($"{_partition.TopicPartition} rejects writes: {error}");
    }

    public async Task WaitForReplicasAsync(long offset)
    {
        var outcome = await _partition.HighWatermark.WaitForAsync(offset, ReplicationTimeout);
        CheckLeading();
        if (outcome != WaitOutcome.Reached)
            throw ReplicasMissing();
    }

    private void CheckLeading()
    {
        if (!_partition.Settings.IsHidden || !_partition.Producing.CanAppendAs(_epoch))
            throw new RetryLaterException($"broker {_node.Self} does not lead {_partition.TopicPartition}");
    }

    private RetryLaterException ReplicasMissing() => new($"the followers of {_partition.TopicPartition} are not catching up");

    private static RecordBatchHeader HeaderOf(Memory<byte> batches) =>
        RecordBatchHeader.TryRead(batches.Span, out var header) == BatchReadStatus.Complete && header.SizeBytes <= batches.Length
            ? header
            : throw new InvalidDataException("a pack has a damaged batch");
}
