using LogCluster.Networking;
using LogCluster.Node.Replication;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Standby.Runtime;
using LogCluster.Standby.Sources;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Standby.Copying;

/// <summary>
/// Copies partitions from one source broker, as a read_uncommitted consumer with a fetch session (KIP-227). Each fetch names the source
/// leader epoch against which its log was validated. A failing partition does not delay the others. Any thread may set
/// <see cref="Logs"/>.
/// </summary>
internal sealed class SourceFetcher(StandbyContext node, SourceClient source, PeerAddress broker, CancellationToken stop)
{
    private const int WaitMs = 200;

    /// <summary>
    /// The time between the fetches of a standby that has caught up. Waiting here instead of in the source spares its producers, because
    /// each append would wake a waiting fetch.
    /// </summary>
    private const int IntervalMs = 100;

    private const int ThrottleMsMax = 30_000;

    /// <summary>The target duration of a fetch. Nothing is stored until its response is complete, so a slow link gets small ones.</summary>
    private const int FetchMs = 2_000;

    private const int LinkBytesMin = 64 << 10;

    private readonly LogValidator _validator = new(node, source, broker);
    private readonly FetcherSession _session = new();

    /// <summary>The logs in the fetch session, with their fetch offsets.</summary>
    private readonly Dictionary<TopicIdPartition, (CopiedLog Log, long Offset)> _fetched = [];

    /// <summary>The bytes that the link carries within <see cref="FetchMs"/>, as measured by the last large fetch.</summary>
    private long _linkBytes = 4 * LinkBytesMin;

