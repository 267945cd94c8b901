using LogCluster.Networking;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Standby.Runtime;
using LogCluster.Standby.Sources;
using LogCluster.Storage;

namespace LogCluster.Standby.Copying;

/// <summary>
/// Checks that one source broker continues the logs of the standby. It blocks a log whose last records the source lacks, because the
/// standby may have their only copy. Throws <see cref="IOException"/> if the broker does not respond.
/// <list type="number">
/// <item>The leader epoch of the last record must reach the log end offset at the source (KIP-320).</item>
/// <item>The topic id must be unchanged, because that lookup uses the topic name.</item>
/// <item>The last batch must have the same checksum, because a source that was restored from disk copies reuses its epochs.</item>
/// </list>
/// </summary>
internal sealed class LogValidator(StandbyContext node, SourceClient source, PeerAddress broker)
{
    private const int ProbesAtOnce = 16;

    public async Task ValidateAsync(List<CopiedLog> logs)
    {
        var ends = logs.ConvertAll(log => (Log: log, End: EndOf(log.Partition.Log)));
        var starts = await source.FindOffsetsAsync(logs.ConvertAll(log => (log.Source, OffsetQuery.Earliest)));
        var epochEnds = await source.FindEpochEndsAsync(
            ends.ConvertAll(one => (one.Log.Source, (long)(one.End.Epoch == LeaderEpoch.None ? one.Log.Source.Epoch : one.End.Epoch.Value)))
        );
        var current = source.PartitionsIn(
            await source.DescribeAsync(broker, logs.Select(log => log.Source.Topic).Distinct(StringComparer.Ordinal))
        );
        await ends.Zip(starts, epochEnds)
            .ForEachAsync(ProbesAtOnce, async one =>
            {
                var ((log, end), start, epochEnd) = one;
                try
                {
                    if (
                        (start.Problem ?? epochEnd.Problem ?? FindObstacle(log, epochEnd, current.GetValueOrDefault(log.Source.Id))) is
                        { } problem
                    )
                        throw new RetryLaterException(problem);
                    await ValidateAsync(log, end, start.Offset, epochEnd);
                }
                catch (Exception e) when (e.IsExpected())
                {
                    log.Fail(e.Message, node.MonotonicMs);
                }
            });
    }

    /// <summary>
    /// Fetches the header of the one batch at an offset; null if the source returns none. Also returns its high watermark.
    /// </summary>
    public async Task<(RecordBatchHeader? Batch, long HighWatermark)> ProbeAsync(CopiedLog log, long offset)
    {
        var wanted = new FetchRequest.FetchPartition
        {
            Partition = log.Source.Id.Partition,
            CurrentLeaderEpoch = log.Source.Epoch,
            FetchOffset = offset,
            PartitionMaxBytes = 1,
        };
        using var response = await source.FetchAsync(
            broker,
            new() { MaxBytes = 1, Topics = [new() { TopicId = log.Source.Id.TopicId, Partitions = [wanted] }] }
        );
        if (
            response.Body.Responses is not [{ Partitions: [var answer] }]
            || (response.Body.ThrottleTimeMs > 0 && answer.Records.Length <= 0)
        )
            throw new RetryLaterException("the source throttles the standby");
        SourceClient.Check(answer.ErrorCode, "READ on the topic");
        var hasBatch = RecordBatchHeader.TryRead(answer.Records.Memory.Span, out var header) == BatchReadStatus.Complete;
        return (hasBatch ? header : null, answer.HighWatermark);
    }

    private static OffsetAndEpoch EndOf(PartitionLog log) =>
        log.View is var view && view.IsEmpty
            ? new(view.LogEndOffset, LeaderEpoch.None)
            : new(view.LogEndOffset, log.LeaderEpochs.EpochAt(view.LogEndOffset - 1));

    private static RecordBatchHeader? LastBatchOf(PartitionLog log, long endOffset)
    {
        using var cursor = new LogCursor(log, endOffset - 1, bytesMax: 1);
        return cursor.MoveNext() ? cursor.Header : null;
    }

    /// <summary>Returns why a log cannot be judged now. A deposed source leader looks like one that has lost records.</summary>
    private string? FindObstacle(CopiedLog log, SourceOffset epochEnd, SourcePartition? current) =>
        current?.Epoch != log.Source.Epoch ? "a leader of the source has changed"
        : epochEnd.Offset < 0 ? "the source has an older leader epoch than the copy; if this lasts, run logctl standby resync --force"
        : LeaderEpochJump.For(log.Epoch.Value, log.Source.Epoch, node.Failpoints.EpochJump) != log.Epoch.Value
            ? "the copy waits for a higher leader epoch"
        : null;

    private async Task ValidateAsync(CopiedLog log, OffsetAndEpoch end, long sourceStartOffset, SourceOffset epochEnd)
    {
        if (node.Failpoints.ChecksDivergence && await FindDivergenceAsync(log, end, sourceStartOffset, epochEnd) is { } reason)
        {
            log.Block(reason);
            return;
        }

        if (sourceStartOffset > log.Partition.Log.LogEndOffset)
        {
            log.Partition.Standby.RestartAt(log.Epoch, sourceStartOffset);
            if (end.Offset > 0)
                node.Log.LogStandbyLogRestarted(log.Partition.TopicPartition, end.Offset, sourceStartOffset);
        }

        log.OnValidated(Math.Max(end.Offset, sourceStartOffset));
    }

    private async Task<string?> FindDivergenceAsync(CopiedLog copy, OffsetAndEpoch end, long sourceStartOffset, SourceOffset epochEnd)
    {
        var (log, index, commonOffset) = (copy.Partition.Log, copy.Source.Id.Partition, epochEnd.Offset);
        if (epochEnd.Epoch < end.Epoch.Value)
            commonOffset = Math.Min(commonOffset, log.LeaderEpochs.EndOffsetFor(new(epochEnd.Epoch), end.Offset).Offset);
        if (commonOffset < end.Offset)
            return $"the source lost offsets {commonOffset}-{end.Offset - 1} of partition {index}";
        if (end.Offset <= Math.Max(sourceStartOffset, log.LocalStartOffset) || LastBatchOf(log, end.Offset) is not { } own)
            return null;
        if ((await ProbeAsync(copy, end.Offset - 1)).Batch is not { } other || other.BaseOffset >= end.Offset)
            return null;
        // Compaction preserves the offset range of a batch, but may remove records or add a delete horizon.
        var isRewritten =
            (own.RecordCount, own.DeleteHorizonMs) != (other.RecordCount, other.DeleteHorizonMs) || own.RecordCount <= own.LastOffsetDelta;
        return (own.BaseOffset, own.LastOffset) == (other.BaseOffset, other.LastOffset) && (isRewritten || own.Crc == other.Crc)
            ? null
            : $"the source has another record at offset {end.Offset - 1} of partition {index}";
    }
}
