using LogCluster.Records;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Segments;

namespace LogCluster.Cli.Offline;

/// <summary>Compares the three indexes of a segment with its batches. Used once.</summary>
internal sealed class IndexCheck(CheckedSegment segment, bool isActive, bool isCompacted, VerifyReport report)
{
    public void Run()
    {
        // Without a readable batch there are no positions to compare with.
        if (!segment.IsWhole && segment.Batches.Count == 0)
            return;
        if (Read(SegmentFile.OffsetIndex, IndexEntries.OffsetEntryBytes) is { } offsets)
            CheckOffsets(segment.Beside(SegmentFile.OffsetIndex), offsets);
        if (Read(SegmentFile.TimeIndex, IndexEntries.TimeEntryBytes) is { } times)
            CheckTimes(segment.Beside(SegmentFile.TimeIndex), times);
        CheckTransactions(segment.Beside(SegmentFile.TransactionIndex));
    }

    /// <summary>Returns the entries, or null if the index is missing or invalid.</summary>
    private byte[]? Read(string extension, int entryBytes)
    {
        var path = segment.Beside(extension);
        if (!File.Exists(path))
        {
            // The index files of the active segment may appear with the first entry or when the node stops.
            if (segment.Batches.Count > 0 && report.WasCleanlyClosed)
                report.Add(path, "is missing");
            else if (segment.Batches.Count > 0)
                report.AddRemark(path, "is missing after an unclean stop; the next start rebuilds it");
            return null;
        }

        report.Files++;
        var bytes = PosixDisk.Instance.ReadAllBytes(path);
        var used = IndexEntries.UsedBytes(bytes, entryBytes);
        if (bytes.Length % entryBytes != 0)
        {
            report.Add(path, $"has {bytes.Length} bytes, which is not a multiple of the entry size {entryBytes}");
            return null;
        }

        if (used < bytes.Length && !isActive)
            report.Add(path, "ends with zeros, although its segment is not active", position: used);
        return bytes;
    }

    private void CheckOffsets(string path, byte[] bytes)
    {
        var starts = segment.Batches.ToDictionary(batch => batch.Position);
        var (previousOffset, previousPosition, at) = (segment.File.BaseOffset - 1, -1, 0L);
        foreach (var (offset, position) in IndexEntries.Offsets(bytes, segment.File.BaseOffset))
        {
            if (offset <= previousOffset || position <= previousPosition)
                report.Add(
                    path,
                    $"the entry {offset} -> {position} is not higher than the one before, {previousOffset} -> {previousPosition}",
                    at,
                    offset
                );
            else if (!starts.TryGetValue(position, out var batch))
                AddUnlessUnread(path, position, $"the entry {offset} -> {position} does not lead to a batch", at, offset);
            else if (batch.BaseOffset > offset)
                report.Add(path, $"the entry {offset} -> {position} leads to a batch that starts later, at {batch.BaseOffset}", at, offset);
            (previousOffset, previousPosition) = (offset, position);
            at += IndexEntries.OffsetEntryBytes;
        }
    }

    /// <summary>Reports an index fault, unless the entry refers to an unreadable part of the segment.</summary>
    private void AddUnlessUnread(string path, int position, string what, long at, long offset)
    {
        var isUnread = !segment.IsWhole && position > segment.Batches[^1].Position && position < segment.SizeBytes;
        if (!isUnread)
            report.Add(path, what, at, offset);
    }

