using LogCluster.Records;
using LogCluster.Simulation.Checks;

namespace LogCluster.Simulation.Durability;

/// <summary>
/// Checks one pass through a replica from its start. Each record must be as it was sent, and compaction must explain each one that is
/// missing.
/// </summary>
internal sealed class LogPass(ClusterHistory history, KeyLedger ledger, DurabilityPlan plan, PartitionHistory partition, long startedMs)
{
    /// <summary>The keys that have a value, for a consumer that builds a table.</summary>
    private readonly HashSet<byte> _keys = [];

    public long NextOffset { get; private set; }

    public void OnFetched(ReadOnlySpan<byte> bytes, long nowMs)
    {
        var batches = new RecordBatchEnumerator(bytes);
        while (batches.MoveNext())
        {
            var batch = batches.Current;
            if (!batch.IsCrcValid() || batch.BaseOffset < NextOffset)
                throw history.Fail($"{partition}: a damaged batch with offset {batch.BaseOffset} was served for offset {NextOffset}");
            using var records = new RecordReader(batch);
            while (records.MoveNext())
                OnRecord(records.Current, nowMs);
            if (records.Fault != RecordFault.None)
                throw history.Fail($"{partition}: the batch at {batch.BaseOffset} is damaged: {records.Fault}");
            SkipTo(batch.Header.NextOffset, nowMs);
        }

        if (batches.Status != BatchReadStatus.Complete)
            throw history.Fail($"{partition}: a fetch ends in {batches.Status} at offset {NextOffset}");
    }

    private void OnRecord(in RecordView record, long nowMs)
    {
        if (
            ledger.Find(record.TimestampMs) is not { } sent
            || sent.Partition != partition
            || !record.Key.Span.SequenceEqual([sent.Key])
            || record.Value.IsNull != (sent.Value is null)
            || !record.Value.Span.SequenceEqual(sent.Value)
        )
            throw history.Fail($"{partition}: no producer sent the record at offset {record.Offset}");
        ledger.OnSeen(sent, record.Offset);
        SkipTo(record.Offset, nowMs);
        if (sent.Value is null)
            _keys.Remove(sent.Key);
        else
            _keys.Add(sent.Key);
        NextOffset++;
        history.RecordsRead++;
    }

    private void SkipTo(long offset, long nowMs)
    {
        for (var skipped = NextOffset; skipped < Math.Min(offset, ledger.EndOf(partition)) && !ledger.ExcusesLoss; skipped++)
        {
            if (ledger.At(partition, skipped) is { } missing && WhyItMustStay(missing, nowMs) is { } reason)
                throw history.Fail($"{missing} is gone, but {reason}");
        }

        NextOffset = offset;
    }

    /// <summary>Null if compaction may have removed the record.</summary>
    private string? WhyItMustStay(KeyedRecord record, long nowMs)
    {
        if (!partition.Topic.Plan.IsCompacted)
            return "its topic is not compacted";
        if (nowMs - record.SentMs < plan.CompactionLagMs)
            return "min.compaction.lag.ms is not over";
        if (!ledger.IsLatest(record))
            return null;
        if (record.Value is not null)
            return "it is the latest of its key";
        if (nowMs - record.SentMs < plan.DeleteRetentionMs)
            return "delete.retention.ms is not over";
        // The horizon counts from the start of the compaction that removes the value, which may take the other half.
        return _keys.Contains(record.Key) && nowMs - startedMs < plan.DeleteRetentionMs / 2 ? "the value that it deleted was read" : null;
    }
}