    public List<CopiedLog> Logs
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    } = [];

    private int FetchBytes => (int)Math.Min(Knob.Of(4 << 20), source.State.BytesPerSecond);

    public async Task RunAsync()
    {
        while (!stop.IsCancellationRequested)
        {
            var logs = Logs;
            try
            {
                await CopyAsync(logs);
            }
            catch (OperationCanceledException) when (stop.IsCancellationRequested)
            {
                return;
            }
            catch (Exception e) when (e.IsExpected())
            {
                _session.OnLost();
                logs.ForEach(log => log.Fail(e.Message, node.MonotonicMs));
            }
        }
    }

    private async Task CopyAsync(List<CopiedLog> logs)
    {
        var startMs = node.MonotonicMs;
        if (logs.FindAll(log => log.IsValidationDue(startMs)) is [_, ..] unvalidated)
            await _validator.ValidateAsync(unvalidated);
        UpdateSession(logs.FindAll(log => log.State is CopyState.Fetchable && log.Partition.HighWatermark.Current >= log.AwaitedOffset));
        var (bytes, throttleMs) = _fetched.Count == 0 ? default : await FetchAsync();
        if (source.State.IsKafka && throttleMs == 0)
            await FindEmptyEndsAsync();
        await node.Throttle.PayAsync(bytes, stop);
        await AwaitFollowersAsync();
        // Kafka does not delay DeleteRecords for a standby, so the copy must outrun the consumers that delete what they have read.
        var continues = bytes > 0 && (source.State.IsKafka || logs.Exists(log => log.HasBacklog));
        var pauseMs = Math.Max(Math.Min(throttleMs, ThrottleMsMax), continues ? 0 : startMs + IntervalMs - node.MonotonicMs);
        if (pauseMs > 0)
            await node.PauseAsync(pauseMs, stop);
    }

    private void UpdateSession(List<CopiedLog> ready)
    {
        var wanted = ready.ToHashSet();
        foreach (var (id, _) in _fetched.Where(one => !wanted.Contains(one.Value.Log)).ToList())
        {
            _fetched.Remove(id);
            _session.Forget(id);
        }

        foreach (var log in ready.Where(log => _fetched.GetValueOrDefault(log.Source.Id) != (log, log.NextOffset)))
        {
            _fetched[log.Source.Id] = (log, log.NextOffset);
            _session.Set(
                log.Source.Id,
                new()
                {
                    Partition = log.Source.Id.Partition,
                    CurrentLeaderEpoch = log.Source.Epoch,
                    FetchOffset = log.NextOffset,
                    PartitionMaxBytes = Math.Min(FetchBytes, log.Partition.Log.Config.SegmentBytes),
                }
            );
            // Only a full response reports the high watermark of an idle partition.
            if (log.State is CopyState.Validated)
                _session.OnLost();
        }
    }

    private async Task<(long Bytes, int ThrottleMs)> FetchAsync()
    {
        var (isFull, requestedAtMs, bytes) = (_session.IsFull, node.Time.WallClockMs(), 0L);
        var request = new FetchRequest
        {
            MaxWaitMs = WaitMs,
            MinBytes = 1,
            MaxBytes = (int)Math.Min(FetchBytes, _linkBytes),
            WantsMarks = !source.State.IsKafka,
            IsStandby = !source.State.IsKafka,
        };
        _session.Write(request);
        var startMs = node.MonotonicMs;
        using var response = await source.FetchAsync(broker, request);
        var durationMs = Math.Max(1, node.MonotonicMs - startMs);
        if (response.Body.ErrorCode != ErrorCode.None)
            _session.OnRejected(response.Body.ErrorCode);
        else if (isFull)
            _session.OnStarted(response.Body.SessionId);
        foreach (var topic in response.Body.Responses)
        {
            foreach (var answer in topic.Partitions)
            {
                bytes += answer.Records.Memory.Length;
                if (_fetched.TryGetValue(new(topic.TopicId, answer.PartitionIndex), out var one) && one.Log.State is CopyState.Fetchable)
                    Append(one.Log, answer, requestedAtMs);
            }
        }

        if (bytes >= request.MaxBytes / 2 || durationMs > FetchMs)
            _linkBytes = Math.Max(LinkBytesMin, bytes * FetchMs / durationMs);
        return (bytes, response.Body.ThrottleTimeMs);
    }

    private void Append(CopiedLog log, FetchResponse.PartitionData answer, long requestedAtMs)
    {
        try
        {
            SourceClient.Check(answer.ErrorCode, "READ on the topic");
            var (partition, offset) = (log.Partition, log.NextOffset);
            var (batches, nextOffset, hasGap) = SelectBatches(log, answer.Records.Memory);
            // An earlier leader or process may have copied compacted records too.
            var mayHaveGap = hasGap || (log.SupersededEndOffset < 0 && partition.Log is { Config.Compacts: true, View.IsEmpty: false });
            log.SupersededEndOffset = Math.Max(log.SupersededEndOffset, mayHaveGap ? answer.HighWatermark : 0);
            if (!batches.IsEmpty && node.Partitions.Directories.Of(partition.Log).LacksHeadroom(batches.Length))
                throw new RetryLaterException($"the disk of broker {node.Self} is nearly full");
            var fetched = new FetchedPartition(offset, batches, answer.HighWatermark, answer.LogStartOffset, Diverging: null)
            {
                Mark = MarkFor(log, CompactionMark.FromWire(answer.MarkEndOffset, answer.MarkId)),
                RequestedAtMs = requestedAtMs,
            };
            if (!partition.Standby.TryAppend(log.Epoch, fetched))
            {
                log.Block(
                    $"the source has compacted partition {answer.PartitionIndex}, and may have removed tombstones that the copy lacks"
                );
                return;
            }

            if (partition.Log.LogEndOffset < nextOffset)
                throw new RetryLaterException(
                    $"the source has a corrupt batch at offset {partition.Log.LogEndOffset} of partition {answer.PartitionIndex}"
                );
            log.AwaitedOffset = offset;
            if (log.State is not CopyState.Copying last || (nextOffset, answer.HighWatermark) != (offset, last.SourceEndOffset))
                log.OnCopied(nextOffset, answer.HighWatermark);
        }
        catch (Exception e) when (e.IsExpected())
        {
            log.Fail(e.Message, node.MonotonicMs);
        }
    }

    /// <summary>Returns the whole batches up to the validated epoch. A deposed leader may send those of its successor.</summary>
    private static (ReadOnlyMemory<byte> Batches, long NextOffset, bool HasGap) SelectBatches(CopiedLog log, ReadOnlyMemory<byte> records)
    {
        var (length, nextOffset, hasGap) = (0, log.NextOffset, false);
        BatchReadStatus status;
        while (
            (status = RecordBatchView.TryRead(records.Span[length..], out var batch)) == BatchReadStatus.Complete
            && batch.Header.LeaderEpoch.Value <= log.Source.Epoch
        )
        {
            hasGap |= batch.Header.NextOffset - Math.Min(nextOffset, batch.Header.BaseOffset) > batch.Header.RecordCount;
            (length, nextOffset) = (length + batch.SizeBytes, batch.Header.NextOffset);
        }

        return length > 0 || status == BatchReadStatus.Incomplete
            ? (records[..length], nextOffset, hasGap)
            : throw new RetryLaterException(
                $"the batch at offset {nextOffset} of source partition {log.Source.Id.Partition} is corrupt, "
                    + "or has a format before Kafka 0.11"
            );
    }

    /// <summary>
    /// Lets an initial copy continue while the source compacts. A replica retains a tombstone for <c>delete.retention.ms</c> after it has
    /// removed the key's older records, so a copy that began within that time has missed none that matters.
    /// </summary>
    private CompactionMark? MarkFor(CopiedLog log, CompactionMark? reported)
    {
        var local = log.Partition.Log;
        if (local.View.IsEmpty)
            log.FirstFetchMs = node.MonotonicMs;
        var isRecent = node.MonotonicMs - log.FirstFetchMs < local.Config.DeleteRetentionMs / 2;
        return reported is not null && local.Config.Compacts && isRecent && !local.View.IsEmpty ? local.Marks.Current : reported;
    }

    /// <summary>
    /// Detects compacted logs that end in a gap. Only a fetch of one partition tells a gap from a batch that did not fit.
    /// </summary>
    private async Task FindEmptyEndsAsync()
    {
        var stalled = _fetched.Values.FirstOrDefault(one =>
            one.Log is { Partition.Log.Config.Compacts: true, State: CopyState.Copying { IsRestEmpty: false } copy }
            && copy.NextOffset == one.Offset
            && copy.SourceEndOffset > one.Offset
        );
        if (stalled.Log is { } log && await _validator.ProbeAsync(log, stalled.Offset) is (null, var highWatermark))
            log.OnCopied(stalled.Offset, highWatermark, isRestEmpty: true);
    }

    private async Task AwaitFollowersAsync()
    {
        var endMs = node.MonotonicMs + WaitMs;
        foreach (var (log, _) in _fetched.Values.Where(one => one.Log.Partition.HighWatermark.Current < one.Log.AwaitedOffset))
            await log.Partition.HighWatermark.WaitForAsync(
                log.AwaitedOffset,
                TimeSpan.FromMilliseconds(Math.Max(0, endMs - node.MonotonicMs))
            );
    }
}