    private void CheckTimes(string path, byte[] bytes)
    {
        var end = segment.Batches.Count > 0 ? segment.Batches[^1].LastOffset : segment.File.BaseOffset - 1;
        var (previous, at, next, largest) = (new TimestampOffset(-1, segment.File.BaseOffset - 1), 0L, 0, -1L);
        foreach (var entry in IndexEntries.Times(bytes, segment.File.BaseOffset))
        {
            while (next < segment.Batches.Count && segment.Batches[next].LastOffset <= entry.Offset)
                largest = Math.Max(largest, segment.Batches[next++].MaxTimestampMs);
            if (entry.TimestampMs <= previous.TimestampMs || entry.Offset < previous.Offset)
                report.Add(
                    path,
                    $"the entry {entry.TimestampMs} -> {entry.Offset} is not higher than the one before, "
                        + $"{previous.TimestampMs} -> {previous.Offset}",
                    at,
                    entry.Offset
                );
            else if (segment.IsWhole && entry.Offset > end)
                report.Add(
                    path,
                    $"the entry {entry.TimestampMs} -> {entry.Offset} leads beyond the segment, which ends at {end}",
                    at,
                    entry.Offset
                );
            else if (largest > entry.TimestampMs)
                report.Add(
                    path,
                    $"the entry {entry.TimestampMs} -> {entry.Offset} is too low: a batch at or before that offset has {largest}",
                    at,
                    entry.Offset
                );
            previous = entry;
            at += IndexEntries.TimeEntryBytes;
        }
    }

    private void CheckTransactions(string path)
    {
        // An aborted transaction without records leaves a marker but no entry.
        var required = segment
            .Aborts.Where(abort => abort.Value && !isCompacted)
            .Select(abort => abort.Key)
            .OrderBy(abort => abort.MarkerOffset)
            .ToList();
        if (!File.Exists(path))
        {
            if (required.Count > 0)
                report.Add(path, $"is missing, and the segment has {required.Count} abort markers", offset: required[0].MarkerOffset);
            return;
        }

        report.Files++;
        var bytes = PosixDisk.Instance.ReadAllBytes(path);
        if (bytes.Length % AbortedTransaction.EntryBytes != 0)
            report.Add(path, $"has {bytes.Length} bytes, which is not a multiple of the entry size {AbortedTransaction.EntryBytes}");
        var unindexed = segment.Aborts.Keys.ToHashSet();
        var (previous, at) = (-1L, 0L);
        foreach (var entry in IndexEntries.Transactions(bytes))
        {
            if (entry is not { } aborted)
                report.Add(path, "the entry has an unknown version", at);
            else if (aborted.FirstOffset > aborted.LastOffset || aborted.LastOffset <= previous)
                report.Add(path, $"the entry {aborted.FirstOffset} to {aborted.LastOffset} is out of order", at, aborted.LastOffset);
            else
            {
                var hasMarker = unindexed.Remove((aborted.ProducerId, aborted.LastOffset));
                if (!hasMarker && segment.IsWhole && !isCompacted)
                    report.Add(
                        path,
                        $"the log has no abort marker of producer {aborted.ProducerId} at offset {aborted.LastOffset}",
                        at,
                        aborted.LastOffset
                    );
            }

            previous = entry?.LastOffset ?? previous;
            at += AbortedTransaction.EntryBytes;
        }

        foreach (var (producerId, offset) in required.Where(unindexed.Contains))
            report.Add(path, $"the abort marker of producer {producerId} at offset {offset} has no entry", offset: offset);
    }
}

/// <summary>The batches and abort markers of a segment.</summary>
internal sealed record CheckedSegment(DataFile File, long SizeBytes)
{
    /// <summary>The batches of the segment, in ascending order of position and offset.</summary>
    public List<BatchLocation> Batches { get; } = [];

    /// <summary>Producer and offset of each abort marker, and whether the log has records of its transaction.</summary>
    public Dictionary<(long ProducerId, long MarkerOffset), bool> Aborts { get; } = [];

    /// <summary>Whether the segment was read to its end. If not, the indexes may refer to unread batches.</summary>
    public bool IsWhole { get; set; } = true;

    public string Beside(string extension) => Path.ChangeExtension(File.FilePath, extension);
}

/// <summary>The parts of a batch that the indexes refer to.</summary>
internal readonly record struct BatchLocation(int Position, long BaseOffset, long LastOffset, long MaxTimestampMs)
{
    public static BatchLocation Of(int position, in RecordBatchHeader header) =>
        new(position, header.BaseOffset, header.LastOffset, header.MaxTimestampMs);
}
