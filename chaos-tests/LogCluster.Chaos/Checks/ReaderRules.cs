using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Checks;

/// <summary>Compares what consumers read with the records that the partitions have at the end.</summary>
internal static class ReaderRules
{
    /// <summary>
    /// A log has no hole, unless it was compacted or transactions wrote control records there. A consumer, or a group, skips no record
    /// before the last that it read, and a consumer without a group reads them in order.
    /// </summary>
    public static IEnumerable<string> Gaps(History history)
    {
        var withTransactions = history
            .Of<Produced>()
            .Where(produced => produced.Transaction is not null)
            .Select(produced => produced.Partition)
            .ToHashSet(StringComparer.Ordinal);
        foreach (
            var (partition, log) in history.Logs.Where(log => !withTransactions.Contains(log.Key) && !history.Compacted.Contains(log.Key))
        )
        {
            foreach (var (offset, next) in log.Keys.Zip(log.Keys.Skip(1)).Where(pair => pair.Second != pair.First + 1))
                yield return $"offset {next} of {partition} follows offset {offset}";
        }

        foreach (var reads in history.Of<RecordRead>().GroupBy(read => (read.Reader, read.Partition)))
        {
            var seen = reads.Select(read => read.Offset).ToHashSet();
            var last = seen.Max();
            foreach (var offset in StoredOffsets(history, reads.Key.Partition).Where(offset => offset < last && !seen.Contains(offset)))
                yield return $"{reads.Key.Reader} skipped offset {offset} of {reads.Key.Partition}";
        }

        foreach (var reads in history.Of<RecordRead>().Where(read => read.Group is null).GroupBy(read => (read.Client, read.Partition)))
        {
            foreach (var (before, after) in reads.Zip(reads.Skip(1)).Where(pair => pair.Second.Offset <= pair.First.Offset))
                yield return $"{after.Client} read offset {after.Offset} of {after.Partition} after offset {before.Offset}";
        }
    }

    private static IList<long> StoredOffsets(History history, string partition) =>
        history.Logs.TryGetValue(partition, out var log) ? log.Keys : [];

    /// <summary>
    /// A consumer gets committed records only. Those stay at their offsets, so any other record was above the high watermark.
    /// </summary>
    public static IEnumerable<string> UncommittedReads(History history) =>
        from read in history.Of<RecordRead>()
        let stored = history.Logs.GetValueOrDefault(read.Partition)?.GetValueOrDefault(read.Offset)
        where stored != read.Value
        select $"{read.Client} read {read.Value} at offset {read.Offset} of {read.Partition}, where {stored ?? "nothing"} is at the end";
}
