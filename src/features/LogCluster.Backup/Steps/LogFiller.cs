using LogCluster.Backup.Runtime;
using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine.Exchanges;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using static LogCluster.Protocol.BackupPoint;

namespace LogCluster.Backup.Steps;

/// <summary>
/// Appends the extents of one partition to the log of its restored topic, on the leader. Followers fetch them like any other batches.
/// The log end offset is the only state, so a step may be repeated, also on the next leader. An instance serves one step.
/// </summary>
internal sealed class LogFiller
{
    /// <summary>No controller counts so far, and JavaScript still has such a number exactly.</summary>
    private const long RestoredProducerBit = 1L << 52;

    private static readonly TimeSpan ReplicationTimeMax = TimeSpan.FromSeconds(10);

    private readonly BackupContext _node;
    private readonly BackupArchive _archive;
    private readonly RestoreLogRequest _request;
    private readonly SavedPartition _saved;
    private readonly Partition _led;
    private readonly LeaderEpoch _epoch;

    public LogFiller(BackupContext node, RestoreLogRequest request)
    {
        (_node, _request, _saved) = (node, request, request.Partition);
        _archive = new(node.Places.At(request.Address), request.BackupId);
        _led = node.Partitions.Find(request.TargetId, _saved.Index)
            ?? throw new IOException($"broker {node.Self} lacks partition {_saved.Index}");
        _epoch = _led.Leadership.Epoch;
        CheckLeading();
    }

    private static int AppendBytesMax => Knob.Of(1 << 20);

    private long EndOffset => _led.Log.LogEndOffset;

    /// <summary>Appends the extents that continue the log, and returns the new log end offset.</summary>
    public async Task<RestoreLogResponse> FillAsync()
    {
        if (_node.Partitions.Directories.Of(_led.Log).LacksHeadroom())
            throw new IOException($"the disk of broker {_node.Self} is nearly full");
        // The followers fetch the last step while this one downloads.
        var formerEnd = EndOffset;
        var wanted = new Queue<Extent>(_request.Extents.Where(extent => extent.EndOffset > formerEnd));
        if (wanted.TryPeek(out var first) && first.FromOffset <= Math.Max(formerEnd, _saved.StartOffset))
            await AppendAllAsync(wanted);
        await WaitForReplicasAsync(formerEnd);
        return new() { LogEndOffset = EndOffset };
    }

    /// <summary>Gives a log that has all its records its start, ends its open transactions, and makes it durable.</summary>
    public async Task<RestoreLogResponse> FinishAsync()
    {
        if (_saved.StartOffset == _saved.EndOffset)
            SkipTo(_saved.EndOffset);
        if (EndOffset < _saved.EndOffset)
            throw new IOException($"the new leader of {_led.TopicPartition} lacks records");
        if (_node.Rules.AbortsOpenTransactions)
            AbortTransactions();
        if (_node.Image.IsExchange(_led.TopicPartition.Topic))
            RestoredExchange.Rewind(_led, _epoch, _saved.StateOffset, _node.Exchanges);
        await WaitForReplicasAsync(EndOffset);
        _led.Log.Flush();
        if (_saved.StartOffset > 0)
            await AdvanceStartOffsetAsync();
        return new() { LogEndOffset = EndOffset };
    }

    /// <summary>Deletes the offsets below the saved log start offset, and waits until the followers have done the same.</summary>
    private async Task AdvanceStartOffsetAsync()
    {
        var (error, _, lowWatermark) = _led.DeleteBelow(_saved.StartOffset, RemovalCause.Request);
        if (
            error != ErrorCode.None
            || (lowWatermark is not null && await lowWatermark.WaitForAsync(_saved.StartOffset, ReplicationTimeMax) != WaitOutcome.Reached)
        )
            throw ReplicasMissing();
    }

    /// <summary>Downloads ahead as far as the budget allows without a wait, so two steps never wait for each other.</summary>
    private async Task AppendAllAsync(Queue<Extent> wanted)
    {
        var budget = _node.Runtime.Budgets.Backup;
        var loading = new Queue<(Extent Extent, PooledBuffer Buffer, Task Done)>();
        try
        {
            while (wanted.Count + loading.Count > 0)
            {
                while (loading.Count < StepSender.StepsAtOnce && wanted.TryPeek(out var next))
                {
                    if (loading.Count == 0)
                        await budget.AcquireAsync(next.LengthBytes, cancellation: CancellationToken.None);
                    else if (!budget.TryAcquire(next.LengthBytes))
                        break;
                    var buffer = new PooledBuffer(next.LengthBytes, budget);
                    loading.Enqueue((wanted.Dequeue(), buffer, _archive.ReadAsync(_request.SourceId, next, buffer.Memory)));
                }

                var (extent, loaded, done) = loading.Dequeue();
                using (loaded)
                {
                    await done;
                    Append(extent, loaded.Memory);
                }
            }
        }
        finally
        {
            foreach (var (_, buffer, done) in loading)
            {
                await done.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
                buffer.Dispose();
            }
        }
    }

    private void Append(Extent extent, Memory<byte> batches)
    {
        CheckLeading();
        while (!batches.IsEmpty && HeaderOf(batches) is var known && known.NextOffset <= Math.Max(EndOffset, _saved.StartOffset))
            batches = batches[known.SizeBytes..];
        if (!batches.IsEmpty)
            SkipTo(HeaderOf(batches).BaseOffset);
        var bytesMax = Math.Min(AppendBytesMax, _led.Log.Config.SegmentBytes);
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

    /// <summary>No producer of this cluster must find its own id in the log, or its next batch could count as a duplicate.</summary>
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

    /// <summary>Covers offsets with batches without records, as compaction leaves them.</summary>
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

    private void AbortTransactions()
    {
        foreach (var open in _led.Log.GetProducers().Where(producer => producer.TransactionFirstOffset is not null))
        {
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
        if (_led.Producing.AppendRestored(batches, _epoch) is not ErrorCode.None and var error)
            throw new IOException($"{_led.TopicPartition} takes no records: {error}");
    }

    private async Task WaitForReplicasAsync(long offset)
    {
        var outcome = await _led.HighWatermark.WaitForAsync(offset, ReplicationTimeMax);
        CheckLeading();
        if (outcome != WaitOutcome.Reached)
            throw ReplicasMissing();
    }

    private void CheckLeading()
    {
        if (!_led.Settings.IsRestoring || !_led.Producing.CanAppendAs(_epoch))
            throw new IOException($"broker {_node.Self} does not lead {_led.TopicPartition}");
    }

    private IOException ReplicasMissing() => new($"the replicas of {_led.TopicPartition} do not follow");

    private static RecordBatchHeader HeaderOf(Memory<byte> batches) =>
        RecordBatchHeader.TryRead(batches.Span, out var header) == BatchReadStatus.Complete && header.SizeBytes <= batches.Length
            ? header
            : throw new InvalidDataException("a pack has a damaged batch");
}
