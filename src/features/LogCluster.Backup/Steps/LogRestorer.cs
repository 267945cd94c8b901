using LogCluster.Backup.Runtime;
using LogCluster.DeliveryEngine.Exchanges;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.SchemaRegistry;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Steps;

/// <summary>
/// Appends the extents of one partition to the log of its restored topic, on the leader. Followers fetch them like any other batches. The
/// log end offset is the only state, so a step may be repeated, also on the next leader. An instance serves one step.
/// </summary>
internal sealed class LogRestorer
{
    /// <summary>
    /// Marks the producer ids of restored transactions. No controller allocates such ids, and JavaScript represents them exactly.
    /// </summary>
    private const long RestoredProducerBit = 1L << 52;

    private static readonly TimeSpan ReplicationTimeout = TimeSpan.FromSeconds(10);

    private readonly BackupContext _node;
    private readonly SavedPartition _saved;
    private readonly Partition _partition;
    private readonly LeaderEpoch _epoch;

    public LogRestorer(BackupContext node, Uuid targetId, SavedPartition saved)
    {
        (_node, _saved) = (node, saved);
        _partition = node.Partitions.Find(targetId, _saved.Index)
            ?? throw new IOException($"broker {node.Self} lacks partition {_saved.Index}");
        _epoch = _partition.Leadership.Epoch;
        CheckLeading();
    }

    private static int AppendBytesMax => Knob.Of(1 << 20);

    public long EndOffset => _partition.Log.LogEndOffset;

    /// <summary>Returns whether appending an extent would leave no offset gap.</summary>
    public bool Accepts(Extent extent) => extent.FromOffset <= Math.Max(EndOffset, _saved.StartOffset);

    /// <summary>Throws <see cref="IOException"/> unless the disk has room for these bytes and for the writes of other topics.</summary>
    public void CheckSpace(long bytes)
    {
        if (_node.Partitions.Directories.Of(_partition.Log).LacksHeadroom(bytes))
            throw new IOException($"the disk of broker {_node.Self} is nearly full");
    }

    /// <summary>Completes a filled log: aborts open transactions, rewinds an exchange, flushes, and sets the log start offset.</summary>
    public async Task<RestoreLogResponse> FinishAsync(int reservedSchemaId)
    {
        if (_saved.StartOffset == _saved.EndOffset)
            SkipTo(_saved.EndOffset);
        if (EndOffset < _saved.EndOffset)
            throw new IOException($"the new leader of {_partition.TopicPartition} lacks records");
        if (_node.Failpoints.AbortsOpenTransactions)
            AbortTransactions(long.MaxValue);
        if (reservedSchemaId > 0)
            ReserveSchemaId(reservedSchemaId);
        if (_node.Failpoints.RewindsExchanges && _node.Image.IsExchange(_partition.TopicPartition.Topic))
            RestoredExchange.Rewind(_partition, _epoch, _saved.StateOffset, _node.Exchanges);
        await WaitForReplicasAsync(EndOffset);
        _partition.Log.Flush();
        if (_saved.StartOffset > 0)
            await AdvanceStartOffsetAsync();
        return new() { LogEndOffset = EndOffset };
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
    }

    private void ReserveSchemaId(int id)
    {
        var record = SavedSchemas.Reserve(id);
        using var batch = new RecordBatchBuilder { BaseOffset = EndOffset, LeaderEpoch = _epoch };
        batch.Append(_node.Runtime.WallClockMs, record.Key, record.Value);
        Append(batch.Build());
    }

    /// <summary>Appends the batches of an extent that the log lacks. An extent without a pack stands for skipped damage.</summary>
    public void Append(Extent extent, Memory<byte> batches)
    {
        CheckLeading();
        // The lost offsets may include an abort marker. Without it, the producer's next commit would expose the aborted records.
        if (extent.Pack.Length == 0)
            AbortTransactions(extent.EndOffset);
        while (!batches.IsEmpty && HeaderOf(batches) is var known && known.NextOffset <= Math.Max(EndOffset, _saved.StartOffset))
            batches = batches[known.SizeBytes..];
        if (!batches.IsEmpty)
            SkipTo(HeaderOf(batches).BaseOffset);
        var bytesMax = Math.Min(AppendBytesMax, _partition.Log.Config.SegmentBytes);
        while (!batches.IsEmpty)
        {
            // The offsets of one append must fit into one segment.
            var (length, offsetMax) = (0, HeaderOf(batches).BaseOffset + int.MaxValue);
            while (
                length < batches.Length
                && HeaderOf(batches[length..]) is var next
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

    /// <summary>Fills an offset gap with empty batches, as compaction leaves them.</summary>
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

    private void AbortTransactions(long belowOffset)
    {
        foreach (var open in _partition.Log.GetProducers().Where(producer => producer.TransactionFirstOffset is not null))
        {
            if (EndOffset >= belowOffset)
                return;
            using var marker = new RecordBatchBuilder { BaseOffset = EndOffset, LeaderEpoch = _epoch };
            new EndTransactionMarker(IsCommit: false, Math.Max(0, open.CoordinatorEpoch)).AppendTo(
                marker,
                open.ProducerId,
                open.Epoch,
                _node.Runtime.WallClockMs
            );
            Append(marker.Build());
        }
    }

    private void Append(Memory<byte> batches)
    {
        if (_partition.Producing.AppendRestored(batches, _epoch) is not ErrorCode.None and var error)
            throw new IOException($"{_partition.TopicPartition} takes no records: {error}");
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
        if (!_partition.Settings.IsRestoring || !_partition.Producing.CanAppendAs(_epoch))
            throw new IOException($"broker {_node.Self} does not lead {_partition.TopicPartition}");
    }

    private IOException ReplicasMissing() => new($"the replicas of {_partition.TopicPartition} do not follow");

    private static RecordBatchHeader HeaderOf(Memory<byte> batches) =>
        RecordBatchHeader.TryRead(batches.Span, out var header) == BatchReadStatus.Complete && header.SizeBytes <= batches.Length
            ? header
            : throw new InvalidDataException("a pack has a damaged batch");
}
